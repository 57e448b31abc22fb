import CLwIP
import Glibc
import NetAddress

/// TCP within this process, for a machine whose kernel has no interface for the mesh: lwIP turns IP packets
/// into streams and back.
///
/// There is one in a process at a time. One thread at a time uses it and its streams.
package final class UserStack {
    package enum Problem: Error, Hashable, Sendable {
        case noLibrary
        case otherVersion
        /// The program was built without lwIP.
        case notBuilt
        case inUse
    }

    /// Set last, so that a stack that did not start ends no other.
    private let device: Int32

    /// Packets that are taken before streams are served again: as many as fill four windows.
    private static let packetsPerRound: Int32 = 256
    /// Incoming connections in their handshake. lwIP searches them linearly for every packet.
    package static let halfOpenLimit = 512
    /// Of these, from one address: as many as the served ports accept.
    package static let halfOpenLimitPerAddress = 128
    /// Closed connections that still deliver up to a window of data, and as many in TIME-WAIT.
    package static let closingLimit = 256

    /// - Parameters:
    ///   - device: passes whole packets and does not block; it outlives the stack.
    ///   - headerCount: bytes in front of each packet, which are of no use here.
    ///   - seed: random.
    package init(device: Int32, headerCount: Int, mtu: Int, seed: UInt32) throws(Problem) {
        let limits = clwip_limits(
            half_open: UInt32(Self.halfOpenLimit),
            half_open_per_address: UInt32(Self.halfOpenLimitPerAddress),
            closing: UInt32(Self.closingLimit))
        switch clwip_start(device, UInt32(headerCount), UInt32(mtu), seed, limits) {
        case 0: break
        case -ENOSYS: throw .notBuilt
        case -ENOENT: throw .noLibrary
        case -EBUSY: throw .inUse
        default: throw .otherVersion
        }
        self.device = device
    }

    deinit { clwip_stop() }

    /// The addresses that packets come to; connections of a former one end.
    package func setAddresses(ipv4: IPAddress?, ipv6: IPAddress) {
        clwip_set_addresses(ipv4?.bytes, ipv6.bytes)
    }

    /// Takes packets from the device and does what is due.
    ///
    /// - Returns: for how many milliseconds there is nothing to do unless a packet comes.
    package func work() -> Int32 {
        let count = clwip_receive(UserStack.packetsPerRound)
        let pause = clwip_work()
        return count == UserStack.packetsPerRound ? 0 : pause
    }

    /// Returns how many connections were evicted at each limit since the last call.
    package func takeEvictions() -> (halfOpen: Int, closing: Int) {
        let evictions = clwip_take_evictions()
        return (Int(evictions.half_open), Int(evictions.closing))
    }

    /// Starts to connect; `nil` for this machine's own address.
    package func connect(to target: SocketAddress, token: UInt64) -> UserStream? {
        let bytes = target.ip.bytes
        return clwip_connect(bytes, bytes.count, target.port, token).map(UserStream.init)
    }

    /// Lets members connect to a port; their streams have no token yet.
    package func listen(on port: UInt16) -> Bool { clwip_listen(port) == 0 }

    /// A stream about which something changed since it was here last; `nil` when there is none.
    package func nextChanged() -> UserStream? { clwip_next().map(UserStream.init) }
}

/// A TCP connection of a ``UserStack``. It is gone after ``end()``.
package struct UserStream {
    private let stream: UnsafeMutablePointer<clwip_stream>

    fileprivate init(_ stream: UnsafeMutablePointer<clwip_stream>) {
        self.stream = stream
    }

    /// The owner's; 0 for a stream that a member opened and nobody has taken yet.
    package var token: UInt64 {
        get { stream.pointee.token }
        nonmutating set { stream.pointee.token = newValue }
    }

    /// The port that a member connected to; 0 for a stream that was opened here.
    package var servedPort: UInt16 { stream.pointee.served_port }
    package var isConnected: Bool { stream.pointee.is_connected }
    /// The member will send no more; what it sent before may still wait here.
    package var hasEnded: Bool { stream.pointee.has_ended }
    package var hasFailed: Bool { stream.pointee.has_failed }
    package var wasRefused: Bool { stream.pointee.was_refused }

    /// What has arrived. It is valid until the stack works again.
    package var unread: UnsafeBufferPointer<UInt8> {
        var count = 0
        let start = clwip_unread(stream, &count)
        return UnsafeBufferPointer(start: start, count: count)
    }

    /// Forgets the first `count` bytes of ``unread``, so that the member may send more.
    package func consume(_ count: Int) { clwip_consume(stream, count) }

    /// How many bytes ``write(_:)`` takes now.
    package var room: Int { clwip_room(stream) }

    /// Whether the connection is open and the member has acknowledged every byte that was written.
    package var isAcknowledged: Bool { clwip_is_acknowledged(stream) }

    /// Sends bytes; whether they were taken.
    package func write(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
        guard !bytes.isEmpty else { return true }
        defer { clwip_flush(stream) }
        return clwip_write(stream, bytes.baseAddress, bytes.count)
    }

    /// Tells the member that no more will come.
    package func endSending() { clwip_shut(stream) }

    /// Frees the stream. Resets the connection unless both ends have finished sending.
    package func end() { clwip_end(stream) }
}
