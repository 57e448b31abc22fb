import BridgedSockets
import Configuration
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport

/// Static peers from the configuration and the token.
extension NodeRuntime {
    /// Handles the result of resolving the configured peers.
    ///
    /// - Parameter unresolved: the peers without an address, as `HOST:PORT`.
    func resolved(_ addresses: [SocketAddress], unresolved: [String]) {
        dependencies.peers = addresses
        dependencies.proxies = socketBridge.proxyRoutes.servers
        updateHost()
        step(.candidates(paths(to: addresses)))
        publish()
        guard unresolved != unresolvedPeers else { return }
        unresolvedPeers = unresolved
        for warning in peerWarnings { logger.warning("\(warning.text)") }
    }

    /// Handles the result of resolving the DHT bootstrap nodes.
    func resolvedDHTBootstrap(_ addresses: [SocketAddress]) {
        dependencies.dhtNodes = addresses
        updateHost()
        step(.dhtBootstrap(paths(to: addresses)))
        publish()
    }

    /// Handles the result of resolving this node's advertised endpoints.
    func resolvedAdvertised(_ addresses: [SocketAddress], unresolved: [String]) {
        step(.advertised(addresses))
        publish()
        guard unresolved != unresolvedEndpoints else { return }
        unresolvedEndpoints = unresolved
        for warning in endpointWarnings { logger.warning("\(warning.text)") }
    }

    package nonisolated var httpProxyFailure: String? { socketBridge.proxyRoutes.failure }

    /// Why port 443 is not open although `relay-tls` is on.
    package nonisolated var tlsListenerFailure: String? {
        socketBridge.listenerFailures.last(where: \.isTLS)?.description
    }

    var endpointWarnings: [Diagnostic] {
        unresolvedEndpoints.map {
            Diagnostic(
                .endpointUnresolved,
                "cannot resolve the advertised endpoint \($0): DNS returned no address")
        }
    }

    var peerWarnings: [Diagnostic] {
        unresolvedPeers.map { peer in
            // `set` replaces the list as a whole.
            let kept = options.peers.map(\.description).filter { $0 != peer }
            let edits = (kept + ["HOST:PORT"]).map { Remedy.Edit.value("peer", $0) }
            return Diagnostic(
                .peerUnresolved, "cannot resolve peer \(peer): DNS returned no address",
                remedy: Remedy(.local(.set(edits)), "if the hostname is wrong")
                    .or(.manual("repair this machine's DNS, or the peer's DNS record")))
        }
    }
}
