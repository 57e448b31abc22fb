import ClusterFixtures
import ClusterModel
import MeshBase
import Testing

/// Servers whose data was rolled back or is damaged.
@Suite("Rejoining the cluster")
struct RejoinTests {
    private func restart(_ index: Int, with damage: StartFailure, in mesh: inout SimulatedMesh) {
        mesh.crash(index, withProcess: true)
        mesh.hosts[index].damage = damage
        mesh.restart(index)
    }

    func rejoin(_ index: Int, in mesh: inout SimulatedMesh) -> Obstacle? {
        var problem: Obstacle?
        mesh.apply(index) { coordinator, context in
            do throws(Obstacle) {
                try coordinator.rejoin(&context)
            } catch {
                problem = error
            }
        }
        return problem
    }

    @Test("A rolled-back server rejoins by itself over a bad network", arguments: 1...9)
    func rolledBackServerRejoins(seed: Int) {
        var mesh = SimulatedMesh.threeServers(seed: UInt64(seed))
        (mesh.lossPercent, mesh.duplicatePercent) = (20, 20)
        let server = seed % 3
        restart(server, with: .dataLost, in: &mesh)
        #expect(mesh.run(for: .seconds(300)) { $0.isReady(server) }, "\(mesh.stateDescription)")
        // A late copy of the request to leave must not remove the new member.
        mesh.run(for: .seconds(120)) { _ in false }
        #expect(mesh.isReady(server) && mesh.store.members.count == 3, "\(mesh.stateDescription)")
        #expect(mesh.hosts[server].setAside == [1])
        #expect(mesh.violations == [])
    }

    @Test("A rolled-back server keeps its data until the other servers have a quorum")
    func dataStaysWithoutAQuorum() {
        var mesh = SimulatedMesh.threeServers()
        mesh.crash(1, withProcess: true)
        restart(2, with: .dataLost, in: &mesh)
        #expect(!mesh.run(for: .seconds(600)) { !$0.hosts[2].setAside.isEmpty })
        #expect(rejoin(2, in: &mesh) == .othersLackQuorum)
        #expect(!mesh.findings(2).contains { $0.remedy.text.contains("cluster rejoin") })
        mesh.restart(1)
        #expect(mesh.run(for: .seconds(120)) { $0.isReady(2) }, "\(mesh.stateDescription)")
    }

    @Test("A discarded restore does not count as maintenance", arguments: [false, true])
    func discardedRestore(wasComplete: Bool) throws {
        var mesh = SimulatedMesh.threeServers()
        let restorer = mesh.node(0)
        let cluster = try #require(mesh.nodes[1].coordinator.roleFacts[restorer]).cluster
        for phase: ClusterRestoreRequest.Phase in [wasComplete ? .restored : .stop, .cancelled] {
            let request = ClusterRestoreRequest(
                cluster: cluster, number: 1, phase: phase, members: [], proof: cluster.caHash)
            mesh.apply(1) { coordinator, context in
                coordinator.factChanged(
                    owner: restorer, key: RestoreKey.order, value: request.encoded, &context)
            }
        }
        let evidence = mesh.nodes[1].coordinator.roster(presence: [:], at: mesh.now)
        #expect(evidence.maintainer == (wasComplete ? nil : restorer))
    }

