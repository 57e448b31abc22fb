import Foundation
import Prerequisites
import Testing

/// A server dies permanently, and its machine returns under another hostname.
///
///     n1    n2    n3    n4      172.31.78.1 ... .4 on eth0
///      \     \    |    /
///       +-----+-switch
@Suite("Server removal", .serialized, .needsLab) struct RemovalTests {
    @Test(
        "cluster remove and forget remove only a dead server, and a new machine takes its slot",
        arguments: [ClusterLab.Kind.etcd, .k3s])
    func clusterRemoveRemovesDeadServer(_ kind: ClusterLab.Kind) async throws {
        try await withClusterLab(
            count: 4, policy: ["--nodes", "4", "--servers", "3"], kind: kind
        ) { cluster in
            let nodes = cluster.nodes
            try await cluster.start(cluster.lab.inRandomOrder(nodes))
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 1, within: .seconds(240))
            let servers = nodes.indices.filter { before[$0].cluster.role == "server" }
            let agent = try #require(nodes.indices.first { !servers.contains($0) })
            let (asked, dead) = (nodes[servers[0]], nodes[servers[1]])
            let living = nodes.filter { $0 !== dead }

            // A live server cannot be removed, and an agent cannot remove anything.
            let hasty = try await asked.remove(dead.name)
            #expect(
                hasty.status == 3 && hasty.output.contains("is still reachable"), "\(hasty.output)")
            let itself = try await asked.remove(asked.name)
            #expect(itself.status == 3 && itself.output.contains("leave"), "\(itself.output)")
            #expect(try await asked.remove("nobody").status == 2)
            let stranger = try await nodes[agent].remove(dead.name)
            #expect(stranger.status == 1, "\(stranger.output)")

            let plan = try await asked.ask(["cluster", "leave", "--dry-run"])
            #expect(plan.status == 0 && plan.output.contains("server slot"), "\(plan.output)")
            #expect(try await asked.ask(["cluster", "remove", dead.name, "--dry-run"]).status == 3)

            dead.killAllProcesses()
            try await dead.daemon?.end(within: waitLimit)
            try await eventually("its death is known", within: .seconds(60)) {
                let answer = try await asked.remove(dead.name)
                #expect([0, 3].contains(answer.status), "\(answer.output)")
                return answer.status == 0
            }
            try await cluster.settle(living, servers: 2, agents: 1, within: .seconds(60))
            #expect(try await asked.remove(dead.name).status == 2)

            // A new machine takes the free server slot.
            try dead.wipe()
            try dead.start(["--hostname", "fresh"])
            let after = try await cluster.settle(
                nodes, servers: 3, agents: 1, within: .seconds(200))
            #expect(after[servers[1]].cluster.role == "server")
            #expect(after[servers[1]].node.id != before[servers[1]].node.id)
            #expect(Set(after.map(\.cluster.founder)) == Set(before.map(\.cluster.founder)))
            if kind == .k3s {
                try await cluster.expectAgentRemoval(nodes[agent], by: asked)
                return
            }

