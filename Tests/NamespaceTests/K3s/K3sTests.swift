import Foundation
import Prerequisites
import Testing

/// Three servers and two agents of the fake K3s, on real etcd.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///      \     \    |    /     /
///       +-----+-switch-+----+
@Suite("K3s cluster lifecycle", .serialized, .needsLab) struct K3sTests {
    @Test("Five nodes bootstrap one K3s cluster that survives crashes and data loss")
    func fiveNodeK3sClusterSurvivesFaults() async throws {
        try await withClusterLab(
            count: 5, policy: ["--nodes", "5", "--servers", "3"], kind: .k3s
        ) { cluster in
            let scenario = try await K3sScenario(bootstrapping: cluster)
            try await scenario.onlyDropInsWereWritten()
            try await scenario.kubernetesKnowsEveryMachine()
            try await scenario.expectNoSecretLeaks()
            try await scenario.expectGateAllowsMembers()
            try await scenario.kubeconfigWorksFromAnywhere()
            try await scenario.apiIsReachedThroughTheMesh()
            try await scenario.k3sOutlivesTheDaemon()
            try await scenario.killAllMachines()
            try await scenario.expectAgentFailover()
            try await scenario.wipeFounderClusterData()
        }
    }

    @Test("A single K3s server grows to three as machines join")
    func oneServerGrowsToThree() async throws {
        try await withClusterLab(
            count: 4, policy: ["--nodes", "3", "--disk-losses", "0"], kind: .k3s
        ) { cluster in
            let pair = Array(cluster.nodes[..<2])
            try await cluster.start(pair)
            let founder = try await cluster.firstFounder()
            // Two of three voters decide. Then only the founder remains.
            try await eventually("READY", within: .seconds(120), every: .milliseconds(20)) {
                try await founder.status()?.cluster.phase == "ready"
            }
            for node in pair where node !== founder {
                node.killAllProcesses()
                try await node.daemon?.end(within: waitLimit)
                try node.wipe()
            }
            try await cluster.settle([founder], servers: 1, agents: 0, within: .seconds(60))
            #expect(try await founder.mayStart().status == 0)
            // The drop-in points K3s at itself, so even a manual start without data cannot
            // bootstrap again.
            let alone = founder.text(of: founder.dropIn)
            #expect(!alone.contains("cluster-init") && alone.contains("server: 'https://"))
            let begin = ContinuousClock.now
            try await cluster.start(cluster.nodes.filter { $0 !== founder })
            try await cluster.settle(
                cluster.nodes, servers: 3, agents: 1, within: .seconds(240))
            measured("one server grew to three, and an agent", since: begin)
            try await eventually("the founder would join another", within: .seconds(60)) {
                founder.text(of: founder.dropIn) != alone
            }
            try await expectRejectedTokenIsReported(on: founder)
        }
    }

    /// Leaves the files as the node does when it adopts a token that K3s has not loaded.
    private func expectRejectedTokenIsReported(on server: ClusterNode) async throws {
        let file = "\(server.files)/server-token"
        let loaded = server.text(of: file)
        try loaded.write(toFile: file + ".previous", atomically: true, encoding: .utf8)
        for token in ["rotated-server-token\n", loaded] {
            for path in ["\(server.k3sData)/server/token", file] {
                try token.write(toFile: path, atomically: true, encoding: .utf8)
            }
            try await eventually("the finding follows the token", within: .seconds(60)) {
                try await server.ask(["status", "--json"]).output.contains(
                    "server-token-not-loaded") == (token != loaded)
            }
        }
    }

    @Test("A reimaged server rejoins with a new identity, and inherits its Node")
    func reimagedServerRejoinsWithSameHostname() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"], kind: .k3s) { cluster in
            try await cluster.start(cluster.lab.inRandomOrder(cluster.nodes))
            let before = try await cluster.settle(
                cluster.nodes, servers: 3, agents: 0, within: .seconds(240))
            let machine = cluster.nodes[2]
            let old = before[2].node.id
            try await cluster.reimage(machine)
            let after = try await cluster.settle(
                cluster.nodes, servers: 3, agents: 0, within: .seconds(240))
            #expect(after[2].node.id != old)
            #expect(Set(after.map(\.cluster.founder)) == Set(before.map(\.cluster.founder)))
            let names = try await cluster.nodes[0].kubernetesNodes().keys
            #expect(names.count == 3 && names.contains("n3-\(old.prefix(6))"), "\(names)")

            try await cluster.leave(machine)
            try await cluster.expectForeignClusterAlarm(on: machine)
        }
    }

    /// Two of three disks are lost, and an operator restores a snapshot on the third.
    @Test("The cluster recovers after a manual K3s snapshot restore")
    func operatorRestoresASnapshot() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"], kind: .k3s) { cluster in
            let nodes = cluster.nodes
            try await cluster.start(cluster.lab.inRandomOrder(nodes))
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(240))
            let authority = nodes[0].text(of: "\(nodes[0].k3sData)/server/tls/server-ca.crt")
            try await nodes[0].keep("early")
            let snapshot = try await nodes[0].snapshot()
            try await nodes[1].keep("late")

            for node in nodes { node.killAllProcesses() }
            for node in nodes { try await node.daemon?.end(within: waitLimit) }
            let files = FileManager.default
            try files.removeItem(atPath: nodes[1].k3sData)
            try files.moveItem(
                atPath: "\(nodes[2].k3sData)/server/db", toPath: "\(nodes[2].k3sData)/lost")
            for node in nodes[1...] { #expect(try await node.mayStart().status == 3) }
            let reset = try await nodes[0].resetCluster(
                to: snapshot, address: try #require(before[0].node.ipv4))
            #expect(reset.status == 0, "\(reset.output)")
            #expect(try await nodes[0].mayStart().status == 0)

            for node in nodes { try node.start() }
            for node in nodes {
                try await eventually("\(node.name) is ready", within: .seconds(240)) {
                    try await node.ask(["wait-for", "cluster", "--timeout", "5"]).status == 0
                }
            }
            let after = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(240))
            #expect(after.map(\.cluster.founder) == before.map(\.cluster.founder))
            #expect(after.map(\.node.ipv4) == before.map(\.node.ipv4))
            for node in nodes {
                #expect(node.text(of: "\(node.k3sData)/server/tls/server-ca.crt") == authority)
                try await node.holds(["early"])
            }
        }
    }
}

extension ClusterNode {
    /// Resets the cluster manually. K3s requires etcd's previous address and no `server` setting,
    /// which the node restores when it starts.
    fileprivate func resetCluster(to snapshot: String, address: String) async throws -> (
        status: Int32, output: String
    ) {
        let lines = text(of: dropIn).split(separator: "\n").filter { !$0.hasPrefix("server:") }
        try (lines.joined(separator: "\n") + "\n")
            .write(toFile: dropIn, atomically: true, encoding: .utf8)
        try await host.ip("address add \(address)/32 dev lo")
        let answer = try await host.attempt(
            try installedK3s() + [
                "k3s", "server", "--cluster-reset", "--cluster-reset-restore-path", snapshot,
            ], within: .seconds(60))
        try await host.ip("address delete \(address)/32 dev lo")
        return answer
    }
}
