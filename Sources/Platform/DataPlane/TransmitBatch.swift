import CLinux

/// Encrypted datagrams that are sent in one system call.
///
/// Consecutive datagrams with the same destination, ECN field and size (the last may be shorter)
/// form one GSO message (UDP_SEGMENT).
struct TransmitBatch: ~Copyable {
    let arena: UnsafeMutablePointer<UInt8>
    let messages: UnsafeMutablePointer<clinux_outgoing>
    /// The destination peer of each message.
    let slots: UnsafeMutablePointer<Int32>
    /// Scratch space for sending a message's datagrams without GSO.
    let singles: UnsafeMutablePointer<clinux_outgoing>
    private(set) var messageCount = 0
    private var used = 0
    /// Whether datagrams can be appended to the last message, and for which peer.
    private var isOpen = false
    private var openSlot = RouteTable.none
    private var openDatagrams = 0
    /// Room for two full messages.
    static let capacity = 2 * maximumMessage
    static let maximumMessages = Int(CLINUX_SEND_LIMIT)
    /// The limit that every kernel with UDP_SEGMENT supports (UDP_MAX_SEGMENTS).
    static let maximumDatagrams = 64
    /// A message plus its Ethernet, IPv6 and UDP headers must stay below 64 KiB, or it is segmented
    /// in software. This fits 45 packets of the default MTU.
    static let maximumMessage = 65_400

    init() {
        let bytes = PacketMemory.prefaulted(TransmitBatch.capacity)
        arena = bytes.bindMemory(to: UInt8.self, capacity: TransmitBatch.capacity)
        messages = PacketMemory.prefaulted(TransmitBatch.maximumMessages, of: clinux_outgoing())
        slots = PacketMemory.prefaulted(TransmitBatch.maximumMessages, of: RouteTable.none)
        singles = PacketMemory.prefaulted(TransmitBatch.maximumMessages, of: clinux_outgoing())
    }

    deinit {
        arena.deallocate()
        messages.deallocate()
        slots.deallocate()
        singles.deallocate()
    }

    /// Reserves `count` bytes for a datagram. Returns `nil` if the batch must be flushed first.
    @inline(__always)
    mutating func append(
        _ count: Int, mark: UInt8, to slot: Int32, at endpoint: UnsafePointer<clinux_address>
    ) -> UnsafeMutablePointer<UInt8>? {
        if used &+ count > TransmitBatch.capacity { return nil }
        let output = arena + used
        if isOpen, slot == openSlot {
            let message = messages + (messageCount &- 1)
            let segment = Int(message.pointee.segment)
            let total = Int(message.pointee.count) &+ count
            if count <= segment, total <= TransmitBatch.maximumMessage,
                message.pointee.ecn == mark, openDatagrams < TransmitBatch.maximumDatagrams
            {
                message.pointee.count = UInt32(truncatingIfNeeded: total)
                used &+= count
                openDatagrams &+= 1
                isOpen = count == segment
                return output
            }
        }
        // Start a message only if it can grow to full size, because a short one costs just as much
        // to send.
        if messageCount == TransmitBatch.maximumMessages
            || used > TransmitBatch.capacity &- TransmitBatch.maximumMessage
        {
            return nil
        }
        let message = messages + messageCount
        message.pointee.bytes = UnsafePointer(output)
        message.pointee.count = UInt32(truncatingIfNeeded: count)
        message.pointee.segment = UInt32(truncatingIfNeeded: count)
        message.pointee.ecn = mark
        message.pointee.is_timed = 0
        message.pointee.to = endpoint.pointee
        slots[messageCount] = slot
        messageCount &+= 1
        used &+= count
        isOpen = true
        openSlot = slot
        openDatagrams = 1
        return output
    }

    mutating func clear() {
        messageCount = 0
        used = 0
        isOpen = false
    }
}
