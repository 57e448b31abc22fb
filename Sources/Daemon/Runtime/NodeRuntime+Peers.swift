import NetAddress

/// Where members may be by the configuration and the token.
extension NodeRuntime {
    /// Takes what the names of configured peers came to.
    ///
    /// - Parameter unresolved: those without an address, as `HOST:PORT`.
    func resolved(_ addresses: [SocketAddress], unresolved: [String]) {
        addCandidates(addresses)
        guard unresolved != peersWithoutAddress else { return }
        peersWithoutAddress = unresolved
        for warning in peerWarnings { logger.warning("\(warning)") }
    }

    var peerWarnings: [String] {
        peersWithoutAddress.map { peer in
            let port = peer.split(separator: ":").last.map(String.init) ?? "PORT"
            return
                "cannot resolve peer \(peer): DNS returned no address; correct the hostname, or "
                + "use an IP address with `edgevpn-swift up --peer ADDRESS:\(port)`"
        }
    }
}
