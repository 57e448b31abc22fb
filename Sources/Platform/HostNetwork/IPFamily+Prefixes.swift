import MeshNode
import NetAddress

extension IPFamily {
    /// The family's keyword in nftables.
    var keyword: String { self == .ipv4 ? "ip" : "ip6" }
    var option: InternetFamilies { self == .ipv4 ? .ipv4 : .ipv6 }
    var defaultRoute: [IPPrefix] { prefixes(self == .ipv4 ? "0.0.0.0/0" : "::/0") }
}

extension IPPrefix {
    var family: IPFamily { IPFamily(address) }
}

extension [IPPrefix] {
    func only(_ family: IPFamily) -> [IPPrefix] { filter { $0.family == family } }

    func cover(_ network: IPPrefix) -> Bool { contains { $0.covers(network) } }

    /// The same addresses, sorted and without overlaps, as a set of nftables requires.
    var compacted: [IPPrefix] {
        sorted().reduce(into: []) { kept, next in
            if kept.last?.covers(next) != true { kept.append(next) }
        }
    }
}

/// Parses a constant list of prefixes that are separated by spaces.
func prefixes(_ text: String) -> [IPPrefix] {
    text.split(separator: " ").compactMap { IPPrefix(String($0)) }
}
