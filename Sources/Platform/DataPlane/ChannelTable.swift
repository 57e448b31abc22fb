import CLinux
import NetAddress

/// The eight-byte header of a relayed datagram: EB 56 01 04, then the channel number.
enum RelayHeader {
    static let count = 8
    /// The first four bytes.
    static let magic: UInt32 = 0xEB56_0104

    @inline(__always)
    static func matches(_ datagram: UnsafePointer<UInt8>, count: Int) -> Bool {
        count > Self.count && datagram.network32(0) == magic
    }

    @inline(__always)
    static func channel(_ datagram: UnsafePointer<UInt8>) -> UInt32 { datagram.network32(4) }

    @inline(__always)
    static func write(_ channel: UInt32, to output: UnsafeMutablePointer<UInt8>) {
        let bytes = UnsafeMutableRawPointer(output)
        bytes.storeBytes(of: magic.bigEndian, as: UInt32.self)
        bytes.storeBytes(of: channel.bigEndian, toByteOffset: 4, as: UInt32.self)
    }
}

struct ChannelEntry: BitwiseCopyable {
    /// 0 marks an empty entry.
    var channel: UInt32 = 0
    var isRelayed = false
    /// For a relayed channel, one endpoint. For a terminated channel, the relay.
    var first = clinux_address()
    /// For a relayed channel, the other endpoint. For a terminated channel, the peer's virtual
    /// address.
    var second = clinux_address()
    /// The peer slots of a relayed channel's endpoints, if known.
    var firstSlot = RouteTable.none
    var secondSlot = RouteTable.none
}

/// A hash table of channels, with open addressing and at most half full. Relays choose channel
/// numbers at random.
struct ChannelTable: BitwiseCopyable {
    let entries: UnsafeMutablePointer<ChannelEntry>
    let mask: Int
    let bytesPerSecond: UInt64

    init(
        _ channels: ForwardingChannels, peersAt slots: [SocketAddress: Int32],
        ends: (SocketAddress) -> clinux_address
    ) {
        bytesPerSecond = channels.bytesPerSecond ?? .max
        var capacity = 4
        while capacity < (channels.carried.count + channels.ended.count) * 2 { capacity *= 2 }
        mask = capacity - 1
        entries = .allocate(capacity: capacity)
        entries.initialize(repeating: ChannelEntry(), count: capacity)
        for carried in channels.carried {
            insert(
                ChannelEntry(
                    channel: carried.channel, isRelayed: true,
                    first: ends(carried.first), second: ends(carried.second),
                    firstSlot: slots[carried.first] ?? RouteTable.none,
                    secondSlot: slots[carried.second] ?? RouteTable.none))
        }
        for ended in channels.ended {
            insert(
                ChannelEntry(
                    channel: ended.channel, isRelayed: false, first: ends(ended.relay),
                    second: clinux_address(ended.address)))
        }
    }

    func deallocate() {
        entries.deallocate()
    }

    private func insert(_ entry: ChannelEntry) {
        guard entry.channel != 0 else { return }
        var position = Int(entry.channel) & mask
        while entries[position].channel != 0 { position = (position + 1) & mask }
        entries[position] = entry
    }

    /// Returns the channel's index, or -1.
    @inline(__always)
    func find(_ channel: UInt32) -> Int {
        var position = Int(channel) & mask
        while entries[position].channel != 0 {
            if entries[position].channel == channel { return position }
            position = (position &+ 1) & mask
        }
        return -1
    }
}

/// A token bucket for relayed bytes. It holds 250 ms of traffic, so that no credit is lost during TCP's
/// retransmission timeout. A reserve for small datagrams keeps a bulk transfer at the limit from
/// starving heartbeats and acknowledgments.
package struct RelayTokenBucket: BitwiseCopyable {
    private var bytes: UInt64 = 0
    private var updated: UInt64 = 0

    private static var reserve: UInt64 { 16_384 }
    static var smallDatagramSize: Int { 512 }

    package init() {}

    /// Charges a batch of `count` bytes at `now` (nanoseconds). Its last datagram may be shorter than
    /// `datagramSize`, because a sender appends a small packet to a batch of large ones.
    ///
    /// - Returns: how many bytes at the end of the batch may pass: all, that datagram, or none.
    package mutating func spend(_ count: Int, datagramSize: Int, rate: UInt64, at now: UInt64)
        -> Int
    {
        if rate == .max { return count }
        let elapsed = min(now &- updated, 250_000_000)
        let burst = max(rate / 4, 65_536) &+ Self.reserve
        bytes = min(burst, bytes &+ rate / 1_000 &* (elapsed / 1_000) / 1_000)
        // Let very short intervals accumulate, so that they are not lost to rounding.
        if elapsed >= 1_000 { updated = now }
        if take(count, datagramSize: datagramSize) { return count }
        let last = count % max(datagramSize, 1)
        return take(last, datagramSize: last) ? last : 0
    }

    @inline(__always)
    private mutating func take(_ count: Int, datagramSize: Int) -> Bool {
        let floor = datagramSize > Self.smallDatagramSize ? Self.reserve : 0
        guard bytes >= UInt64(count) &+ floor else { return false }
        bytes &-= UInt64(count)
        return true
    }
}
