import Foundation
import Prerequisites
import Testing

/// Injects a series of faults into a three-node cluster.
///
///     n1   n2   n3      172.31.78.1 ... .3 on eth0
///      \    |   /
///       +-switch
@Suite("Cluster fault recovery", .serialized, .needsLab) struct ClusterRecoveryTests {
    @Test("A three-node cluster recovers from crashes, a link failure and quorum loss")
    func threeNodeClusterRecoversFromFaults() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let nodes = cluster.nodes
            try await cluster.start(cluster.lab.inRandomOrder(nodes))
            let founder = try await cluster.firstFounder()
            try await cluster.machineDiesAfterReady(founder)
            let joiner = try await cluster.machineDiesWhileJoining(
                nodes.filter { $0 !== founder })
            let statuses = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(120))
            #expect(Set(statuses.map(\.cluster.founder)).count == 1)

            try await cluster.supervisorDies(on: founder)
            try await cluster.daemonAndDatastoreDieInTurn(on: joiner)
            try await cluster.stopDaemonGracefully(joiner)
            try await cluster.disconnectLeader()
            try await cluster.majorityDies(leaving: joiner)

            let last = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(60))
            #expect(last.map(\.node.id) == statuses.map(\.node.id))
            #expect(last.map(\.node.ipv4) == statuses.map(\.node.ipv4))
            #expect(last.map(\.cluster.founder) == statuses.map(\.cluster.founder))
        }
    }
}

extension ClusterLab {
    private func address(_ node: ClusterNode) async throws -> String {
        try #require(try await node.status()?.node.ipv4)
    }

    /// Kills the founder's machine before any other node has joined.
    fileprivate func machineDiesAfterReady(_ founder: ClusterNode) async throws {
        try await eventually("READY is certified", within: .seconds(60), every: .milliseconds(50)) {
            try await founder.status()?.cluster.phase == "ready"
        }
        founder.killAllProcesses()
        try await founder.daemon?.end(within: waitLimit)
        for node in nodes where node !== founder {
            #expect(try await node.status()?.cluster.phase != "refused")
        }
        try founder.start()
    }

    /// Kills a joining machine between its admission as a learner and its promotion, or soon after.
    fileprivate func machineDiesWhileJoining(_ joiners: [ClusterNode]) async throws -> ClusterNode {
        var joiner: ClusterNode?
        try await eventually(
            "somebody starts as a member", within: .seconds(60), every: .milliseconds(20)
        ) {
            joiner = joiners.first { $0.datastore() != nil }
            return joiner != nil
        }
        let found = try #require(joiner)
        found.killAllProcesses()
        try await found.daemon?.end(within: waitLimit)
        try found.start()
        return found
    }

