import CLinux
import Glibc
import LinuxIO

// From the batch to the socket: many datagrams in one send, unless the kernel refuses that or they do
// not arrive.
extension PacketWorker {
    @inline(never)
    mutating func flushOutgoing() {
        var position = 0
        while position < outgoing.messageCount {
            // Up to the next message that leaves as single datagrams, all go in one call.
            var end = position
            while end < outgoing.messageCount,
                !leavesSingly(outgoing.messages + end, to: outgoing.slots[end])
            {
                end &+= 1
            }
            sendMessages(outgoing.messages + position, count: end &- position)
            if end < outgoing.messageCount {
                sendSingly(outgoing.messages + end)
                end &+= 1
            }
            position = end
        }
        outgoing.clear()
    }

    /// Whether the kernel shall not cut the message. Tells control of long ones.
    ///
    /// - Parameter slot: The peer that it goes to, or ``RouteTable/none``.
    @inline(__always)
    mutating func leavesSingly(
        _ message: UnsafePointer<clinux_outgoing>, to slot: Int32
    ) -> Bool {
        let segment = message.pointee.segment
        guard segment != 0, message.pointee.count > segment, slot >= 0 else { return false }
        if message.pointee.count / PacketWorker.bulk >= segment,
            now &- peers[Int(slot)].bulkAt >= PacketWorker.bulkInterval
        {
            reportBulk(slot)
        }
        return !view.peers[Int(slot)].usesSegmentation
    }

    @inline(never)
    private mutating func reportBulk(_ slot: Int32) {
        let state = peers + Int(slot)
        let peer = PeerSlot(index: slot, generation: state.pointee.generation)
        if report(EventHeader(.bulkSent, peer: peer)) { state.pointee.bulkAt = now }
    }

    /// Sends messages in as few calls as possible. The kernel's refusal of one does not hold up the
    /// others.
    ///
    /// - Parameter waits: How often a full socket gets 2 ms to empty.
    func sendMessages(
        _ messages: UnsafePointer<clinux_outgoing>, count: Int, waits: Int = 3
    ) {
        var position = 0
        var waits = waits
        while position < count {
            let message = messages + position
            let sent = socket.send(message, count: count &- position)
            if sent > 0 {
                position &+= sent
                continue
            }
            switch Int32(truncatingIfNeeded: -sent) {
            case EINTR: continue
            case EAGAIN where waits > 0, ENOBUFS where waits > 0:
                // A full socket empties at the speed of the link; longer than this it is stuck.
                waits &-= 1
                socket.waitUntilWritable(milliseconds: 2)
            case EIO where message.pointee.segment != 0,
                EINVAL where message.pointee.segment != 0,
                EMSGSIZE where message.pointee.segment != 0:
                // This route cannot cut messages, or a datagram exceeds its MTU; one by one, the
                // kernel may fragment them.
                sendSingly(message, waits: waits)
                position &+= 1
            default:
                drop(.sendFailed)
                position &+= 1
            }
        }
    }

    /// Sends the datagrams of a message one by one, though many in a call.
    @inline(never)
    func sendSingly(_ message: UnsafePointer<clinux_outgoing>, waits: Int = 3) {
        let total = message.pointee.count
        let segment = max(message.pointee.segment, 1)
        var offset: UInt32 = 0
        while offset < total {
            var count = 0
            while offset < total, count < TransmitBatch.maximumMessages {
                let single = outgoing.singles + count
                single.pointee = message.pointee
                single.pointee.bytes = message.pointee.bytes + Int(offset)
                single.pointee.count = min(segment, total &- offset)
                single.pointee.segment = 0
                offset &+= single.pointee.count
                count &+= 1
            }
            sendMessages(outgoing.singles, count: count, waits: waits)
        }
    }

    /// As many datagrams to one peer at once are bulk traffic, and worth a look at how they arrive.
    private static var bulk: UInt32 { 4 }
    private static var bulkInterval: UInt64 { 1_000_000_000 }
}
