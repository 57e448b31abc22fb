import Foundation
import Prerequisites
import Testing

/// The bootstrap and cluster lifecycle, with real nodes and real etcd.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///      \     \    |    /     /
///       +-----+-switch-+----+         nothing else: they find each other by multicast DNS
///
/// Timeouts are generous, because these tests check behavior. Durations are only printed.
@Suite("etcd cluster lifecycle", .serialized, .needsLab) struct ClusterTests {
    @Test("Five nodes bootstrap one cluster that survives crashes and a lost disk")
    func fiveNodeClusterSurvivesFaults() async throws {
        try await withClusterLab(
            count: 5, policy: ["--nodes", "5", "--servers", "3"]
        ) { cluster in
            let scenario = try await ClusterScenario(bootstrapping: cluster)
            try await scenario.expectLogsReplay()
            try await scenario.agentsUseTheDatastore()
            try await scenario.expectNoSecretLeaks()
            try await scenario.datastoreOutlivesTheDaemon()
            try await scenario.killLeaderMachine()
            try await scenario.killAllMachines()
            try await scenario.wipeFounder()
        }
    }

    /// Until READY is certified the datastore must not outlive the daemon.
    @Test("Three of five nodes do not bootstrap, and a founder killed midway resumes")
    func bootstrapNeedsQuorumAndSurvivesCrash() async throws {
        try await withClusterLab(
            count: 4, policy: ["--nodes", "5", "--servers", "3"]
        ) { cluster in
            let (early, late) = (Array(cluster.nodes[..<3]), cluster.nodes[3])
            try await cluster.start(early)
            try await cluster.expectNoBootstrap(of: early, needing: 4)

            try late.start()
            let founder = try await cluster.firstFounder()
            let others = cluster.nodes.filter { $0 !== founder }
            // READY needs four votes, and now only the founder can vote.
            for node in others { node.daemon?.send(SIGSTOP) }
            try await cluster.expectUncertifiedDatastore(on: founder)
            founder.daemon?.send(SIGKILL)
            try await founder.daemon?.end(within: waitLimit)
            try await eventually("the datastore dies with the daemon") {
                founder.datastore() == nil
            }

            try founder.start()
            for node in others { node.daemon?.send(SIGCONT) }
            let begin = ContinuousClock.now
            let statuses = try await cluster.settle(
                cluster.nodes, servers: 3, agents: 1, within: .seconds(120))
            measured("four nodes after their founder died half-way", since: begin)
            let id = try #require(try await founder.status()).node.id
            #expect(Set(statuses.map(\.cluster.founder)) == [id])
            #expect(
                others.allSatisfy { !$0.log.contains("this node is bootstrapping the cluster") })
        }
    }

    /// Its claim would never expire, which would block the bootstrap permanently.
    @Test("A node without etcd leaves the bootstrap to others, and joins once etcd is installed")
    func nodeWaitsForItsDatastore() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let (node, others) = (cluster.nodes[0], cluster.nodes[1...])
            let deviceless = try await node.host.attempt(try node.command(["--interface", "none"]))
            #expect(deviceless.status == 2)
            #expect(deviceless.output.contains("--interface"), "\(deviceless.output)")
            #expect(!FileManager.default.fileExists(atPath: node.state))
            let etcd = try await node.host.run(["sh", "-c", "printf %s $(command -v etcd)"])
            // With this role, the node would otherwise have the first turn.
            let start = try node.command(["--role", "server"]).joined(separator: " ")
            let hide = "mount --bind /dev/null \(etcd) && exec \(start)"
            let hidden = try node.host.start(["unshare", "--mount", "sh", "-c", hide])
            for other in others { try other.start() }
            try await eventually("the others have a datastore") {
                others.allSatisfy { $0.datastore() != nil }
            }
            let doctor = try await node.ask(["doctor"])
            #expect(doctor.status == 1 && doctor.output.contains("etcd not found"), "\(doctor)")
            try await node.host.run([
                "nsenter", "--mount", "--target", "\(hidden.identifier)", "umount", etcd,
            ])
            try await eventually("the node joins") { node.datastore() != nil }
            #expect(!hidden.output.contains("this node is bootstrapping the cluster"))
        }
    }

    @Test("Without a bootstrap policy, the mesh works and the bootstrap is rejected")
    func meshWithoutPolicyRejectsBootstrap() async throws {
        try await withClusterLab(count: 2, policy: []) { cluster in
            try await cluster.start(cluster.nodes)
            let (first, second) = (cluster.nodes[0], cluster.nodes[1])
            try await eventually("the mesh works") {
                guard let address = try await second.status()?.node.ipv4 else { return false }
                return try await first.host.pings(address)
            }
            for node in cluster.nodes {
                let status = try #require(try await node.status())
                #expect(status.cluster.phase == "refused")
                #expect(status.cluster.founder == nil)
                for option in [[], ["--json"]] {
                    let answer = try await node.ask(["cluster", "status"] + option)
                    #expect(answer.status == 0)
                    #expect(answer.output.contains("refused"), "\(answer.output)")
                    #expect(answer.output.contains("no bootstrap policy"), "\(answer.output)")
                    #expect(answer.output.contains("token new --nodes"), "\(answer.output)")
                }
                #expect(node.datastore() == nil)
            }
        }
    }
}

