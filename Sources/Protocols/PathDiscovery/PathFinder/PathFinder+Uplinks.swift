import MeshBase
import NetAddress

/// Detours: paths through a standby uplink or another VPN, which serve until a better one responds.
extension PathFinder {
    /// Sets the uplinks to try when the preferred one fails, and the destinations that are routed
    /// through other VPNs.
    package mutating func setDetours(standbyUplinks: [LocalEnd], tunnels: OverlayDestinations) {
        uplinks.standbys = standbyUplinks
        otherTunnels = tunnels
    }

    /// Brings ``Path/detour`` and ``Path/isFailover`` up to date for a member's paths.
    mutating func markDetours(of node: NodeID, at now: BootInstant) {
        let outdated = peers[node]?.paths.compactMap { address, path in
            path.detour == detour(of: address) && path.isFailover == uplinks.isFailover(address)
                ? nil : address
        }
        for address in outdated ?? [] {
            let (detour, isFailover) = (detour(of: address), uplinks.isFailover(address))
            peers[node]?.paths[address]?.detour = detour
            peers[node]?.paths[address]?.isFailover = isFailover
            // Its probes show when the preferred uplink works again.
            if isFailover { peers[node]?.addPath(address.routed, at: now) }
        }
    }

    private func detour(of address: SocketAddress) -> Detour? {
        if address.usesStandbyUplink { return .standbyUplink }
        guard !otherTunnels.isEmpty else { return nil }
        let relay = relayClient.channels[address]?.relay
        let firstHop = relay.flatMap(unrelayedAddress) ?? address
        return !firstHop.isVirtual && otherTunnels.contains(firstHop) ? .anotherVPN : nil
    }

    func isDetour(_ address: SocketAddress) -> Bool { detour(of: address) != nil }

    /// Returns the relays that would improve on the selected path to a member.
    func usefulRelays(for peer: PeerPaths, at now: BootInstant) -> [NodeID] {
        guard peer.usesAnotherVPN(at: now) else { return relays(at: now) }
        return relays(at: now).filter { unrelayedAddress(of: $0).flatMap(detour) != .anotherVPN }
    }

    /// Whether the path leaves this machine's links through the preferred uplink.
    func usesPreferredUplink(_ address: SocketAddress) -> Bool {
        !uplinks.standbys.isEmpty && !address.isVirtual && !address.ip.isLoopback
            && !isOnLink(address) && !isDetour(address)
    }

    /// Returns the paths to try in addition to `address`, because its uplink may be down.
    mutating func failoverPaths(to address: SocketAddress, at now: BootInstant) -> [SocketAddress] {
        usesPreferredUplink(address) ? uplinks.failOver(address, at: now) : []
    }

    /// Handles a response on any path. The first after an outage starts the return from the standby
    /// uplink.
    mutating func recordUplinkResponse(from address: SocketAddress, at now: BootInstant) {
        guard usesPreferredUplink(address), uplinks.recordResponse(from: address, at: now) else {
            return
        }
        for (node, peer) in peers where peer.selected?.usesStandbyUplink == true {
            punching.forgetFailures(with: node)
            peers[node]?.check(by: now)
        }
    }
}
