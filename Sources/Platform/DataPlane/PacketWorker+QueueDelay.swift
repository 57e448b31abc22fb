import LinuxIO

// Signals congestion, to keep the ``InterfaceQueue`` short.
extension PacketWorker {
    /// Whether to drop a packet, because it would lengthen a queue. Small packets, such as
    /// acknowledgments and pings, carry no signal, because dropping one does not shorten the queue.
    @inline(__always)
    mutating func dropsForCongestion(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, to slot: Int32
    ) -> Bool {
        let state = peers + Int(slot)
        if interfaceQueue.bytes > state.pointee.backlogLimit.bytes {
            return dropsAboveLimit(packet, count: count, to: slot)
        }
        return now >= state.pointee.queueDelay.signalAt && count >= 512
            && dropsAsSignal(packet, to: slot)
    }

    @inline(never)
    private mutating func dropsAboveLimit(
        _ packet: UnsafePointer<UInt8>, count: Int, to slot: Int32
    ) -> Bool {
        let isIPv6 = packet[0] >> 4 == 6
        let (transport, kind) = isIPv6 ? (40, packet[6]) : (20, packet[9])
        let hasPorts =
            (kind == TransportProtocol.tcp || kind == TransportProtocol.udp)
            && count >= transport &+ 4
            && (isIPv6 || packet.network16(6) & 0x3FFF == 0)
        let flow = hasPorts ? flowHash(packet, isIPv6: isIPv6, transport: transport) : UInt32(kind)
        guard !peers[Int(slot)].backlogLimit.admits(count, ofFlow: flow, at: now) else {
            return false
        }
        drop(.congested)
        return true
    }

    /// Marks the packet instead if it is ECN-capable.
    @inline(never)
    private mutating func dropsAsSignal(_ packet: UnsafeMutablePointer<UInt8>, to slot: Int32)
        -> Bool
    {
        guard peers[Int(slot)].queueDelay.takeSignal(at: now),
            !ECNField.decapsulate(packet, from: ECNField.experienced)
        else { return false }
        drop(.congested)
        return true
    }
}
