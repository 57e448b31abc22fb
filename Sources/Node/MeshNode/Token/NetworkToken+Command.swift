import MeshBase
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
        words += peerHints.map { "--peer \($0.shellWord)" }
        return words.joined(separator: " ")
    }
}
