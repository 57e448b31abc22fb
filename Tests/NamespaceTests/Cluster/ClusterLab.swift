import Foundation
import Testing

/// The fields of `status --json` that these tests use.
struct ClusterStatus: Decodable, Sendable {
    struct Node: Decodable, Sendable {
        var id: String
        var ipv4: String?
        var ipv6: String
    }

    struct Cluster: Decodable, Sendable {
        var phase: String
        var generation: Int?
        var founder: String?
        var role: String?
        var voters: [String]?
        var quorum: Int?
        var reason: String?
        var members: [String]?
        var agents: [String]?
        var leaseVoters: [String]?
    }

    var node: Node
    var cluster: Cluster
}

/// Machines on one LAN, each with a node that takes part in the bootstrap.
final class ClusterLab {
    let lab: Lab
    private(set) var nodes: [ClusterNode] = []

    enum Kind {
        case etcd
        /// The fake K3s.
        case k3s
        /// The fake k0s.
        case k0s
        /// The example `exec:` driver, which runs etcd without TLS.
        case program
    }

    /// - Parameters:
    ///   - count: the number of machines. Their nodes are not started yet.
    ///   - policy: options for `token new`, in addition to the DHT mode.
    init(_ lab: Lab, count: Int, policy: [String], kind: Kind = .etcd) async throws {
        for (tool, package) in [("etcd", "etcd-server"), ("etcdctl", "etcd-client")] {
            try Lab.requireTool(tool, package: package)
        }
        self.lab = lab
        var hosts: [LabHost] = []
        for number in 1...count { hosts.append(try await lab.host("n\(number)")) }
        hub = try await lab.lan("eth0", hosts)
        for (index, host) in hosts.enumerated() {
            try await host.ip("address add 172.31.78.\(index + 1)/24 dev eth0")
        }
        adminKey = "\(lab.directory)/admin.key"
        let made = try LabProcess.start(
            [
                try Lab.binary(), "token", "new", "--dht", "off", "--cidr", "10.1.0.0/16",
                "--admin-key", adminKey,
            ] + (policy.isEmpty ? ["--no-bootstrap"] : policy),
            in: lab.directory)
        let lines = try await made.succeed(within: waitLimit).split(separator: "\n")
        let token = try #require(lines.first { $0.hasPrefix("evpn1") })
        tokenFile = try lab.file("token", String(token))
        self.token = String(token)
        for (index, host) in hosts.enumerated() {
            nodes.append(
                try ClusterNode(
                    host: host, directory: "\(lab.directory)/n\(index + 1)", tokenFile: tokenFile,
                    kind: kind))
        }
    }

    /// The switch.
    let hub: LabHost
    let token: String
    let tokenFile: String
    /// The path of the admin key file.
    let adminKey: String

    /// Kills all processes in the namespaces and waits until they have exited.
    func clear() async throws {
        for node in nodes { node.killAllProcesses() }
        for node in nodes {
            try await eventually("the processes of \(node.name) end") {
                node.processes().isEmpty
            }
        }
    }

    /// Starts the nodes in the order given, with pauses of up to a second.
    func start(_ order: [ClusterNode]) async throws {
        for node in order {
            try node.start()
            try await Task.sleep(for: .milliseconds(lab.randomNumber(in: 0...600)))
        }
    }

    /// The founder starts as the only lease voter, so losing it earlier stops `lock` and `elect`.
    /// Servers are added one at a time, and the other nodes then catch up.
    func waitForLeaseVoters(_ count: Int) async throws {
        do {
            try await eventually("there are \(count) lease voters", within: .seconds(180)) {
                for node in nodes {
                    guard try await node.status()?.cluster.leaseVoters?.count == count else {
                        return false
                    }
                }
                return true
            }
        } catch {
            throw LabFailure("\(error)\n\(await stateDescription())")
        }
    }

    /// Returns each node's status, for failure messages.
    func stateDescription(_ nodes: [ClusterNode]? = nil) async -> String {
        var lines: [String] = []
        for node in nodes ?? self.nodes {
            let status = try? await node.status()
            let cluster = status.map { "\($0.cluster)" } ?? "no status"
            lines.append("\(node.name): \(cluster)")
        }
        return lines.joined(separator: "\n")
    }

    /// Waits until every node in `running` reports a complete cluster.
    ///
    /// - Returns: the nodes' statuses, in the order of `running`.
    @discardableResult
    func settle(
        _ running: [ClusterNode], servers: Int, agents: Int, within limit: Duration
    ) async throws -> [ClusterStatus] {
        var statuses: [ClusterStatus] = []
        do {
            try await eventually(
                "\(servers) members and \(agents) agents", within: limit, every: .milliseconds(400)
            ) {
                statuses = []
                for node in running {
                    guard let status = try await node.status(),
                        ["ready", "joined"].contains(status.cluster.phase),
                        status.cluster.members?.count == servers,
                        status.cluster.agents?.count == agents
                    else { return false }
                    statuses.append(status)
                }
                return true
            }
        } catch {
            throw LabFailure("\(error)\n\(await stateDescription())")
        }
        return statuses
    }
}

