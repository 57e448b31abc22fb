import MeshBase
import NetAddress

/// Changes of this machine's network.
extension PathFinder {
    package func isOnLink(_ address: SocketAddress) -> Bool { localEndpoints.isOnLink(address) }

    /// Whether traffic on a path stays off the uplink.
    package func isLocal(_ address: SocketAddress) -> Bool {
        !address.isVirtual && (address.ip.isLoopback || isOnLink(address))
    }

    /// Sets the subnets of this machine's interfaces.
    package mutating func setOnLinkPrefixes(_ prefixes: [IPPrefix]) {
        localEndpoints.prefixes = prefixes
    }

    /// Handles a change of this machine's local addresses.
    package mutating func networkChanged(local: [SocketAddress], _ context: inout PathContext) {
        guard local != localEndpoints.local else { return }
        localEndpoints.local = local
        defaultRouteChanged(&context)
    }

    /// Gives filtered paths a new chance, because this machine may be on another network.
    package mutating func forgetTunnelFailures() {
        for node in peers.keys { peers[node]?.forgetTunnelFailure() }
    }

    /// Handles a change of the default route, which invalidates the observed addresses.
    package mutating func defaultRouteChanged(_ context: inout PathContext) {
        localEndpoints.forgetObserved()
        inbound.forgetProof()
        revalidateAllPaths(&context)
    }

    /// Probes every usable path to each needed member, and retries everything that had failed.
    mutating func revalidateAllPaths(_ context: inout PathContext) {
        let now = context.now
        endGuessing(&context)
        guessing.forgetHistory()
        for node in peers.keys.sorted() {
            guard let peer = peers[node], peer.isNeeded(at: now) else { continue }
            punching.cancel(node)
            punching.forgetFailures(with: node)
            relayClient.retryNow(for: node)
            peers[node]?.keepAlive(for: Self.peerKeepaliveWindow, at: now)
            peers[node]?.nextCheck = now + Self.fastCheckInterval
            // A local address may be gone, or may now be the one that the route selects.
            let usable = peer.paths.keys.filter { peer.isUsable($0, at: now) }
            for address in Set(usable + usable.map(\.routed)).sorted() {
                probe(node, at: address, &context)
            }
        }
        firstContact.retryNow(at: now)
        if !firstContact.isEmpty { checkStreamsIfIdle(at: now) }
    }
}