    @Test("A server starts again with its data if the quorum is lost before its removal")
    func rejoinIsAbandonedWithoutAQuorum() {
        var mesh = SimulatedMesh.threeServers()
        #expect(rejoin(2, in: &mesh) == nil)
        mesh.crash(1, withProcess: true)
        #expect(
            mesh.run(for: .seconds(120)) { $0.isReady(2) && $0.isReady(0) },
            "\(mesh.stateDescription)")
        #expect(mesh.hosts[2].setAside.isEmpty)
    }

    @Test("Servers without data rejoin a restored server that still lists them as voters")
    func rejoinAfterAManualRestore() {
        var mesh = SimulatedMesh.threeServers()
        mesh.staleMembers = mesh.store.members
        let name = mesh.name(0)
        mesh.store.members.removeAll { $0.name != name }
        for index in 1...2 { restart(index, with: .dataLost, in: &mesh) }
        let hasRejoined = mesh.run(for: .seconds(300)) { mesh in
            (1...2).allSatisfy { mesh.hosts[$0].setAside == [1] && mesh.isReady($0) }
        }
        #expect(hasRejoined, "\(mesh.stateDescription)")
    }

    @Test("A server that restarts as the only one closes its Raft port until it admits another")
    func raftPortOfOnlyServer() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        for index in 1...2 { mesh.crash(index) }
        mesh.foundByNode0()
        mesh.wait(30)
        #expect(!mesh.nodes[0].coordinator.isRaftPortClosed)
        mesh.crash(0)
        mesh.restart(0)
        mesh.wait(60)
        #expect(mesh.nodes[0].coordinator.isRaftPortClosed)
        for index in 1...2 { mesh.restart(index) }
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 3, agents: 0) })
        #expect(!mesh.nodes[0].coordinator.isRaftPortClosed)
        mesh.wait(30)
        mesh.crash(0)
        mesh.restart(0)
        #expect(!mesh.run(for: .seconds(30)) { $0.nodes[0].coordinator.isRaftPortClosed })
    }

    @Test("The only server never archives its data, and advises restoring a snapshot")
    func soleServerKeepsData() {
        var mesh = SimulatedMesh(roles: [.auto], serverLimit: 1)
        mesh.foundByNode0()
        mesh.run(for: .seconds(30)) { _ in false }
        restart(0, with: .dataLost, in: &mesh)
        #expect(!mesh.run(for: .seconds(600)) { !$0.hosts[0].setAside.isEmpty })
        #expect(rejoin(0, in: &mesh) == .indispensable)
        #expect(mesh.findings(0).compactMap(\.lastResort) == [.clusterRestoreSnapshot(nil)])
    }

    @Test("A server whose etcd version cannot join stays a member")
    func wrongVersionIsRejected() {
        var mesh = SimulatedMesh.threeServers()
        mesh.hosts[2].damageReason = "etcd exited: invalid downgrade"
        restart(2, with: .transient, in: &mesh)
        mesh.run(for: .seconds(60)) { _ in false }
        #expect(rejoin(2, in: &mesh) == .wrongVersion)
        mesh.run(for: .seconds(60)) { _ in false }
        #expect(mesh.store.members.count == 3 && mesh.hosts[2].setAside.isEmpty)
    }

    @Test("A slow start or a restore is not a crash loop")
    func slowStartAdvisesNothing() {
        var mesh = SimulatedMesh.threeServers()
        restart(2, with: .inProgress, in: &mesh)
        #expect(!mesh.run(for: .seconds(600)) { $0.findings(2).contains { $0.lastResort != nil } })
    }

    @Test("A crash loop without proof of data loss advises `cluster rejoin` and waits for it")
    func crashLoopAdvisesRejoin() {
        var mesh = SimulatedMesh.threeServers()
        restart(2, with: .transient, in: &mesh)
        mesh.run(for: .seconds(60)) { _ in false }
        #expect(mesh.hosts[2].setAside.isEmpty)
        let findings = mesh.findings(2)
        #expect(findings.map(\.lastResort) == [.clusterRejoin])
        #expect(findings.allSatisfy { $0.text.contains("bad data") })
        #expect(rejoin(2, in: &mesh) == nil)
        #expect(!mesh.isReady(2))
        #expect(mesh.run(for: .seconds(120)) { $0.isReady(2) }, "\(mesh.stateDescription)")
        #expect(mesh.hosts[2].setAside == [1] && mesh.violations == [])
    }
}

@Suite("Datastore output")
struct DatastoreOutputTests {
    private static let message =
        "tocommit(11) is out of range [lastIndex(10)]. Was the raft log lost?"
    private static let panic = """
        {"level":"info","ts":"07:36:30.857Z","msg":"set message encoder"}
        {"level":"panic","ts":"07:36:30.932Z","msg":"\(message)"}
        panic: \(message)

        goroutine 139 [running]:
        example.org/raft.(*raftLog).commitTo(0xc0001f20e0, 0xb)
        \texample.org/raft/log.go:203 +0x103
        created by example.org/raft.RestartNode
        \texample.org/raft/node.go:242 +0x24a

        """

    @Test(
        "The cause of an exit is the last message before any stack trace",
        arguments: [
            (panic, "panic: \(message)"),
            ("panic: bad page [recovered]\n\tpanic: bad page\n", "panic: bad page [recovered]"),
            (
                #"{"level":"fatal","msg":"cannot open \"db\"","error":"invalid"}"#,
                #"cannot open \"db\": invalid"#
            ),
            ("", nil),
        ] as [(String, String?)])
    func exitCausePrecedesStackTrace(output: String, expected: String?) {
        #expect(DatastoreLog.exitCause(in: output) == expected)
    }

    @Test("Only raft's own panic proves a rollback")
    func rollbackLines() {
        #expect(DatastoreLog.rollbackLines(in: Self.panic).count == 2)
        #expect(DatastoreLog.rollbackLines(in: "panic: index out of range [3]\n").isEmpty)
    }
}
