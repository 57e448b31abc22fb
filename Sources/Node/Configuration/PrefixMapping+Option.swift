import MeshNode
import NetAddress

extension PrefixMapping {
    /// Parses a value of `--route`. Returns `nil` unless a router can forward to both prefixes.
    init?(_ text: String) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let prefixes = parts.compactMap { offeredNetwork(String($0)) }
        guard prefixes.count == parts.count, let first = prefixes.first, let last = prefixes.last
        else { return nil }
        self.init(lan: first, advertised: last)
    }

    /// Returns the conflicts that would make translation ambiguous in either direction.
    static func conflicts(among routes: [PrefixMapping]) -> [(message: String, fix: String)] {
        var found: [(message: String, fix: String)] = []
        for (index, route) in routes.enumerated() {
            if let problem = route.problem { found.append(problem) }
            found += routes.prefix(index).compactMap { $0.conflict(with: route) }
        }
        return found
    }

    private var problem: (message: String, fix: String)? {
        if lan.address.isIPv4 != advertised.address.isIPv4 {
            return (
                "\(text) maps between IPv4 and IPv6",
                "use two prefixes of the same address family"
            )
        }
        guard lan.length != advertised.length else { return nil }
        return (
            "the prefixes of \(text) differ in length",
            "advertise a /\(lan.length), so that each LAN address has one mapped address"
        )
    }

    private func conflict(with other: PrefixMapping) -> (message: String, fix: String)? {
        guard self != other, isMapped || other.isMapped else { return nil }
        let both = "\(text) and \(other.text)"
        if advertised.overlaps(other.advertised) {
            return (
                "the advertised prefixes of \(both) overlap",
                "advertise each LAN under its own prefix"
            )
        }
        if lan.overlaps(other.lan) {
            return ("the LANs of \(both) overlap", "advertise a mapped LAN only once")
        }
        guard lan.overlaps(other.advertised) || advertised.overlaps(other.lan) else { return nil }
        return (
            "in \(both), an advertised prefix overlaps the other route's LAN",
            "advertise a prefix that none of this machine's LANs uses"
        )
    }
}
