import WireGuard

// From one peer to another without the kernel: what guests and members send each other.
extension PacketWorker {
    /// Sends a packet on that came from a guest or is for one; `false` if it is for this machine, or for
    /// what lies behind it. Its source was checked. Drops a packet that a guest may not send.
    ///
    /// Nothing can go round in circles: one of the two peers is a guest, and a guest sends nothing on.
    @inline(never)
    mutating func passOn(_ packet: UnsafeMutablePointer<UInt8>, count: Int) -> Bool {
        let isFromGuest = view.peers[Int(current.slot)].isGuest
        if isFromGuest, view.guestDestinations?.allows(packet, from: current.slot) != true {
            drop(.forbiddenDestination)
            return true
        }
        guard let slot = destination(packet, count: count), slot >= 0,
            isFromGuest || view.peers[Int(slot)].isGuest
        else { return false }
        if let routes = view.routesWithoutExit {
            let (source, target) = slots(of: packet, in: routes)
            // The exit blocks cover networks that this machine advertises, so the kernel routes these packets.
            guard target == slot else { return false }
            guard source == current.slot || isFromStandby(packet) else {
                drop(.wrongSource)
                return true
            }
        }
        guard slot != current.slot else {
            drop(.noRoute)
            return true
        }
        let limit = view.peers[Int(slot)].innerLimit
        clampSegmentSize(packet, count: count, to: limit, isSummed: true)
        guard count <= limit else {
            transmitLarge(packet, count: count, to: slot)
            return true
        }
        guard let session = sendingSession(slot), let counter = session.reserve(1) else {
            enqueue(packet, count: count, for: slot)
            return true
        }
        // Behind the packet lies at least the seal that it came with: room to pad.
        let bytes = seal(
            packet, count: count, limit: limit, mark: mark(of: packet, to: slot), with: session,
            counter: counter, to: slot)
        recordSent(session, slot, packets: 1, bytes: UInt64(bytes))
        return true
    }

    /// - Parameter packet: with a whole header.
    private func slots(
        of packet: UnsafePointer<UInt8>, in routes: RouteTable
    ) -> (source: Int32, target: Int32) {
        packet[0] >> 4 == 4
            ? (routes.slot4(packet.network32(12)), routes.slot4(packet.network32(16)))
            : (routes.slot6(packet.network128(8)), routes.slot6(packet.network128(24)))
    }
}
