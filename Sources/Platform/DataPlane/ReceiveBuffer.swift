import CLinux
import LinuxIO

/// Holds the datagrams of one receive batch. They are decrypted in place, and stay there until their
/// flows are written.
///
/// Any message can be 64 KiB of datagrams that the kernel has coalesced, so one read has room for only
/// a few. A network card without GRO delivers single datagrams instead. Further reads then go behind
/// those, so that the batch is still long enough to coalesce.
struct ReceiveBuffer: ~Copyable {
    static let messagesPerRead = 4
    /// With single datagrams, this fills one coalesced packet.
    private static let readsPerBatch = 16
    private static let messageCapacity = 65_536
    /// The room of each message for its earlier reads, at an Ethernet MTU.
    private static let spareCapacity = (readsPerBatch - 1) * 1_536
    private static let stride = messageCapacity + spareCapacity

    /// The messages of the last read.
    let messages: UnsafeMutablePointer<clinux_incoming>
    private let storage: UnsafeMutablePointer<UInt8>
    private var reads = 0
    /// The offset of the next read within the space of each message.
    private var offset = 0

    init() {
        let size = Self.messagesPerRead * Self.stride
        storage = PacketMemory.prefaulted(size).bindMemory(to: UInt8.self, capacity: size)
        var empty = clinux_incoming()
        empty.capacity = UInt32(Self.messageCapacity)
        messages = PacketMemory.prefaulted(Self.messagesPerRead, of: empty)
    }

    deinit {
        storage.deallocate()
        messages.deallocate()
    }

    /// Adds messages to the batch, and returns their number: 0 if none is pending or the batch is full.
    @inline(__always)
    mutating func read(from socket: UDPEndpoint) -> Int {
        guard reads < Self.readsPerBatch, offset <= Self.spareCapacity else { return 0 }
        for index in 0..<Self.messagesPerRead {
            messages[index].bytes = storage + (index &* Self.stride &+ offset)
        }
        let count = max(socket.receive(messages, count: Self.messagesPerRead), 0)
        var longest = 0
        for index in 0..<count { longest = max(longest, Int(messages[index].count)) }
        offset &+= (longest &+ 63) & ~63
        reads &+= 1
        return count
    }

    /// Starts a new batch, which overwrites this one.
    @inline(__always)
    mutating func removeAll() {
        (reads, offset) = (0, 0)
    }
}
