import Foundation

/// Three etcd servers behind a NAT, a public hub, and a laptop behind another NAT, in one VPN.
final class UplinkLab {
    /// What happens before the laptop contacts a server.
    enum Event: String, CaseIterable {
        case none = "from idle"
        case mappingsLost = "after the NAT lost its mappings"
        case addressChanged = "after the WAN address changed"
        case hubRestarted = "after the hub restarted"
        case laptopReturned = "after the laptop returned"
    }

    private static let (laptopSite, serverSite) = (0, 1)
    private static let laptop: String = Chain.machine(1, at: laptopSite)
    private static let servers: [String] = (1...3).map { Chain.machine($0, at: serverSite) }

    let lab: Lab
    private let chain: Chain
    private let subject: SiteSubject
    private var hubCommand: [String] = []
    private var hub: Int32 = 0
    private var serverAddresses: [String] = []

    /// Returns when the cluster runs and the laptop has joined.
    init(_ subject: SiteSubject, isMetered: Bool, in lab: Lab) throws {
        self.lab = lab
        self.subject = subject
        chain = try Chain(lab)
        // With the same LAN addresses, probes of the laptop's private address would stay in the site.
        try chain.addSite(Self.laptopSite, machines: 1, lan: "192.168.7")
        try chain.addSite(Self.serverSite, machines: Self.servers.count)
        if subject.isOurs { try startMesh(isMetered: isMetered) } else { try startNebula() }
    }

    func uplinkBytes() throws -> Double { try chain.uplinkBytes(of: Self.serverSite) }

    func disconnectLaptop() throws { try chain.cutUplink(of: Self.laptopSite) }

    func checkCluster() throws {
        guard subject.isOurs else {
            return try lab.writeToEtcd(at: serverAddresses[0], from: Self.servers[0])
        }
        for server in Self.servers { try wait(for: "cluster", on: server) }
    }

    func apply(_ event: Event) throws {
        switch event {
        case .none: break
        case .mappingsLost: try chain.flushMappings(of: Self.serverSite)
        case .addressChanged: try chain.changePublicAddress(of: Self.serverSite, to: "45.32.0.99")
        case .hubRestarted:
            lab.stop(hub)
            hub = try lab.start(lab.inside("hub", hubCommand), log: "hub-restarted")
        case .laptopReturned: try chain.restoreUplink(of: Self.laptopSite)
        }
    }

    /// Pings a server from the laptop. Successive turns select successive servers.
    func startPing(turn: Int) throws -> FirstResponse {
        try FirstResponse(
            from: Self.laptop, to: serverAddresses[turn % serverAddresses.count], in: lab)
    }

    private func startMesh(isMetered: Bool) throws {
        let (token, key) = ("\(lab.directory)/token", "\(lab.directory)/admin.key")
        let made = try execute([
            subject.binary, "token", "new", "--nodes", "3", "--dht", "off", "--admin-key", key,
            "--peer", "\(Chain.hubAddress):7103",
        ])
        try lab.write(made.output, to: token)
        func node(_ name: String, _ options: [String]) -> [String] {
            [
                subject.binary, "up", "--token-file", token, "--state-dir",
                "\(lab.directory)/\(name)",
                "--hostname", name, "--api", lab.api(name), "--dns-integration", "off",
            ] + options
        }
        hubCommand = node("hub", ["--listen", "7103", "--no-mdns", "--keep-backups", "2"])
        hub = try lab.start(lab.inside("hub", hubCommand), log: "hub")
        for server in Self.servers {
            let words = node(server, ["--cluster", "etcd"] + (isMetered ? ["--metered"] : []))
            // On a shared disk, the fsync calls of so many etcd members would cause elections.
            let script =
                #"umask 077; mkdir -p "$0" && mount -t tmpfs -o mode=700 none "$0" && exec "$@""#
            let inMemory = ["sh", "-c", script, "\(lab.directory)/\(server)/cluster"]
            _ = try lab.start(lab.inside(server, inMemory + words), log: server)
        }
        try wait(for: "machine:hub", on: Self.servers[0])
        try execute([
            subject.binary, "access", "grant", "hub", "backup", "--yes", "--admin-key", key,
            "--api",
            lab.api(Self.servers[0]),
        ])
        _ = try lab.start(lab.inside(Self.laptop, node(Self.laptop, [])), log: Self.laptop)
        try checkCluster()
        try wait(for: "peers:4", on: Self.laptop)
        serverAddresses = try Self.servers.map { server in
            guard let address = try lab.memberStatus(binary: subject.binary, server)?.node.ipv4
            else {
                throw Failure("\(server) has no address")
            }
            return address
        }
    }

    /// Waits until our hub has its first backup. The next one is due after 12 hours.
    func waitForBackup() throws {
        guard subject.isOurs else { return }
        let directory = "\(lab.directory)/hub/backups"
        for _ in 0..<300 {
            let files = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
            if files.contains(where: { $0.hasSuffix(".backup") }) { return }
            try pause(seconds: 1)
        }
        throw Failure("the hub fetched no backup\n" + lab.logs())
    }

    private func wait(for condition: String, on node: String) throws {
        try execute([
            subject.binary, "wait-for", condition, "--timeout", "180", "--api", lab.api(node),
        ])
    }

    private func startNebula() throws {
        let network = try NebulaNetwork(binary: subject.binary, in: lab)
        let lighthouse = "10.212.0.1"
        hubCommand = try network.command(
            name: "hub", address: "\(lighthouse)/16", role: .lighthouse)
        hub = try lab.start(lab.inside("hub", hubCommand), log: "hub")
        for (index, machine) in (Self.servers + [Self.laptop]).enumerated() {
            let address = "10.212.1.\(index + 1)"
            let words = try network.command(
                name: machine, address: "\(address)/16",
                role: .client(of: lighthouse, at: Chain.hubAddress))
            _ = try lab.start(lab.inside(machine, words), log: machine)
            try lab.waitUntilReachable(
                Candidate(
                    name: "Nebula", suite: "", target: lighthouse, processes: [], from: machine))
            if machine != Self.laptop { serverAddresses.append(address) }
        }
        try lab.startEtcd(in: Self.servers, at: serverAddresses)
    }
}
