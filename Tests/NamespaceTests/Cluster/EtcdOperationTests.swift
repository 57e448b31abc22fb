import Foundation
import Prerequisites
import Testing

/// Operating a plain etcd cluster of three servers and an agent.
@Suite("etcd operations", .serialized, .needsLab) struct EtcdOperationTests {
    @Test("etcdctl works, and the cluster is restored from a snapshot and after quorum loss")
    func clientsAndRestores() async throws {
        let policy = ["--nodes", "3", "--servers", "3"]
        try await withClusterLab(count: 4, policy: policy) { cluster in
            let servers = Array(cluster.nodes[..<3])
            let agent = cluster.nodes[3]
            try await cluster.start(servers)
            try await cluster.settle(servers, servers: 3, agents: 0, within: .seconds(180))
            // A node that stops moves the leadership first.
            var leader = servers[0]
            for node in servers {
                let status = try await node.shell(
                    "ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%%,*} etcdctl endpoint status")
                if status.output.contains(", true, ") { leader = node }
            }
            leader.daemon?.send(SIGTERM)
            try await leader.daemon?.end(within: .seconds(15))
            #expect(leader.log.contains("moved etcd's leadership to"))
            try leader.start()
            try await cluster.settle(servers, servers: 3, agents: 0, within: .seconds(60))

            try await servers[0].succeed("etcdctl put /app/early 1")
            let saved = try await servers[0].ask(["cluster", "snapshot", "save"])
            let snapshot = String(saved.output.dropLast())
            let second = try await servers[0].ask(["cluster", "snapshot", "save"])
            #expect(second.status == 0 && second.output != saved.output)
            #expect(
                try await servers[0].ask(["cluster", "snapshot", "list"]).output.contains(snapshot))

            // The agent joins after the snapshot, and is listed again after the restore.
            try agent.start()
            try await cluster.settle(cluster.nodes, servers: 3, agents: 1, within: .seconds(60))
            try await agent.succeed("etcdctl put /app/late 1")
            let restored = try await servers[0].restoreCluster([snapshot])
            try #require(restored.status == 0, "\(restored.output)")
            for node in servers { try await node.expectKeys(["early"], onlyLocally: true) }
            try await agent.expectKeys(["early"])
            try await eventually("three voters and the agent", within: .seconds(120)) {
                let keys = try await agent.shell("etcdctl get --prefix /edgevpn-swift/agents/")
                let members = try await agent.shell("etcdctl member list").output
                return keys.output.contains("\(agent.name)-")
                    && members.split(separator: "\n").count { $0.hasSuffix("false") } == 3
            }
            try await eventually("the agent knows every server", within: .seconds(30)) {
                let list = try await agent.shell("echo $ETCDCTL_ENDPOINTS").output
                return list.split(separator: ",").count == 3
            }

            // Clients survive the loss of one server. Then the quorum is lost.
            servers[0].killAllProcesses()
            try await eventually("the agent writes", within: .seconds(60)) {
                try await agent.shell("etcdctl put /app/new 1").status == 0
            }
            try await servers[2].expectKeys(["early", "new"], onlyLocally: true)
            servers[1].killAllProcesses()
            let alone = try await servers[2].restoreCluster(["--without", "n1", "--without", "n2"])
            try #require(alone.status == 0, "\(alone.output)")
            try await agent.expectKeys(["early", "new"])
            try await servers[2].succeed("etcdctl put /app/alone 1")
            // Its log is behind, so it rejoins without a command.
            try servers[0].start()
            try await servers[0].expectKeys(["alone", "early", "new"], onlyLocally: true)
        }
    }

    @Test("The certificate follows the DNS name, and doctor reports a second etcd")
    func namesAndSecondEtcd() async throws {
        let policy = ["--nodes", "3", "--disk-losses", "0"]
        try await withClusterLab(count: 2, policy: policy) { cluster in
            try await cluster.start(cluster.nodes)
            let statuses = try await cluster.settle(
                cluster.nodes, servers: 2, agents: 0, within: .seconds(120))
            // Of two machines that take a hostname in the same second, the larger ID gets a suffix.
            let larger = statuses[0].node.id > statuses[1].node.id ? 0 : 1
            let (server, other) = (cluster.nodes[larger], cluster.nodes[1 - larger])
            let address = try #require(statuses[larger].node.ipv4)
            let process = server.datastore()
            #expect(try await server.ask(["cluster", "status"]).output.contains("cluster env"))
            #expect(
                try await !server.ask(["doctor", "--verbose"]).output.contains("127.0.0.1:2379"))

            func renameOther(to name: String) async throws {
                other.daemon?.send(SIGTERM)
                try await other.daemon?.end(within: .seconds(30))
                try other.start(["--hostname", name, "--dns-zone", "farm.internal"])
            }
            try await renameOther(to: "shed")
            try await other.expectCertificate(
                at: try #require(statuses[1 - larger].node.ipv4), for: "shed.farm.internal")

            server.daemon?.send(SIGTERM)
            try await server.daemon?.end(within: .seconds(30))
            #expect(try await server.shell("true").status != 0, "a failure must stop a script")
            try server.start(["--hostname", "shed", "--dns-zone", "farm.internal"])
            let label = "shed-\(statuses[larger].node.id.prefix(6))"
            try await server.expectCertificate(at: address, for: "\(label).farm.internal")

            try await renameOther(to: "barn")
            try await server.expectCertificate(at: address, for: "shed.farm.internal")
            #expect(server.datastore() == process, "etcd needs no restart")

            _ = try server.host.start([
                "etcd", "--data-dir", "\(server.directory)/other", "--listen-client-urls",
                "http://127.0.0.1:2379", "--advertise-client-urls", "http://127.0.0.1:2379",
                "--listen-peer-urls", "http://127.0.0.1:2380",
            ])
            try await eventually("doctor reports the second etcd", within: .seconds(30)) {
                let output = try await server.ask(["doctor", "--verbose"]).output
                return output.contains("127.0.0.1:2379") && output.contains("cluster env")
            }
        }
    }
}

