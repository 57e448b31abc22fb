import Prerequisites
import Testing

@Suite("Moving a server", .serialized, .needsLab) struct ServerMoveTests {
    @Test(
        "The only server swaps roles with an agent, and the Nodes get their zones",
        arguments: [ClusterLab.Kind.etcd, .k3s])
    func onlyServerMoves(_ kind: ClusterLab.Kind) async throws {
        try await withOneServer(kind) { cluster in
            let nodes = cluster.nodes
            try await moveServer(nodes[0])
            let after = try await cluster.settle(nodes, servers: 1, agents: 2, within: waitLimit)
            #expect(after.map(\.cluster.role) == ["agent", "server", "agent"])
            for node in nodes { #expect(try await node.ask(["wait-for", "cluster"]).status == 0) }
            guard kind == .k3s else { return }
            let labels = [
                "edgevpn-swift/site": ["site-n1", "berlin", "site-n1"],
                #"topology\.kubernetes\.io/zone"#: ["<none>", "berlin", "<none>"],
            ]
            for (key, values) in labels {
                let column = "custom-columns=VALUE:.metadata.labels.\(key)"
                try await eventually("the Nodes have \(values) as \(key)") {
                    let output = try await nodes[1].kubectl([
                        "get", "nodes", "--no-headers", "-o", column,
                    ]).output
                    return output.split(whereSeparator: \.isWhitespace).map(String.init) == values
                }
            }
        }
    }

    @Test(
        "An agent that is offline while the only server moves finds the new server",
        arguments: [ClusterLab.Kind.etcd, .k3s])
    func offlineAgentFollows(_ kind: ClusterLab.Kind) async throws {
        try await withOneServer(kind) { cluster in
            let agent = cluster.nodes[2]
            try #require(try await agent.ask(["wait-for", "cluster"]).status == 0)
            try await cluster.split([agent])
            try await moveServer(cluster.nodes[0])
            try await cluster.heal([agent])
            try await eventually("the agent is healthy", within: .seconds(120)) {
                try await agent.ask(["wait-for", "cluster", "--timeout", "5"]).status == 0
            }
        }
    }

    /// Runs `body` with the server n1 and the agents n2 and n3.
    private func withOneServer(_ kind: ClusterLab.Kind, _ body: (ClusterLab) async throws -> Void)
        async throws
    {
        try await withClusterLab(count: 3, policy: ["--nodes", "1", "--servers", "1"], kind: kind) {
            cluster in
            let nodes = cluster.nodes
            try nodes[0].start()
            try await eventually("the node accepts cluster init") {
                try await nodes[0].ask(["cluster", "init"]).status == 0
            }
            try await cluster.settle([nodes[0]], servers: 1, agents: 0, within: .seconds(120))
            try nodes[1].start(["--site", "berlin"])
            try nodes[2].start()
            try await cluster.settle(nodes, servers: 1, agents: 2, within: .seconds(120))
            try await body(cluster)
        }
    }

    private func moveServer(_ server: ClusterNode) async throws {
        let move = [try Lab.binary(), "cluster", "move", "--from", "n1", "--to", "n2"]
        try await eventually("the move succeeds once the agent is ready", every: .seconds(2)) {
            let result = try await server.host.attempt(
                move + ["--api", "unix:\(server.directory)/api"], within: .seconds(180))
            try #require(
                result.status == 0 || result.output.contains("not a working agent"), "\(result)")
            return result.status == 0
        }
    }
}
