import NetAddress

/// Static peers from the configuration and the token.
extension NodeRuntime {
    /// Handles the result of resolving the configured peers.
    ///
    /// - Parameter unresolved: the peers without an address, as `HOST:PORT`.
    func resolved(_ addresses: [SocketAddress], unresolved: [String]) {
        step(.candidates(addresses))
        publish()
        guard unresolved != unresolvedPeers else { return }
        unresolvedPeers = unresolved
        for warning in peerWarnings { logger.warning("\(warning)") }
    }

    /// Handles the result of resolving the DHT bootstrap nodes.
    func resolvedDHTBootstrap(_ addresses: [SocketAddress]) {
        step(.dhtBootstrap(addresses))
        publish()
    }

    var peerWarnings: [String] {
        unresolvedPeers.map { peer in
            let port = peer.split(separator: ":").last.map(String.init) ?? "PORT"
            return
                "cannot resolve peer \(peer): DNS returned no address; correct the hostname, or "
                + "use an IP address with `edgevpn-swift up --peer ADDRESS:\(port)`"
        }
    }
}