/// A wall clock with an offset in seconds, and a boot clock that simulates suspend.
struct WrongClock: Sendable {
    var seconds: Int
    /// The path of the library compiled from Tests/Support/WrongClock.
    var library: String
    /// A file with the number of seconds that the machine was suspended.
    var slept: String?
}

extension ClusterLab {
    /// Moves the ports of some machines to a second bridge.
    func split(_ away: [ClusterNode]) async throws {
        try await hub.ip("link add rest type bridge")
        try await hub.ip("link set rest up")
        for node in away { try await hub.ip("link set \(port(node)) master rest") }
    }

    func heal(_ away: [ClusterNode]) async throws {
        for node in away { try await hub.ip("link set \(port(node)) master hub") }
        try await hub.ip("link delete rest")
    }

    /// Limits the traffic to a machine.
    ///
    /// - Parameter rate: as for `tc`, such as `1mbit`.
    func throttle(_ node: ClusterNode, to rate: String) async throws {
        let shaper = "tc qdisc add dev \(port(node)) root tbf rate \(rate) burst 16k latency 100ms"
        try await hub.run(shaper.components(separatedBy: " "))
    }

    /// Compiles the preload library that fakes a daemon's clock.
    func wrongClockLibrary() async throws -> String {
        let source = checkout.appending(path: "Tests/Support/WrongClock/wrong_clock.c").path
        let library = "\(lab.directory)/wrong_clock.so"
        try await hub.run(["cc", "-shared", "-fPIC", "-O2", "-o", library, source])
        return library
    }

    private func port(_ node: ClusterNode) -> String {
        "port\(nodes.firstIndex { $0 === node } ?? 0)"
    }
}

extension ClusterLab {
    /// Expects no bootstrap on `running`, for longer than the bootstrap waits for more voters.
    func expectNoBootstrap(of running: [ClusterNode], needing quorum: Int) async throws {
        try await eventually("\(running.count) machines know each other") {
            for node in running {
                let reason = try await node.status()?.cluster.reason ?? ""
                guard reason.hasPrefix("\(running.count) of") else { return false }
            }
            return true
        }
        let end = ContinuousClock.now + .seconds(12)
        while ContinuousClock.now < end {
            for node in running {
                let cluster = try #require(try await node.status()).cluster
                #expect(cluster.phase == "waiting")
                #expect(cluster.founder == nil)
                #expect(cluster.quorum == quorum)
                #expect(node.datastore() == nil)
            }
            try await Task.sleep(for: .milliseconds(700))
        }
        for node in running {
            let answer = try await node.ask(["cluster", "status"])
            #expect(
                answer.output.contains("\(running.count) of")
                    && answer.output.contains("\(quorum)"),
                "it does not say who is missing:\n\(answer.output)")
        }
    }

    /// Waits for a node to start bootstrapping and returns it.
    func firstFounder() async throws -> ClusterNode {
        var founder: ClusterNode?
        try await eventually("somebody founds", within: .seconds(60), every: .milliseconds(10)) {
            founder = nodes.first { $0.log.contains("this node is bootstrapping the cluster") }
            return founder != nil
        }
        return try #require(founder)
    }

    /// Expects the founder's datastore to work although its bootstrap is not yet certified.
    func expectUncertifiedDatastore(on founder: ClusterNode) async throws {
        try await eventually("the founder waits for its certificate", within: .seconds(30)) {
            try await founder.status()?.cluster.reason?.contains("voters to certify the bootstrap")
                ?? false
        }
        #expect(founder.datastore() != nil)
        let status = try #require(try await founder.status())
        #expect(status.cluster.phase == "starting")
        let endpoint = try #require(status.node.ipv4)
        #expect(try await founder.canUse([endpoint], key: "too-early"))
    }
}

/// One machine of a ``ClusterLab``.
final class ClusterNode {
    let host: LabHost
    /// The directory with all of this node's files, which survives a simulated power cut.
    let directory: String
    let tokenFile: String
    let kind: ClusterLab.Kind
    /// Another release, for the daemon and for ``ask(_:)``.
    var binary: String?
    private var runs: [LabProcess] = []

