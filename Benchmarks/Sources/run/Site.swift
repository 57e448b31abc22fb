import Foundation

/// A VPN that is configured on every machine of a ``Site``.
struct SiteVPN {
    /// The command line of each node.
    let commands: [[String]]
    /// Returns the node's address in the VPN, once it has one.
    let address: (_ node: Int) throws -> String?
    let isReady: (_ node: Int) throws -> Bool
    /// Returns the address of a member that the node has no session with.
    let stranger: (_ node: Int) throws -> String?
}

/// A program that is measured in a ``Site`` of its own.
struct SiteSubject {
    let name: String
    let binary: String
    var isOurs: Bool = true

    static func all(_ options: Options) -> [SiteSubject] {
        [
            SiteSubject(name: "edgevpn-swift", binary: options["--binary"]),
            SiteSubject(name: Comparison.baseline, binary: options["--baseline"]),
            SiteSubject(name: "Nebula", binary: options["--nebula"], isOurs: false),
        ].filter { !$0.binary.isEmpty }
    }

    func configure(in site: Site) throws -> SiteVPN {
        isOurs ? try site.mesh(binary) : try site.nebula(binary)
    }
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

    func lanAddress(_ node: Int) -> String { "172.30.\(host(node))" }

    /// Starts all nodes and returns their PIDs.
    func start(_ vpn: SiteVPN, log: String) throws -> [Int32] {
        try vpn.commands.enumerated().map { try lab.start(inside($0, $1), log: "\(log)-\($0)") }
    }

    /// Returns whether the sampled nodes became ready in time.
    func waitUntilReady(_ vpn: SiteVPN, until end: Date) throws -> Bool {
        for node in sample {
            while try !vpn.isReady(node) {
                guard Date() < end else { return false }
                Thread.sleep(forTimeInterval: 0.5)
            }
        }
        return true
    }

    /// Our nodes discover each other by multicast DNS.
    func mesh(_ binary: String) throws -> SiteVPN {
        let token = try lab.newToken(binary: binary, file: "token")
        let commands = (0..<count).map { node in
            lab.nodeArguments(binary: binary, token: token, name: "n\(node)", port: 7103)
                .filter { $0 != "--no-mdns" } + ["--port-mapping", "off", "--log-level", "info"]
        }
        let peers = { (node: Int) in try lab.memberStatus(binary: binary, "n\(node)")?.peers ?? [] }
        return SiteVPN(
            commands: commands,
            address: { try lab.memberStatus(binary: binary, "n\($0)")?.node.ipv4 },
            isReady: { try peers($0).count { $0.state == "alive" } == count - 1 },
            stranger: {
                try peers($0).filter { $0.suite == nil && $0.endpoint == nil }.randomElement()?.ipv4
            })
    }

    /// The first node is the lighthouse and the relay.
    func nebula(_ binary: String) throws -> SiteVPN {
        let network = try NebulaNetwork(binary: binary, in: lab)
        let commands = try (0..<count).map { node in
            try network.command(
                name: "n\(node)", address: "10.212.\(host(node))/16",
                role: node == 0 ? .lighthouse : .client(of: "10.212.0.1", at: lanAddress(0)))
        }
        return SiteVPN(
            commands: commands,
            address: { "10.212.\(host($0))" },
            isReady: { try ping("10.212.\(host(($0 + 1) % count))", from: $0) != nil },
            stranger: { "10.212.\(host(($0 + 2) % count))" })
    }
}
