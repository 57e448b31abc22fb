import Foundation

/// A VPN that is configured on every machine of a ``Site``.
struct SiteVPN {
    /// The command line of each node.
    let commands: [[String]]
    let isReady: (_ node: Int) throws -> Bool
    /// Returns the address of a member that the node has no session with.
    let stranger: (_ node: Int) throws -> String?
}

/// Network namespaces on one bridge.
struct Site {
    let lab: Lab
    let count: Int

    init(_ lab: Lab, count: Int) throws {
        (self.lab, self.count) = (lab, count)
        try lab.addNamespace("lan")
        try lab.ip("lan", "link add br0 up type bridge mcast_snooping 0")
        for node in 0..<count {
            try lab.addNamespace("n\(node)")
            try lab.ip(
                "lan",
                "link add v\(node) master br0 up type veth peer name eth0 netns "
                    + lab.space("n\(node)"))
            try lab.ip("n\(node)", "address add 172.30.\(host(node))/16 dev eth0")
            try lab.ip("n\(node)", "link set eth0 up")
        }
    }

    var sample: [Int] { Array(stride(from: 0, to: count, by: max(1, count / 10))) }

    /// The last two bytes of a node's addresses.
    private func host(_ node: Int) -> String { "\(node / 200).\(node % 200 + 1)" }

    func inside(_ node: Int, _ words: [String]) -> [String] { lab.inside("n\(node)", words) }

    /// Returns the round-trip time in milliseconds.
    func ping(_ address: String, from node: Int) throws -> Double? {
        let words = ["ping", "-n", "-c", "1", "-W", "2", address]
        let output = try execute(inside(node, words), mayFail: true).output
        return output.split(separator: " ").first { $0.hasPrefix("time=") }
            .flatMap { Double($0.dropFirst(5)) }
    }

    /// Our nodes discover each other by multicast DNS.
    func mesh(_ binary: String) throws -> SiteVPN {
        let token = try lab.newToken(binary: binary, file: "token")
        let commands = (0..<count).map { node in
            lab.nodeArguments(binary: binary, token: token, name: "n\(node)", port: 7103)
                .filter { $0 != "--no-mdns" } + ["--port-mapping", "off"]
        }
        let peers = { (node: Int) in try lab.memberStatus(binary: binary, "n\(node)")?.peers ?? [] }
        return SiteVPN(
            commands: commands,
            isReady: { try peers($0).count { $0.state == "alive" } == count - 1 },
            stranger: { try peers($0).first { $0.suite == nil && $0.endpoint == nil }?.ipv4 })
    }

    /// The first node is the lighthouse.
    func nebula(_ binary: String) throws -> SiteVPN {
        let authority = try lab.makeNebulaCA(binary: binary)
        let commands = try (0..<count).map { node in
            let discovery = """
                static_host_map: {"10.212.0.1": ["172.30.0.1:7106"]}
                lighthouse: {hosts: ["10.212.0.1"]}
                """
            return try lab.nebulaCommand(
                binary: binary, authority: authority, name: "n\(node)",
                address: "10.212.\(host(node))/16",
                discovery: node == 0 ? "lighthouse: {am_lighthouse: true}" : discovery)
        }
        return SiteVPN(
            commands: commands,
            isReady: { try ping("10.212.\(host(($0 + 1) % count))", from: $0) != nil },
            stranger: { "10.212.\(host(($0 + 2) % count))" })
    }
}