    /// The datastore dies with its supervisor, and the daemon restarts it.
    fileprivate func supervisorDies(on node: ClusterNode) async throws {
        let supervisor = try #require(
            node.processes().first {
                Lab.contents(of: "/proc/\($0)/comm") == "evpn-supervise\n"
            })
        let process = try #require(node.datastore())
        kill(supervisor, SIGKILL)
        let begin = ContinuousClock.now
        try await eventually("another datastore process serves", within: .seconds(30)) {
            guard let now = node.datastore(), now != process else { return false }
            return try await node.canUse([try await address(node)], key: "supervisor")
        }
        measured("the datastore is back after its supervisor was killed", since: begin)
    }

    /// The datastore dies while the daemon is down, and the daemon restarts it at its next start.
    fileprivate func daemonAndDatastoreDieInTurn(on node: ClusterNode) async throws {
        node.daemon?.send(SIGKILL)
        try await node.daemon?.end(within: waitLimit)
        kill(try #require(node.datastore()), SIGKILL)
        try await eventually("nothing is left") { node.processes().isEmpty }
        try node.start()
        try await settle([node], servers: 3, agents: 0, within: .seconds(60))
        try await eventually("the datastore serves", within: .seconds(30)) {
            try await node.canUse([try await address(node)], key: "in turn")
        }
    }

    /// A graceful shutdown also leaves the datastore running.
    fileprivate func stopDaemonGracefully(_ node: ClusterNode) async throws {
        let process = try #require(node.datastore())
        node.daemon?.send(SIGTERM)
        #expect(try await node.daemon?.end(within: waitLimit) == 0)
        #expect(node.datastore() == process)
        try node.start()
        try await settle([node], servers: 3, agents: 0, within: .seconds(60))
        #expect(node.datastore() == process)
    }

    fileprivate func disconnectLeader() async throws {
        var leader: ClusterNode?
        for node in nodes {
            let answer = try await node.etcdctl(
                ["endpoint", "status"], at: [try await address(node)])
            if answer.output.split(separator: ",").dropFirst(4).first == " true" { leader = node }
        }
        let cut = try #require(leader)
        let other = try #require(nodes.first { $0 !== cut })
        try await cut.host.ip("link set eth0 down")
        let begin = ContinuousClock.now
        try await eventually("the other two go on", within: .seconds(60)) {
            try await other.etcdctl(
                ["put", "cable", "pulled"], at: [try await address(other)], within: 3
            ).status == 0
        }
        measured("writable without the leader's cable", since: begin)
        try await cut.host.ip("link set eth0 up")
        let back = ContinuousClock.now
        try await eventually("the third reads what it missed", within: .seconds(60)) {
            try await cut.etcdctl(
                ["get", "cable", "--print-value-only"], at: [try await address(cut)], within: 3
            ).output.contains("pulled")
        }
        measured("the leader's machine caught up", since: back)
    }

    /// Expects each command to report what is broken, on which machines, and how to fix it.
    private func expectOutageReported(on last: ClusterNode, about dead: [ClusterNode]) async throws
    {
        let begin = ContinuousClock.now
        try await eventually("the doctor sees it", within: .seconds(60)) {
            let words = try await last.ask(["doctor", "--verbose"]).output
            return words.contains("1 of 3 servers are responding")
                && dead.allSatisfy { words.contains("server \($0.name) is down") }
        }
        measured("the doctor sees that the majority is dead", since: begin)
        for words in [["doctor"], ["status"], ["cluster", "status"], ["cluster", "explain"]] {
            let answer = try await last.ask(words)
            #expect(answer.status == (words == ["doctor"] ? 1 : 0), "\(answer.output)")
            for node in dead {
                #expect(answer.output.contains("server \(node.name) is down"), "\(words)")
            }
            // Membership changes require a quorum.
            #expect(!answer.output.contains("cluster remove"), "\(words)")
            #expect(!answer.output.contains("cluster is ready"), "\(answer.output)")
        }
        #expect(try await last.ask(["wait-for", "cluster", "--timeout", "1"]).status == 1)
    }

    /// Scrapes a node until it counts this many responding servers.
    private func metrics(of node: ClusterNode, responding: Int) async throws -> String {
        var text = ""
        try await eventually("\(responding) servers respond", within: .seconds(60)) {
            text = try await node.host.run([
                "curl", "--silent", "--unix-socket", "\(node.directory)/api", "http://node/metrics",
            ])
            return text.contains("\nedgevpn_cluster_servers_responding \(responding)\n")
        }
        return text.hasSuffix("\n") ? text : text + "\n"
    }

    /// The survivor reports the outage, does not bootstrap again, and recovers when the others
    /// return.
    fileprivate func majorityDies(leaving last: ClusterNode) async throws {
        let dead = nodes.filter { $0 !== last }
        let promtool = Promtool(lab: lab)
        try await promtool.expect([], from: try await metrics(of: last, responding: 3))
        let earlierLog = last.log.count
        func expectLogged(_ lines: [String]) async throws {
            try await eventually("the log has \(lines)", within: .seconds(60)) {
                lines.allSatisfy { last.log.dropFirst(earlierLog).contains($0) }
            }
        }
        for node in dead { node.killAllProcesses() }
        for node in dead { try await node.daemon?.end(within: waitLimit) }
        try await expectOutageReported(on: last, about: dead)
        try await promtool.expect(
            ["EdgeVPNQuorumLost"], from: try await metrics(of: last, responding: 1))
        try await eventually("the last one says so", within: .seconds(90)) {
            let cluster = try #require(try await last.status()).cluster
            #expect(["ready", "joined"].contains(cluster.phase))
            return cluster.reason?.contains("is not responding") ?? false
        }
        try await expectLogged(
            ["error: this machine cannot reach a majority of the servers"]
                + dead.map { "warning: server \($0.name) is down" })
        for node in dead { try node.start() }
        try await expectLogged(
            ["notice: the datastore has a quorum again"]
                + dead.map { "notice: server \($0.name) is healthy" })
        try await eventually("the datastore serves again", within: .seconds(60)) {
            try await last.canUse([try await address(last)], key: "together again")
        }
        #expect(try await last.ask(["wait-for", "cluster", "--timeout", "60"]).status == 0)
    }
}
