import Configuration
import MeshNode
import NetAddress
import ProcessSupport

/// Static peers from the configuration and the token.
extension NodeRuntime {
    /// Handles the result of resolving the configured peers.
    ///
    /// - Parameter unresolved: the peers without an address, as `HOST:PORT`.
    func resolved(_ addresses: [SocketAddress], unresolved: [String], configured: [HostAndPort]) {
        configuredPeers = configured.map(\.description)
        addCandidates(addresses)
        guard unresolved != unresolvedPeers else { return }
        unresolvedPeers = unresolved
        for warning in peerWarnings { logger.warning("\(warning.text)") }
    }

    var peerWarnings: [NodeWarning] {
        unresolvedPeers.map { peer in
            let port = peer.split(separator: ":").last.map(String.init) ?? "PORT"
            let peers = configuredPeers.filter { $0 != peer } + ["ADDRESS:\(port)"]
            return NodeWarning(
                .unresolvedPeer,
                "cannot resolve peer \(peer): DNS returned no address; correct the hostname, or "
                    + "use an IP address with \(setCommand("peer", peers))")
        }
    }
}
