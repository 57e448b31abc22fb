import CLinux
import Glibc
import LinuxIO
import WireGuard

// Relayed datagrams, which are either forwarded or decapsulated.
extension PacketWorker {
    /// Forwards a GRO message without copying it, if all its datagrams belong to one channel that
    /// this node relays. Returns `false` otherwise.
    @inline(never)
    mutating func forward(_ message: UnsafeMutablePointer<clinux_incoming>) -> Bool {
        guard let base = UnsafePointer(message.pointee.bytes) else { return false }
        let total = Int(message.pointee.count)
        let channel = RelayHeader.channel(base)
        let position = view.channels.find(channel)
        guard position >= 0, view.channels.entries[position].isRelayed else { return false }
        let segment = max(Int(message.pointee.segment), 1)
        var offset = segment
        while offset < total {
            guard RelayHeader.matches(base + offset, count: total &- offset),
                RelayHeader.channel(base + offset) == channel
            else { return false }
            offset &+= segment
        }
        let ends = view.channels.entries + position
        var outgoing = clinux_outgoing()
        let slot: Int32
        if sameAddress(ends.pointee.first, message.pointee.from) {
            outgoing.to = ends.pointee.second
            slot = ends.pointee.secondSlot
        } else if sameAddress(ends.pointee.second, message.pointee.from) {
            outgoing.to = ends.pointee.first
            slot = ends.pointee.firstSlot
        } else {
            // An endpoint has moved, or the source is unknown. The control thread decides.
            return false
        }
        let count = allowance.spend(
            total, datagramSize: segment, rate: view.channels.bytesPerSecond, at: now)
        if count < total { drop(.relayBudgetSpent) }
        guard count > 0 else { return true }
        outgoing.bytes = base + (total &- count)
        outgoing.count = UInt32(truncatingIfNeeded: count)
        outgoing.segment = count > segment ? UInt32(truncatingIfNeeded: segment) : 0
        guard slot < 0 || interfaceQueue.admitsRelayed(&outgoing, to: slot, at: now) else {
            drop(.congested)
            return true
        }
        if mustSendWithoutGSO(&outgoing, to: slot) {
            sendWithoutGSO(&outgoing, waits: 0)
        } else {
            sendMessages(&outgoing, count: 1, waits: 0)
        }
        return true
    }

    /// Decapsulates a relayed datagram for this node. Returns `false` if it matches no terminated
    /// channel.
    @inline(never)
    mutating func decapsulate(
        _ datagram: UnsafeMutablePointer<UInt8>, count: Int,
        from message: UnsafeMutablePointer<clinux_incoming>
    ) -> Bool {
        let position = view.channels.find(RelayHeader.channel(datagram))
        guard position >= 0, !view.channels.entries[position].isRelayed,
            sameAddress(view.channels.entries[position].first, message.pointee.from)
        else { return false }
        let inner = datagram + RelayHeader.count
        let length = count &- RelayHeader.count
        guard SessionHandle.isTransport(inner, count: length) else { return false }
        let relay = message.pointee.from
        message.pointee.from = view.channels.entries[position].second
        receivePacket(inner, count: length, from: message)
        message.pointee.from = relay
        return true
    }
}
