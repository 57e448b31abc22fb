// Machines on one switch, some of which start from a copy of another one's state directory.

import Foundation
import Prerequisites
import Testing

@Suite("Cloned machines", .serialized, .needsLab) struct ClonedMachineTests {
    @Test("Three machines from an image taken after `token new` become one cluster")
    func imageOfTheFounder() async throws {
        try await withClusterLab(count: 3, policy: ["--no-bootstrap"]) { cluster in
            let nodes = cluster.nodes
            try await cluster.makeToken(on: nodes[0])
            for copy in nodes.dropFirst() { try await copy.copyState(of: nodes[0]) }
            for node in nodes { try node.start(["--hostname", "pi"]) }
            let statuses = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(180))
            #expect(Set(statuses.map(\.node.id)).count == 3)
            let authorities = nodes.map { Lab.contents(of: "\($0.files)/ca.crt") }
            #expect(Set(authorities).count == 1)
            #expect(nodes.count { $0.log.contains("this machine is a copy") } == 2)
        }
    }

    @Test(
        "A clone of a running server joins with a new identity and does not affect the original",
        arguments: [ClusterLab.Kind.etcd, .k3s])
    func cloneOfAServer(kind: ClusterLab.Kind) async throws {
        try await withClusterLab(count: 2, policy: ["--no-bootstrap"], kind: kind) { cluster in
            let (original, copy) = (cluster.nodes[0], cluster.nodes[1])
            try await cluster.makeToken(on: original)
            try original.start()
            let before = try await cluster.settle(
                [original], servers: 1, agents: 0, within: .seconds(90))
            let datastore = try #require(original.datastore())
            try await copy.copyState(of: original)
            try copy.start(["--hostname", original.name])

            let after = try await cluster.settle(
                [original, copy], servers: 2, agents: 0, within: .seconds(180))
            #expect(after[0].node.id == before[0].node.id)
            #expect(after[0].node.ipv4 == before[0].node.ipv4)
            #expect(after[1].node.id != before[0].node.id)
            #expect(original.datastore() == datastore)
            #expect(original.log.contains("this machine keeps its identity"))
            #expect(copy.log.contains("using \(original.name)-"))
            for name in ["copied/identity", "cluster.fenced-g1/record"] {
                #expect(FileManager.default.fileExists(atPath: "\(copy.state)/\(name)"))
            }

            // The restarted process still handles signals.
            let daemon = try #require(copy.daemon)
            daemon.send(SIGTERM)
            #expect(try await daemon.end(within: waitLimit) == 0)
        }
    }
}

extension ClusterNode {
    /// Copies everything that `original` has on its disk, except its API socket.
    fileprivate func copyState(of original: ClusterNode) async throws {
        let names = try FileManager.default.contentsOfDirectory(atPath: original.directory)
        let sources = names.filter { $0 != "api" }.map { "\(original.directory)/\($0)" }
        // A running server may remove a file while it is being copied.
        try await eventually("the disk of \(original.name) is copied") {
            try await host.attempt(["cp", "-a", "--sparse=always"] + sources + [directory]).status
                == 0
        }
    }
}
