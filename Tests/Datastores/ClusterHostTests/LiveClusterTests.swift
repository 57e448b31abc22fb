import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// Coordinators bootstrap and join a cluster of real etcd processes:
///
///     node1 founder   127.x.y.N      node3 server   127.x.y.N+2
///     node2 server    127.x.y.N+1    node4 agent    127.x.y.N+3
@Suite("Live etcd cluster", .serialized, .needsDatastorePrograms) struct LiveClusterTests {
    /// Bootstraps on node 1 and certifies READY.
    private func found(_ mesh: LiveMesh) -> Bool {
        mesh.setBootstrap(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: bootTime() + .seconds(600)),
            owner: 0)
        guard mesh.run(until: { $0.bootstrapReady != nil }) else { return false }
        mesh.setBootstrap(
            BootstrapSummary(phase: .ready, generation: 1, caHash: mesh.bootstrapReady), owner: 0)
        return true
    }

    private func record(of index: Int, in mesh: LiveMesh) -> String {
        run(["/bin/cat", mesh.path(index, "record")]).output
    }

    private func isComplete(_ mesh: LiveMesh, servers: Int, agents: Int) -> Bool {
        mesh.members.indices.allSatisfy { index in
            let view = mesh.view(index)
            return [.ready, .joined].contains(view.phase) && view.members.count == servers
                && view.members.allSatisfy { $0.isVoter && $0.isStarted && $0.node != nil }
                && view.agents.count == agents
        }
    }

    @Test(
        "A leader yields on request, and every write succeeds while a revoked leader is cut off and removed"
    )
    func revokedLeaderBlocksNoWrite() throws {
        let mesh = LiveMesh(roles: [.auto, .auto, .auto], firstHost: 81)
        try #require(found(mesh), "\(mesh.stateDescription)")
        try #require(
            mesh.run {
                isComplete($0, servers: 3, agents: 0)
                    && $0.members[1].coordinator.readyServers.count == 3
            }, "\(mesh.stateDescription)")
        let isLeader = { (index: Int) in
            mesh.etcdctl(as: index, at: index, ["endpoint", "status"]).1.split(separator: ",")
                .dropFirst(4).first == " true"
        }
        // Before a planned stop, only the leader moves the leadership.
        let first = try #require(mesh.members.indices.first(where: isLeader))
        mesh.members[(first + 1) % 3].executor.yieldLeadership()
        #expect(isLeader(first))
        mesh.members[first].executor.yieldLeadership()
        #expect(!isLeader(first))

        let leader = try #require(mesh.members.indices.first(where: isLeader))
        let others = mesh.members.indices.filter { $0 != leader }
        let revoked = testNode(UInt64(leader + 1))
        #expect(
            mesh.run { mesh in
                mesh.apply(others[0]) {
                    $0.moveLeader(from: [revoked], &$1)
                }
                return mesh.members[others[0]].coordinator.isLeaderMoved
            })
        #expect(isLeader(others[0]))

        let frozen = try #require(etcdProcess(in: mesh.members[leader].directory))
        kill(frozen, SIGSTOP)
        defer { kill(frozen, SIGKILL) }
        mesh.setCut(leader, true)
        for index in others {
            mesh.apply(index) { $0.revocationsChanged([revoked], &$1) }
        }
        var failures: [String] = []
        let isRemoved = mesh.run { mesh in
            let (status, output) = mesh.etcdctl(
                as: others[1], at: others[1], ["put", "key", "value"])
            if status != 0 { failures.append(output) }
            return others.allSatisfy { mesh.view($0).members.count == 2 }
        }
        #expect(isRemoved, "\(mesh.stateDescription)")
        #expect(failures == [])
    }

    @Test("Three servers and an agent form one cluster that survives a frozen leader")
    func threeServersAndAnAgentFormOneCluster() throws {
        let mesh = LiveMesh(roles: [.auto, .auto, .auto, .auto], firstHost: 21)
        #expect(found(mesh), "\(mesh.stateDescription)")
        #expect(mesh.leftBeforeReady == [])
        #expect(mesh.run { isComplete($0, servers: 3, agents: 1) }, "\(mesh.stateDescription)")
        let agent = try #require(mesh.members.indices.first { mesh.view($0).role == .agent })

        // Only servers hold the CA key, and node keys are readable only by their owner.
        for index in mesh.members.indices {
            let holdsKey = access(mesh.path(index, "ca.key"), F_OK) == 0
            #expect(holdsKey == (index != agent))
            #expect(mode(of: mesh.path(index, "node.key")) == 0o600)
            let chain = run([
                "/usr/bin/openssl", "verify", "-x509_strict", "-CAfile",
                mesh.path(index, "ca.crt"), mesh.path(index, "node.crt"),
            ])
            #expect(chain.status == 0, "\(chain.output)")
        }
        // Any of the joiners may have become the agent.
        let joiner = agent == 1 ? 2 : 1
        let names = run([
            "/usr/bin/openssl", "x509", "-in", mesh.path(joiner, "node.crt"), "-noout", "-text",
        ]).output
        #expect(names.contains("IP Address:\(mesh.members[joiner].address)"))
        #expect(names.contains("IP Address:FD00:0:0:0:0:0:0:\(joiner + 1)"))
        #expect(names.contains("DNS:node\(joiner + 1).mesh.internal"))
        #expect(names.contains("Not Before: Jan  1 00:00:00 1970 GMT"))
        #expect(names.contains("Not After : Dec 31 23:59:59 9999 GMT"))
        #expect(names.contains("TLS Web Server Authentication, TLS Web Client Authentication"))

        // Every server accepts the agent's certificate. A client without a certificate is rejected.
        for server in mesh.members.indices where server != agent {
            #expect(mesh.etcdctl(as: agent, at: server, ["put", "k\(server)", "v"]).0 == 0)
        }
        let anonymous = run([
            "/usr/bin/env", "ETCDCTL_API=3", "/usr/bin/etcdctl", "--command-timeout=3s",
            "--endpoints=https://\(mesh.members[0].address):2379",
            "--cacert=" + mesh.path(0, "ca.crt"), "get", "k0",
        ])
        #expect(anonymous.status != 0)

        // The leader's machine freezes; the others stay writable.
        let leader = try #require(
            mesh.members.indices.first { index in
                index != agent
                    && mesh.etcdctl(as: index, at: index, ["endpoint", "status"]).1
                        .split(separator: ",").dropFirst(4).first == " true"
            })
        let frozen = try #require(etcdProcess(in: mesh.members[leader].directory))
        let other = try #require(
            mesh.members.indices.first { $0 != agent && $0 != leader })
        kill(frozen, SIGSTOP)
        defer { kill(frozen, SIGKILL) }
        mesh.setCut(leader, true)
        #expect(
            mesh.run { mesh in
                let put = ["--command-timeout=2s", "put", "after", "loss"]
                return mesh.etcdctl(as: other, at: other, put).0 == 0
            }, "\(mesh.stateDescription)")
    }

    @Test("A founder that lost its data never bootstraps again")
    func wipedFounderNeverBootstrapsAgain() throws {
        let mesh = LiveMesh(roles: [.auto], serverLimit: 1, firstHost: 51)
        #expect(found(mesh), "\(mesh.stateDescription)")
        #expect(mesh.run { isComplete($0, servers: 1, agents: 0) }, "\(mesh.stateDescription)")
        mesh.members[0].executor.execute(.stop(reason: "the disk breaks"))
        #expect(mesh.run { etcdProcess(in: $0.members[0].directory) == nil })
        run(["/bin/rm", "-rf", mesh.path(0, "etcd")])
        mesh.crash(0)
        #expect(
            mesh.run { $0.view(0).reason.contains("data is missing on this machine") },
            "\(mesh.stateDescription)")
        #expect(!mesh.view(0).isServing)
        #expect(record(of: 0, in: mesh).contains("phase=server"), "its disk may be mounted late")
        #expect(etcdProcess(in: mesh.members[0].directory) == nil)
    }

    @Test("A killed datastore process is restarted with its data")
    func killedDatastoreRestarts() throws {
        let mesh = LiveMesh(roles: [.auto], serverLimit: 1, firstHost: 31)
        #expect(found(mesh), "\(mesh.stateDescription)")
        #expect(mesh.run { isComplete($0, servers: 1, agents: 0) }, "\(mesh.stateDescription)")
        #expect(mesh.etcdctl(as: 0, at: 0, ["put", "kept", "yes"]).0 == 0)
        let first = try #require(etcdProcess(in: mesh.members[0].directory))
        kill(first, SIGKILL)
        #expect(
            mesh.run { mesh in
                let process = etcdProcess(in: mesh.members[0].directory)
                return process != nil && process != first
                    && isComplete(mesh, servers: 1, agents: 0)
            }, "\(mesh.stateDescription)")
        // The process is back before the datastore responds.
        #expect(
            mesh.run { $0.etcdctl(as: 0, at: 0, ["get", "kept"]).1.contains("yes") },
            "\(mesh.stateDescription)")
    }

    @Test("A member that lost its data rejoins the cluster")
    func wipedMemberRejoins() throws {
        let mesh = LiveMesh(roles: [.auto, .auto, .auto], firstHost: 41)
        #expect(found(mesh), "\(mesh.stateDescription)")
        #expect(mesh.run { isComplete($0, servers: 3, agents: 0) }, "\(mesh.stateDescription)")
        let lost = try #require(
            mesh.view(0).members.first { $0.node == testNode(3) })
        mesh.members[2].executor.execute(.stop(reason: "the disk breaks"))
        mesh.members[2].executor.execute(.setAside(generation: 1, .order("a test")))
        #expect(mesh.run { _ in access(mesh.path(2, "record"), F_OK) != 0 })
        mesh.crash(2)
        #expect(mesh.run { isComplete($0, servers: 3, agents: 0) }, "\(mesh.stateDescription)")
        #expect(mesh.view(0).members.contains { $0.name == lost.name })
        #expect(mesh.etcdctl(as: 2, at: 2, ["put", "again", "here"]).0 == 0)
        let kept = run(["/bin/ls", "-d", mesh.members[2].directory + ".fenced-g1"])
        #expect(kept.status == 0, "the old data must be renamed, not deleted")
    }

    /// The founder hangs while the second machine joins, and an operator resets the bootstrap.
    @Test("A reset aborts a join that hangs")
    func resetAbortsHungJoin() throws {
        let mesh = LiveMesh(roles: [.auto, .auto], firstHost: 91)
        #expect(found(mesh), "\(mesh.stateDescription)")
        let former = try #require(mesh.bootstrapReady)
        #expect(
            mesh.run { mesh in
                record(of: 1, in: mesh).contains("phase=joining")
            }, "\(mesh.stateDescription)")
        kill(try #require(etcdProcess(in: mesh.members[0].directory)), SIGSTOP)
        mesh.setBootstrap(
            BootstrapSummary(
                phase: .starting, generation: 2, startDeadline: mesh.now.boot + .seconds(60)),
            owner: 1)
        // Without the reset, the join would be retried for two minutes.
        #expect(mesh.run(within: 60) { $0.bootstrapReady != former }, "\(mesh.stateDescription)")
        #expect(record(of: 1, in: mesh).contains("generation=2"))
        // The data is renamed, not deleted. Stopping the hung process takes a while.
        #expect(
            mesh.run { mesh in
                mesh.members.allSatisfy { access($0.directory + ".fenced-g1", F_OK) == 0 }
            }, "\(mesh.stateDescription)")
    }
}
