import MeshNode
import NetAddress

extension IPFamily {
    /// The family's keyword in nftables.
    var keyword: String { self == .ipv4 ? "ip" : "ip6" }
    var option: InternetFamilies { self == .ipv4 ? .ipv4 : .ipv6 }
    var defaultRoute: [IPPrefix] { prefixes(self == .ipv4 ? "0.0.0.0/0" : "::/0") }
}

/// Parses a constant list of prefixes that are separated by spaces.
func prefixes(_ text: String) -> [IPPrefix] {
    text.split(separator: " ").compactMap { IPPrefix(String($0)) }
}
