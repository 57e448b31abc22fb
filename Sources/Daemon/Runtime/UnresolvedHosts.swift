import MeshBase

/// The configured hostnames that DNS does not resolve, each as `HOST:PORT`.
package struct UnresolvedHosts: Sendable {
    private var peers: [String] = []
    /// This node's advertised endpoints.
    private var endpoints: [String] = []

    package init() {}

    /// Returns the warnings to log, which are none if the list is unchanged.
    ///
    /// - Parameter configured: the value of the option `peer`.
    package mutating func setPeers(_ unresolved: [String], configured: [String]) -> [Diagnostic] {
        guard unresolved != peers else { return [] }
        peers = unresolved
        return peerWarnings(configured)
    }

    /// Returns the warnings to log, which are none if the list is unchanged.
    package mutating func setEndpoints(_ unresolved: [String]) -> [Diagnostic] {
        guard unresolved != endpoints else { return [] }
        endpoints = unresolved
        return endpointWarnings
    }

    package func warnings(configuredPeers: [String]) -> [Diagnostic] {
        peerWarnings(configuredPeers) + endpointWarnings
    }

    private var endpointWarnings: [Diagnostic] {
        endpoints.map {
            Diagnostic(
                .endpointUnresolved,
                "cannot resolve the advertised endpoint \($0): DNS returned no address")
        }
    }

    private func peerWarnings(_ configured: [String]) -> [Diagnostic] {
        peers.map { peer in
            // `set` replaces the list as a whole.
            let kept = configured.filter { $0 != peer }
            let edits = (kept + ["HOST:PORT"]).map { Remedy.Edit.value("peer", $0) }
            return Diagnostic(
                .peerUnresolved, "cannot resolve peer \(peer): DNS returned no address",
                remedy: Remedy(.local(.set(edits)), "if the hostname is wrong")
                    .or(.manual("repair this machine's DNS, or the peer's DNS record")))
        }
    }
}
