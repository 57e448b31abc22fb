import Foundation
import Prerequisites
import Testing

@Suite("Going back after an adoption", .needsLab) struct K3sAdoptionUndoTests {
    /// What `uninstall` and the guide of release 0.4.0 did.
    private static let manualSteps: String = """
        cd /var/lib/rancher/k3s
        rm -f /etc/rancher/k3s/config.yaml.d/*-edgevpn*
        [ ! -d server/db ] || { mkdir adopted && mv server/db server/tls server/cred adopted; }
        for name in server agent; do
            [ ! -d $name.before-adoption ] || cp -a --remove-destination $name.before-adoption/. $name
        done
        """

    @Test(
        "The nodes leave a K3s that went back alone, until it is adopted again",
        arguments: [false, true])
    func previousK3sIsForeignAgain(byHand: Bool) async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "2"], kind: .k3s) { cluster in
            let (server, agent) = (cluster.nodes[0], cluster.nodes[1])
            try server.configure("config.yaml", "node-name: shop\nnode-ip: 172.31.78.1\ntoken: t\n")
            try agent.configure(
                "config.yaml",
                "node-name: till\nnode-ip: 172.31.78.2\ntoken: t\nserver: https://172.31.78.1:6443\n"
            )
            func startNodes() throws {
                try server.start()
                try agent.start(["--role", "agent"])
            }
            func runPreviousK3s() async throws {
                var processes: [LabProcess] = []
                for (node, role) in [(server, "server"), (agent, "agent")] {
                    processes.append(
                        try node.host.start(try node.installedK3s() + ["/usr/local/bin/k3s", role]))
                }
                try await eventually("both Nodes are ready", within: .seconds(60)) {
                    try await server.kubernetesNodes() == ["shop": true, "till": true]
                }
                for process in processes {
                    process.send(SIGKILL)
                    try await process.end(within: waitLimit)
                }
            }
            func adopt() async throws {
                let words = ["cluster", "adopt", "--admin-key", cluster.adminKey]
                try await eventually("the plan is shown", within: waitLimit) {
                    try await server.ask(words + ["--dry-run"]).output.contains("as the Node shop")
                }
                let result = try await server.host.attempt(
                    [try Lab.binary()] + words + [
                        "--yes", "--api", "unix:\(server.directory)/api",
                    ],
                    within: .seconds(120))
                try #require(result.status == 0, "\(result.output)")
                try await cluster.settle(
                    cluster.nodes, servers: 1, agents: 1, within: .seconds(120))
            }

            try await runPreviousK3s()
            try startNodes()
            try await adopt()

            for node in cluster.nodes { try await goBack(node, byHand: byHand) }
            try startNodes()
            for node in cluster.nodes {
                try await node.explains("went back to its previous K3s")
                #expect(try await node.mayStart(node === agent ? ["--agent"] : []).status == 0)
                #expect(!FileManager.default.fileExists(atPath: node.dropIn))
            }
            for node in cluster.nodes {
                try await eventually("doctor reports no lost quorum") {
                    let report = try await node.ask(["doctor"]).output
                    return report.contains("to run without the mesh") && !report.contains("quorum")
                }
            }
            try await runPreviousK3s()
            #expect(FileManager.default.fileExists(atPath: "\(server.k3sData)/server/db/state.db"))

            try await adopt()
            #expect(try await server.kubernetesNodes().keys.sorted() == ["shop", "till"])
        }
    }

    private func goBack(_ node: ClusterNode, byHand: Bool) async throws {
        let machine = try node.installedK3s()
        guard !byHand else {
            node.killAllProcesses()
            try await node.daemon?.end(within: waitLimit)
            try await node.host.run(machine + ["sh", "-ec", Self.manualSteps])
            return
        }
        let undo =
            machine + [try Lab.binary(), "cluster", "undo-adoption", "--state-dir", node.state]
        let whileRunning = try await node.host.attempt(undo + ["--yes"])
        #expect(whileRunning.status == 3 && whileRunning.output.contains("still running"))
        node.daemon?.send(SIGTERM)
        try await node.daemon?.end(within: waitLimit)
        #expect(try await node.host.attempt(undo + ["--dry-run"]).output.contains("volumes:"))
        #expect(try await node.host.attempt(undo).status == 3)
        #expect(FileManager.default.fileExists(atPath: node.dropIn))
        let result = try await node.host.attempt(undo + ["--yes"], within: .seconds(90))
        #expect(result.status == 0, "\(result.output)")
        #expect(node.k3s() == nil)
    }
}