            // With the admin key, an agent needs no grant to remove a server.
            let forget: [String] = ["forget", "fresh", "--admin-key", cluster.adminKey]
            #expect(try await nodes[agent].ask(forget).status == 3)
            dead.killAllProcesses()
            try await eventually("the plan removes the server", within: .seconds(60)) {
                try await nodes[agent].ask(forget + ["--dry-run"]).output.contains(
                    "datastore: removes fresh-")
            }
            let result = try await nodes[agent].ask(forget)
            #expect(
                result.status == 0 && result.output.contains("removed fresh-"), "\(result.output)")
            // etcd has the change at once, but each server reports it only after its next probe.
            let endpoint = try #require(after[servers[0]].node.ipv4)
            #expect(try await asked.canUse([endpoint], key: "after-forget"))
            let members = try await asked.etcdctl(["member", "list"], at: [endpoint])
            #expect(members.status == 0 && !members.output.contains("fresh-"), "\(members.output)")
            try await cluster.settle(living, servers: 2, agents: 1, within: .seconds(60))
            #expect(try await asked.remove("fresh").status == 2)
            try await eventually("the machine is no longer listed") {
                try await asked.ask(["ip", "fresh"]).status == 2
            }
        }
    }

    @Test("A server with an empty cluster record joins again as doctor advises")
    func damagedRecord() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"], kind: .etcd) { cluster in
            let node = cluster.nodes[2]
            try await cluster.start(cluster.nodes)
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(240))
            node.killAllProcesses()
            try await node.daemon?.end(within: waitLimit)
            try "".write(toFile: "\(node.files)/record", atomically: false, encoding: .utf8)
            try node.start()
            try await eventually("doctor advises a rejoin", within: .seconds(60)) {
                try await node.ask(["doctor"]).output.contains("cluster rejoin")
            }
            #expect(try await node.ask(["cluster", "rejoin"]).status == 0)
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(240))
        }
    }

    @Test(
        "A removed server joins again although every server that it knows was replaced",
        arguments: [ClusterLab.Kind.etcd, .k3s])
    func removedServerReturnsToNewServers(_ kind: ClusterLab.Kind) async throws {
        try await withClusterLab(count: 4, policy: ["--nodes", "3"], kind: kind) { cluster in
            let (former, new) = (Array(cluster.nodes[..<3]), cluster.nodes[3])
            let returning = former[2]
            try await cluster.start(former)
            try await cluster.settle(former, servers: 3, agents: 0, within: .seconds(240))
            returning.killAllProcesses()
            try await returning.daemon?.end(within: waitLimit)
            try await eventually("the dead server is removed", within: .seconds(90)) {
                try await former[0].remove(returning.name).status == 0
            }
            try new.start()
            try await cluster.settle(
                former[..<2] + [new], servers: 3, agents: 0, within: .seconds(200))
            for node in former[..<2] {
                let left = try await node.host.attempt(
                    [try Lab.binary(), "cluster", "leave", "--api", "unix:\(node.directory)/api"],
                    within: .seconds(160))
                try #require(left.status == 0, "\(left.output)")
            }
            try await cluster.settle([new], servers: 1, agents: 0, within: .seconds(60))

            try returning.start()
            try await cluster.settle(
                [new, returning], servers: 2, agents: 0, within: .seconds(200))
        }
    }

    @Test("forget is rejected just after the quorum is lost, and reports a machine that returns")
    func forgetJustAfterQuorumLoss() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let nodes = cluster.nodes
            try await cluster.start(nodes)
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(240))
            nodes[1].killAllProcesses()
            try await eventually("doctor advises forgetting n2") {
                try await nodes[0].ask(["doctor"]).output.contains("forget n2")
            }
            nodes[2].killAllProcesses()
            let forget: [String] = ["forget", "n2", "--admin-key", cluster.adminKey]
            let result = try await nodes[0].ask(forget)
            #expect(
                result.status == 3 && result.output.contains("1 of 3 servers"), "\(result.output)")

            let forced = try nodes[0].host.start(
                [try Lab.binary()] + forget
                    + ["--force", "--yes", "--api", "unix:\(nodes[0].directory)/api"])
            try await eventually("the admin log has the entry") {
                try await nodes[0].ask(["audit"]).output.contains("forg")
            }
            try nodes[1].start()
            try await forced.end(within: .seconds(120))
            #expect(forced.output.contains("is online again"), "\(forced.output)")
        }
    }
}

extension ClusterLab {
    /// A removed agent's token is revoked, and the agent gets a new one when it returns.
    fileprivate func expectAgentRemoval(_ agent: ClusterNode, by server: ClusterNode) async throws {
        let copy = agent.agentToken
        #expect(try await server.answer(to: copy) == "200")
        agent.killAllProcesses()
        try await agent.daemon?.end(within: waitLimit)
        try await eventually("it is taken out", within: .seconds(60)) {
            try await server.remove(agent.name).status == 0
        }
        #expect(try await server.answer(to: copy) == "401")
        try agent.start()
        try await settle(nodes, servers: 3, agents: 1, within: .seconds(200))
        #expect(agent.agentToken != copy)
        #expect(try await server.answer(to: agent.agentToken) == "200")
        #expect(try await server.answer(to: copy) == "401")
    }
}

extension ClusterNode {
    fileprivate var agentToken: String {
        text(of: "\(files)/agent-token").trimmingCharacters(in: .newlines)
            .components(separatedBy: "::").last ?? ""
    }

    /// Returns the HTTP status with which this server's supervisor responds to `token`.
    fileprivate func answer(to token: String) async throws -> String {
        let header = try host.lab.file("header", "Authorization: Bearer \(token)\n")
        return try await host.attempt([
            "curl", "--silent", "--cacert", "\(k3sData)/server/tls/server-ca.crt", "--header",
            "@\(header)", "--output", "/dev/null", "--write-out", "%{http_code}",
            "https://127.0.0.1:6443/v1-k3s/readyz",
        ]).output
    }

    fileprivate func remove(_ machine: String) async throws -> (status: Int32, output: String) {
        try await host.attempt(
            [
                try Lab.binary(), "cluster", "remove", machine, "--api", "unix:\(directory)/api",
            ], within: .seconds(90))
    }
}