/// The lifecycle of a cluster with three servers and two agents, one step per method.
struct ClusterScenario {
    let cluster: ClusterLab
    private var nodes: [ClusterNode] { cluster.nodes }
    /// Each node's status right after the bootstrap.
    private var statuses: [ClusterStatus]
    private var members: [EtcdMember] = []

    /// Starts the nodes in random order and expects them to bootstrap one cluster.
    init(bootstrapping cluster: ClusterLab) async throws {
        self.cluster = cluster
        let order = cluster.lab.inRandomOrder(cluster.nodes)
        let start = BootstrapTimes.bootTime()
        try await cluster.start(order)
        let begin = ContinuousClock.now
        statuses = try await cluster.settle(
            cluster.nodes, servers: 3, agents: 2, within: .seconds(150))
        measured("five nodes, three members, two agents", since: begin)
        try BootstrapTimes(cluster.nodes, since: start).tell()
        #expect(
            Set(statuses.map(\.cluster.founder)).count == 1, "\(statuses.map(\.cluster.founder))")
        let founders = nodes.filter { $0.log.contains("this node is bootstrapping the cluster") }
        #expect(
            founders.count == 1, "\(founders.map(\.name)) founded; started as \(order.map(\.name))")
        #expect(Set(statuses.map(\.cluster.members)).count == 1)
        #expect(Set(statuses.map(\.cluster.generation)) == [1])
        members = try await healthyMembers()
        #expect(Set(members.map(\.address)) == Set(serverAddresses))
        #expect(Set(members.map(\.id)).count == 3)
    }

    private func isServer(_ node: ClusterNode) -> Bool {
        statuses[index(node)].cluster.role == "server"
    }

    private func index(_ node: ClusterNode) -> Int {
        nodes.firstIndex { $0 === node } ?? 0
    }

    private var servers: [ClusterNode] { nodes.filter { isServer($0) } }
    private var agents: [ClusterNode] { nodes.filter { !isServer($0) } }

    private func address(_ node: ClusterNode) -> String { statuses[index(node)].node.ipv4 ?? "" }

    private var serverAddresses: [String] { servers.map { address($0) } }

    /// The members, once every server's own endpoint is healthy and all list the same.
    private func healthyMembers() async throws -> [EtcdMember] {
        var lists: Set<[EtcdMember]> = []
        for server in servers {
            try await eventually("\(server.name) is healthy", within: .seconds(60)) {
                try await server.etcdctl(["endpoint", "health"], at: [address(server)]).status == 0
            }
            let list = try await server.etcdctl(["member", "list"], at: [address(server)])
            lists.insert(EtcdMember.list(list.output))
        }
        #expect(lists.count == 1)
        return lists.first ?? []
    }

    /// Expects each bootstrap log to replay identically in the simulator, and a modified line to be
    /// reported.
    func expectLogsReplay() async throws {
        let replay = [try Lab.binary(), "simulate", "--replay"]
        for node in nodes {
            let told = try await node.host.attempt(replay + [node.bootstrapLog])
            #expect(told.status == 0, "\(node.name): \(told.output.suffix(2_000))")
            #expect(told.output.contains("is ready (4 votes)"))
            #expect(told.output.contains("the replay matches the log"))
        }
        let lines = nodes[0].text(of: nodes[0].bootstrapLog).split(separator: "\n").map(String.init)
        let vote = try #require(lines.lastIndex { $0.contains(" founding message ") })
        var changed = lines
        changed[vote].append(changed[vote].removeLast() == "0" ? "1" : "0")
        let file = try cluster.lab.file("changed.log", changed.joined(separator: "\n") + "\n")
        let told = try await nodes[0].host.attempt(replay + [file])
        #expect(told.status == 1)
        #expect(told.output.contains("line \(vote + 2) in the log: "), "\(told.output)")
        #expect(told.output.contains("badSignature"), "\(told.output)")
    }

    func agentsUseTheDatastore() async throws {
        #expect(agents.count == 2)
        for agent in agents {
            let works = try await agent.canUse(serverAddresses, key: "from-\(agent.name)")
            #expect(works, "\(agent.name) cannot write and read")
            #expect(agent.datastore() == nil)
            #expect(!FileManager.default.fileExists(atPath: "\(agent.files)/ca.key"))
        }
    }

    /// After READY, the datastore survives a killed daemon, which adopts it on restart.
    func datastoreOutlivesTheDaemon() async throws {
        let node = try #require(servers.first)
        let process = try #require(node.datastore())
        node.daemon?.send(SIGKILL)
        try await node.daemon?.end(within: waitLimit)
        try await Task.sleep(for: .seconds(1))
        #expect(node.datastore() == process)
        let begin = ContinuousClock.now
        try node.start()
        try await cluster.settle([node], servers: 3, agents: 2, within: .seconds(60))
        measured("a restarted daemon is back in its cluster", since: begin)
        #expect(node.datastore() == process, "the datastore was restarted")
        try await expectClusterUnchanged()
    }

    /// Kills the datastore leader's machine. Another server takes over, and the machine rejoins
    /// with its identity.
    func killLeaderMachine() async throws {
        let leader = try await leader()
        let survivor = try #require(servers.first { $0 !== leader })
        leader.killAllProcesses()
        let begin = ContinuousClock.now
        try await eventually("the datastore is writable again", within: .seconds(60)) {
            try await survivor.etcdctl(
                ["put", "after", "the leader"], at: [address(survivor)], within: 3
            ).status == 0
        }
        measured("writable without the leader", since: begin)
        try leader.start()
        let back = ContinuousClock.now
        try await cluster.settle(nodes, servers: 3, agents: 2, within: .seconds(90))
        measured("the leader's machine is back", since: back)
        try await expectClusterUnchanged()
    }

    func killAllMachines() async throws {
        for node in nodes { node.killAllProcesses() }
        for node in nodes { try await node.daemon?.end(within: waitLimit) }
        let begin = ContinuousClock.now
        for node in cluster.lab.inRandomOrder(nodes) { try node.start() }
        try await cluster.settle(nodes, servers: 3, agents: 2, within: .seconds(120))
        measured("five nodes back after all were killed", since: begin)
        try await expectClusterUnchanged()
        let read = try await servers[0].etcdctl(
            ["get", "after", "--print-value-only"], at: [address(servers[0])])
        #expect(read.output.contains("the leader"))
    }

    /// The wiped founder returns with a new identity and its old hostname, and rejoins as a server.
    func wipeFounder() async throws {
        let founder = try #require(nodes.first { statuses[index($0)].cluster.phase == "ready" })
        let old = statuses[index(founder)]
        founder.killAllProcesses()
        try await founder.daemon?.end(within: waitLimit)
        try FileManager.default.removeItem(atPath: founder.state)
        let begin = ContinuousClock.now
        try founder.start()
        let seen = try await cluster.settle(nodes, servers: 3, agents: 2, within: .seconds(200))
        measured("the wiped founder joined", since: begin)
        let new = seen[index(founder)]
        #expect(new.node.id != old.node.id)
        #expect(new.cluster.phase == "joined")
        #expect(new.cluster.role == "server")
        #expect(Set(seen.map(\.cluster.founder)) == [old.node.id])
        let lines = founder.log.split(separator: "\n")
        #expect(lines.count { $0.contains("this node is bootstrapping the cluster") } == 1)
    }

    /// Expects the same nodes, addresses, founder and members as after the bootstrap.
    private func expectClusterUnchanged() async throws {
        let now = try await cluster.settle(nodes, servers: 3, agents: 2, within: .seconds(60))
        #expect(now.map(\.node.id) == statuses.map(\.node.id))
        #expect(now.map(\.node.ipv4) == statuses.map(\.node.ipv4))
        #expect(now.map(\.cluster.founder) == statuses.map(\.cluster.founder))
        #expect(now.map(\.cluster.phase) == statuses.map(\.cluster.phase))
        #expect(now.map(\.cluster.role) == statuses.map(\.cluster.role))
        #expect(try await healthyMembers() == members)
    }

    private func leader() async throws -> ClusterNode {
        for server in servers {
            let answer = try await server.etcdctl(
                ["endpoint", "status", "--write-out=simple"], at: [address(server)])
            // endpoint, id, version, size, is leader, ...
            let fields = answer.output.split(separator: ",").map {
                $0.trimmingCharacters(in: .whitespaces)
            }
            if fields.count > 4, fields[4] == "true" { return server }
        }
        throw LabFailure("no leader")
    }

    func expectNoSecretLeaks() async throws {
        // The CLI signs with the admin key even if the node then rejects the request.
        let reset = try await nodes[0].ask(["cluster", "reset", "--admin-key", cluster.adminKey])
        #expect(reset.status == 3, "\(reset.output)")
        let secrets = try ClusterSecrets(cluster)
        try await secrets.expectNoLeaks(in: cluster)
        try secrets.expectOwnersOnlyInMemory(of: cluster, agents: agents)
    }
}

/// A line of `etcdctl member list`.
struct EtcdMember: Hashable {
    var id: String
    var name: String
    var address: String

    static func list(_ text: String) -> [EtcdMember] {
        text.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: ",").map {
                $0.trimmingCharacters(in: .whitespaces)
            }
            guard fields.count == 6, fields[1] == "started", fields[5] == "false",
                let url = URL(string: fields[3]), let host = url.host
            else { return nil }
            return EtcdMember(id: fields[0], name: fields[2], address: host)
        }.sorted { $0.id < $1.id }
    }
}

/// Prints how long something took. A slow machine does not fail the test.
func measured(_ what: String, since begin: ContinuousClock.Instant) {
    let seconds = (ContinuousClock.now - begin) / .seconds(1)
    print("measured: \(what): \(Int(seconds * 10) / 10).\(Int(seconds * 10) % 10) s")
}
