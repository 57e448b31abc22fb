import Foundation
import Prerequisites
import Testing

/// Returns the path of a fake in Tests/Support/DatastoreStandIns.
func datastoreStandIn(_ name: String) -> String {
    checkout.appending(path: "Tests/Support/DatastoreStandIns/\(name)").path
}

/// Datastores run through a driver: a fake k0s and the example `exec:` driver, both on real etcd.
///
///     n1    n2    n3    n4      172.31.78.1 ... .4 on eth0
///      \     \    |    /
///       +-----+-switch
@Suite("Datastore drivers", .serialized, .needsLab) struct DrivenDatastoreTests {
    @Test(
        "A driver's cluster bootstraps and survives a power cut and the founder's data loss",
        arguments: [
            (ClusterLab.Kind.program, "state/cluster/data", "state/cluster/data/etcd/member/wal"),
            (.k0s, "k0s", "k0s/etcd/member/wal"),
        ])
    func driverClusterSurvivesFaults(
        _ kind: ClusterLab.Kind, _ data: String, _ wal: String
    ) async throws {
        try await withClusterLab(
            count: 4, policy: ["--nodes", "4", "--servers", "3"], kind: kind
        ) { cluster in
            let nodes = cluster.nodes
            // k0s keeps files in /run.
            let machine = [
                "unshare", "-m", "sh", "-c", "mount -t tmpfs run /run && exec \"$@\"", "sh",
            ]
            for node in cluster.lab.inRandomOrder(nodes) { try node.start(wrapper: machine) }
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 1, within: .seconds(240))
            #expect(Set(before.map(\.cluster.founder)).count == 1)
            #expect(nodes.count { $0.log.contains("this node is bootstrapping the cluster") } == 1)
            let servers = nodes.indices.filter { before[$0].cluster.role == "server" }
            #expect(servers.count == 3)
            for index in servers {
                #expect(FileManager.default.fileExists(atPath: "\(nodes[index].directory)/\(wal)"))
            }
            // The join credentials are deleted after use.
            for node in nodes {
                let names = try FileManager.default.contentsOfDirectory(atPath: node.files)
                #expect(!names.contains("token") && !names.contains("data.grant"), "\(names)")
            }
            if kind == .k0s { try await expectUsableK0s(nodes, server: nodes[servers[0]]) }

            // Simulate a site-wide power cut.
            for node in nodes { node.killAllProcesses() }
            for node in nodes { try await node.daemon?.end(within: waitLimit) }
            for node in cluster.lab.inRandomOrder(nodes) { try node.start(wrapper: machine) }
            let after = try await cluster.settle(
                nodes, servers: 3, agents: 1, within: .seconds(150))
            #expect(after.map(\.node.ipv4) == before.map(\.node.ipv4))
            #expect(after.map(\.cluster.role) == before.map(\.cluster.role))

            // The founder loses its datastore data. It must rejoin without bootstrapping again.
            let founder = try #require(
                nodes.indices.first { before[$0].node.id == before[0].cluster.founder })
            nodes[founder].killAllProcesses()
            try await nodes[founder].daemon?.end(within: waitLimit)
            try FileManager.default.removeItem(atPath: "\(nodes[founder].directory)/\(data)")
            try nodes[founder].start(wrapper: machine)
            try await eventually("it holds data again", within: .seconds(200)) {
                FileManager.default.fileExists(atPath: "\(nodes[founder].directory)/\(wal)")
            }
            let last = try await cluster.settle(
                nodes, servers: 3, agents: 1, within: .seconds(150))
            #expect(last.map(\.cluster.founder) == before.map(\.cluster.founder))
            #expect(last.map(\.cluster.role) == before.map(\.cluster.role))
            #expect(nodes.count { $0.log.contains("this node is bootstrapping the cluster") } == 1)
        }
    }

    private func expectUsableK0s(_ nodes: [ClusterNode], server: ClusterNode) async throws {
        #expect(server.log.contains("--cluster k0s is experimental"))
        let taints = try await server.host.run([
            datastoreStandIn("k0s"), "kubectl", "--kubeconfig",
            "\(server.directory)/k0s/pki/admin.conf", "get", "nodes", "-o",
            "custom-columns=TAINTS:.metadata.annotations.taints",
        ])
        #expect(taints.split(separator: "\n") == nodes.map { _ in "<none>" })
        for node in nodes {
            try await eventually("\(node.name) routes the other pod networks into the mesh") {
                let routes = try await node.host.run(["ip", "route", "show", "proto", "17"])
                return routes.split(separator: "\n").count { $0.contains("dev edgevpn0") }
                    == nodes.count - 1
            }
        }
    }
}
