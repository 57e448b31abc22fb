import WireGuard

// Forwarding between guests and members, without passing through the kernel.
extension PacketWorker {
    /// Forwards a packet from or to a guest, or drops it if the guest may not send it. The source
    /// address must already be validated.
    ///
    /// There can be no routing loop: one of the two peers is a guest, and guests do not forward.
    ///
    /// - Returns: `false` if the packet is for this machine or for a network that it routes to.
    @inline(never)
    mutating func forwardGuestTraffic(_ packet: UnsafeMutablePointer<UInt8>, count: Int) -> Bool {
        let isFromGuest = view.peers[Int(current.slot)].isGuest
        if isFromGuest, view.guestDestinations?.allows(packet, from: current.slot) != true {
            drop(.forbiddenDestination)
            return true
        }
        guard var slot = destination(packet, count: count, in: view.matches) else { return false }
        var isPinned = false
        if isFromGuest, slot < RouteTable.none {
            switch steer(packet, count: count, match: slot, from: current.slot) {
            case .pinned(let pinned): (slot, isPinned) = (pinned, true)
            case .unpinned: slot = slots(of: packet, in: view.routes).target
            case .consumed: return true
            }
        }
        guard slot >= 0, isFromGuest || view.peers[Int(slot)].isGuest else { return false }
        if let routes = view.routesWithoutExit {
            let (source, target) = slots(of: packet, in: routes)
            // The exit routes cover subnets that this machine advertises, so the kernel routes
            // these packets.
            guard isPinned || target == slot else { return false }
            // Unless the sender was accepted as the exit node, it is a standby or has the flow.
            guard
                source == current.slot || slots(of: packet, in: view.routes).source != current.slot
            else {
                drop(.wrongSource)
                return true
            }
        }
        guard slot != current.slot else {
            drop(.noRoute)
            return true
        }
        if view.access != nil, !isAllowed(packet, count: count, from: current.slot, to: slot) {
            return true
        }
        if view.peers[Int(slot)].isSampled { sample(packet, count: count, to: slot) }
        let limit = view.peers[Int(slot)].innerLimit
        clampMSS(packet, count: count, to: view.peers[Int(slot)].tcpLimit, hasFullChecksum: true)
        guard count <= limit else {
            transmitLarge(packet, count: count, to: slot)
            return true
        }
        guard let session = sendingSession(slot), let counter = session.reserve(1) else {
            enqueue(packet, count: count, for: slot)
            return true
        }
        // The packet's original tag follows it in the buffer, which leaves room for padding.
        let bytes = seal(
            packet, count: count, limit: limit, mark: mark(of: packet, to: slot), with: session,
            counter: counter, to: slot)
        recordSent(session, slot, packets: 1, bytes: UInt64(bytes))
        return true
    }

    /// - Parameter packet: Must have a complete IP header.
    @inline(__always)
    func slots(
        of packet: UnsafePointer<UInt8>, in routes: RouteTable
    ) -> (source: Int32, target: Int32) {
        packet[0] >> 4 == 4
            ? (routes.slot4(packet.network32(12)), routes.slot4(packet.network32(16)))
            : (routes.slot6(packet.network128(8)), routes.slot6(packet.network128(24)))
    }
}