    fileprivate init(
        host: LabHost, directory: String, tokenFile: String, kind: ClusterLab.Kind
    ) throws {
        self.kind = kind
        self.host = host
        self.directory = directory
        self.tokenFile = tokenFile
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: false)
    }

    var name: String { host.name }
    var state: String { "\(directory)/state" }
    var files: String { "\(state)/cluster" }
    /// The bootstrap log of the daemon's current run. The previous run's has the suffix `.1`.
    var bootstrapLog: String { "\(directory)/founding.log" }
    var daemon: LabProcess? { runs.last }

    /// The output of all runs of the daemon.
    var log: String { runs.map(\.output).joined() }

    /// - Parameters:
    ///   - clock: the offset of the daemon's wall clock. Its children have the correct time,
    ///     because they do not inherit its environment.
    ///   - wrapper: a command that sets up the machine and then execs the daemon.
    func start(
        _ options: [String] = [], clock: WrongClock? = nil, wrapper: [String] = []
    ) throws {
        let faked = clock.map { clock in
            ["env", "WRONG_CLOCK_SECONDS=\(clock.seconds)", "LD_PRELOAD=\(clock.library)"]
                + (clock.slept.map { ["WRONG_CLOCK_SLEPT=\($0)"] } ?? [])
        }
        let isInstalled = kind == .k3s && wrapper.isEmpty
        let machine = isInstalled ? try installedK3s() : wrapper
        var words = try command((isInstalled ? [] : k3sOptions) + options)
        if clock != nil { words[0] = try Lab.dynamicBinary() }
        runs.append(try host.start(host.hardware + machine + (faked ?? []) + words))
    }

    /// Starts the daemon with these options alone, on a machine where K3s is installed.
    func startInstalled(_ options: [String]) throws {
        let machine = host.hardware + (try installedK3s())
        runs.append(try host.start(machine + [try Lab.binary(), "up"] + options))
    }

    /// The command line of the daemon.
    func command(_ options: [String] = []) throws -> [String] {
        [
            try binary ?? Lab.binary(), "up", "--token-file", tokenFile, "--state-dir", state,
            "--hostname",
            name, "--api", "unix:\(directory)/api", "--bootstrap-log", bootstrapLog,
            "--dns-integration", "off", "--cluster",
        ] + datastoreOptions + options
    }

    private var datastoreOptions: [String] {
        switch kind {
        case .etcd: ["etcd"]
        case .k3s: ["k3s"]
        case .k0s:
            [
                "k0s", "--k3s-binary", datastoreStandIn("k0s"), "--k3s-data-dir",
                "\(directory)/k0s",
            ]
        case .program: ["exec:\(datastoreStandIn("plain-etcd"))"]
        }
    }

    /// Runs a CLI command against this node's daemon.
    func ask(_ words: [String]) async throws -> (status: Int32, output: String) {
        // `forget` can wait a minute for unresponsive machines to be declared dead.
        try await host.attempt(
            [try binary ?? Lab.binary()] + words + ["--api", "unix:\(directory)/api"],
            within: .seconds(120))
    }

    /// Returns `nil` if the daemon does not respond.
    func status() async throws -> ClusterStatus? {
        try await nodeStatus(at: "\(directory)/api")
    }

    // MARK: - Processes

    /// Returns the PIDs of this machine's processes, in ascending order.
    func processes() -> [Int32] {
        Lab.processes(in: [host.namespacePath]).filter(Self.isAlive).sorted()
    }

    private static func isAlive(_ process: Int32) -> Bool {
        let fields = Lab.contents(of: "/proc/\(process)/stat")?.split(separator: ")").last
        return fields.map { !$0.hasPrefix(" Z") && !$0.hasPrefix(" X") } ?? false
    }

    /// The process of the datastore, if it runs.
    func datastore() -> Int32? {
        processes().first { Lab.contents(of: "/proc/\($0)/comm") == "etcd\n" }
    }

    /// The daemon's root helper, if it runs.
    func helper() -> Int32? {
        processes().first { Lab.contents(of: "/proc/\($0)/comm") == "evpn-helper\n" }
    }

    /// Simulates a power cut, except that the disk cache survives.
    func killAllProcesses() {
        Lab.killProcesses(in: [host.namespacePath])
    }

    // MARK: - The datastore

    /// Runs etcdctl with this machine's own certificate.
    func etcdctl(_ words: [String], at endpoints: [String], within limit: Int = replyLimit)
        async throws
        -> (status: Int32, output: String)
    {
        try await host.attempt(
            [
                "env", "ETCDCTL_API=3", "etcdctl", "--endpoints",
                endpoints.map { "https://\($0):2379" }.joined(separator: ","), "--cacert",
                "\(files)/ca.crt", "--cert", "\(files)/node.crt", "--key", "\(files)/node.key",
                "--dial-timeout", "\(limit)s", "--command-timeout", "\(limit)s",
            ] + words)
    }

    /// Returns whether writing and then reading a value both succeed.
    func canUse(_ endpoints: [String], key: String) async throws -> Bool {
        let value = "value of \(name)"
        guard try await etcdctl(["put", key, value], at: endpoints).status == 0 else {
            return false
        }
        return try await etcdctl(["get", key, "--print-value-only"], at: endpoints)
            .output.contains(value)
    }
}

/// Runs `body` with a new cluster lab and always cleans up afterward.
func withClusterLab(
    count: Int, policy: [String], kind: ClusterLab.Kind = .etcd,
    _ body: (ClusterLab) async throws -> Void
) async throws {
    // A Kubernetes machine causes twice the load of one with etcd alone.
    let load = LabLoad.cluster(machines: kind == .k3s || kind == .k0s ? 2 * count : count)
    try await withLab(load) { lab in
        let cluster = try await ClusterLab(lab, count: count, policy: policy, kind: kind)
        do {
            try await body(cluster)
        } catch {
            try await cluster.clear()
            throw error
        }
        try await cluster.clear()
    }
}
