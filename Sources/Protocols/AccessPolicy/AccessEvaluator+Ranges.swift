import NetAddress

extension AccessEvaluator {
    /// Returns the endpoint of the hosts in `range` that are in no smaller network.
    package func hosts(in range: IPPrefix) -> AccessEndpoint {
        let selectors = host(at: range.address).selectors.filter { selector in
            guard case .network(let name) = selector else { return true }
            return policy.networks[name]?.ranges.contains { $0.covers(range) } == true
        }
        return AccessEndpoint(selectors: selectors)
    }
}
