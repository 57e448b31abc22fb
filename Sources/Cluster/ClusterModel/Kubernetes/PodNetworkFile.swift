import NetAddress

/// The file in the cluster directory that lists this machine's pod networks. The cluster driver
/// writes it from the Node's `spec.podCIDRs`, and the node advertises what it lists.
package enum PodNetworkFile {
    /// The bridge of a pod network that the node provides.
    package static let bridge: String = "cni0"
    package static let name: String = "pod-networks"

    /// Kubernetes allows one network for each address family.
    private static let limit: Int = 2

    package static func text(_ networks: [IPPrefix]) -> String {
        networks.map { "\($0)\n" }.joined()
    }

    /// Parses the file, or a comma-separated list. Skips anything that is not a network.
    package static func networks(in text: some StringProtocol) -> [IPPrefix] {
        let words = text.split { $0 == "," || $0.isWhitespace }.prefix(limit)
        return words.compactMap { IPPrefix(String($0)) }.filter { $0.length > 0 }.sorted()
    }
}
