import NetAddress

extension NetworkToken {
    /// The `token new` command for a mesh that replaces this one and keeps its network settings.
    ///
    /// - Parameter nodes: how many machines elect the founder.
    package func creationCommand(nodes: Int?, keepsRange: Bool = true) -> String {
        let usual = TokenRequest()
        var words = ["edgevpn-swift token new"]
        if let nodes { words.append("--nodes \(nodes)") }
        if name != usual.name { words.append("--name \(name)") }
        if keepsRange { words.append("--cidr \(ipv4Range)") }
        if mtu != usual.mtu { words.append("--mtu \(mtu)") }
        if dht != usual.dht { words.append("--dht \(dht)") }
        // A shell would expand the brackets of an IPv6 address.
        words += peerHints.map { hint in
            hint.allSatisfy { $0.isLetter || $0.isNumber || ".:-".contains($0) }
                ? "--peer \(hint)" : "--peer '\(hint.replacing("'", with: ""))'"
        }
        return words.joined(separator: " ")
    }
}