extension ClusterNode {
    /// Runs a shell command after `cluster env`, as the manual describes it.
    fileprivate func shell(_ command: String) async throws -> (status: Int32, output: String) {
        let env = "\(try Lab.binary()) cluster env --api unix:\(directory)/api"
        return try await host.attempt(["sh", "-c", "eval \"$(\(env))\" && \(command)"])
    }

    fileprivate func succeed(_ command: String) async throws {
        let result = try await shell(command)
        try #require(result.status == 0, "\(name): \(command): \(result.output)")
    }

    /// - Parameter onlyLocally: reads from this machine's own member.
    fileprivate func expectKeys(_ keys: [String], onlyLocally: Bool = false) async throws {
        let own = onlyLocally ? "ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%%,*} " : ""
        try await eventually("\(name) reads \(keys)", within: .seconds(120), every: .seconds(1)) {
            let result = try await shell(
                (onlyLocally ? "test -d \(files)/etcd && " : "") + own
                    + "etcdctl get --prefix --keys-only /app/")
            return result.output.split(separator: "\n").map { String($0.dropFirst(5)) } == keys
        }
    }

    func restoreCluster(_ words: [String]) async throws -> (status: Int32, output: String) {
        try await host.attempt(
            [try Lab.binary(), "cluster", "restore", "--api", "unix:\(directory)/api"] + words,
            within: .seconds(180))
    }

    fileprivate func expectCertificate(at address: String, for name: String) async throws {
        try await eventually("etcd is valid for \(name)", within: .seconds(60), every: .seconds(1))
        {
            try await host.attempt([
                "curl", "--silent", "--cacert", "\(files)/ca.crt", "--cert", "\(files)/node.crt",
                "--key", "\(files)/node.key", "--resolve", "\(name):2379:\(address)",
                "https://\(name):2379/version",
            ]).status == 0
        }
    }
}
