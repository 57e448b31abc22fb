/// The environment variables that send a datastore's downloads through an HTTP proxy. Their values
/// may contain credentials.
package struct ProxyVariables: Sendable {
    private var values: [String: String] = [:]

    /// K3s passes `CONTAINERD_NAME` to containerd alone, as `NAME` (K3s v1.34,
    /// pkg/agent/containerd/containerd.go).
    private static let scopes = ["", "CONTAINERD_"]
    private static let proxies = ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"]
    private static let exemptions = ["NO_PROXY", "no_proxy"]

    /// Selects the proxy variables of an environment, and nothing else.
    package init(environment: [String: String] = [:]) {
        for scope in Self.scopes {
            for name in (Self.proxies + Self.exemptions).map({ scope + $0 }) {
                if let value = environment[name], !value.isEmpty { values[name] = value }
            }
        }
    }

    /// Returns `NAME=value` for each variable, sorted; none if no proxy is set.
    ///
    /// - Parameter direct: addresses, networks and domains to add to `NO_PROXY`.
    package func environment(exempting direct: [String]) -> [String] {
        let usesProxy = Self.scopes.contains { scope in
            Self.proxies.contains { values[scope + $0] != nil }
        }
        guard usesProxy else { return [] }
        var result = values
        for scope in Self.scopes {
            let names = Self.exemptions.map { scope + $0 }
            let own = names.compactMap { values[$0] }.flatMap { $0.split(separator: ",") }
            // Without a list of its own, containerd inherits the general one.
            guard scope.isEmpty || !own.isEmpty else { continue }
            var seen: Set<String> = []
            let list = (own.map(String.init) + direct).filter { seen.insert($0).inserted }
            for name in names { result[name] = list.joined(separator: ",") }
        }
        return result.map { "\($0.key)=\($0.value)" }.sorted()
    }
}
