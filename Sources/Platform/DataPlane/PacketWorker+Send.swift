import CLinux
import Glibc
import LinuxIO

// Sends the transmit batch with GSO, unless the kernel rejects it or the path drops such sends.
extension PacketWorker {
    @inline(never)
    mutating func flushOutgoing() {
        if outgoing.messageCount > 0 {
            interfaceQueue.willSend(outgoing.messages, to: outgoing.slots[0], at: now)
        }
        var position = 0
        while position < outgoing.messageCount {
            // Send everything up to the next message that cannot use GSO in one call.
            var end = position
            while end < outgoing.messageCount,
                !mustSendWithoutGSO(outgoing.messages + end, to: outgoing.slots[end])
            {
                end &+= 1
            }
            sendMessages(outgoing.messages + position, count: end &- position)
            if end < outgoing.messageCount {
                sendWithoutGSO(outgoing.messages + end)
                end &+= 1
            }
            position = end
        }
        outgoing.clear()
        interfaceQueue.follow(at: now)
    }

    /// Whether the message must be sent without GSO. Also reports bulk traffic to the control
    /// thread.
    ///
    /// - Parameter slot: The destination peer, or ``RouteTable/none``.
    @inline(__always)
    mutating func mustSendWithoutGSO(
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

    /// Sends messages in as few system calls as possible. A rejected message does not block the
    /// others.
    ///
    /// - Parameter waits: How many times to wait 2 ms for a full socket buffer to drain.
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
                // A full buffer drains at link speed. If it takes longer than this, the link is
                // stalled.
                waits &-= 1
                socket.waitUntilWritable(milliseconds: 2)
            case EIO where message.pointee.segment != 0,
                EINVAL where message.pointee.segment != 0,
                EMSGSIZE where message.pointee.segment != 0:
                // The route does not support GSO, or a datagram exceeds its MTU. The kernel can
                // fragment datagrams that are sent separately.
                sendWithoutGSO(message, waits: waits)
                position &+= 1
            default:
                drop(.sendFailed)
                position &+= 1
            }
        }
    }

    /// Sends each datagram as a separate message, still batching the system calls.
    @inline(never)
    func sendWithoutGSO(_ message: UnsafePointer<clinux_outgoing>, waits: Int = 3) {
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
                if offset > 0 { single.pointee.is_timed = 0 }
                offset &+= single.pointee.count
                count &+= 1
            }
            sendMessages(outgoing.singles, count: count, waits: waits)
        }
    }

    /// This many datagrams in one message count as bulk traffic, which triggers a GSO probe of the
    /// path.
    private static var bulk: UInt32 { 4 }
    private static var bulkInterval: UInt64 { 1_000_000_000 }
}
