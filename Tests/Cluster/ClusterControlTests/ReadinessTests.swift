import ClusterFixtures
import ClusterModel
import MeshBase
import Testing

/// When a node reports that the cluster is ready, and when it advises a destructive step.
@Suite("Cluster readiness")
struct ReadinessTests {
    private func advice(_ mesh: SimulatedMesh, _ index: Int) -> String {
        mesh.findings(index).map(\.remedy.text).joined(separator: "\n")
    }

    private func advisesDestruction(_ mesh: SimulatedMesh) -> Bool {
        mesh.nodes.indices.filter { mesh.nodes[$0].isUp }.contains { index in
            ["cluster restore", "cluster remove", "cluster rejoin"]
                .contains { advice(mesh, index).contains($0) }
        }
    }

    /// Server 0 was replaced by node 3. Its facts, which list it, stay in the ledger.
    private func meshWithReplacedServer() throws -> SimulatedMesh {
        var mesh = SimulatedMesh.threeServers(of: 5)
        mesh.crash(0, withProcess: true)
        try #require(LeavingTests().remove(&mesh, "n0", at: 1) == nil)
        mesh.restart(3)
        try #require(mesh.run(for: .seconds(100)) { $0.isReady(3) && $0.view(3).role == .server })
        mesh.restart(4)
        try #require(mesh.run(for: .seconds(100)) { $0.isComplete(servers: 3, agents: 1) })
        mesh.run(for: .seconds(30)) { _ in false }
        return mesh
    }

    @Test(
        "After a power cut a server is not ready, and gets no API traffic, until its API responds")
    func notReadyBeforeTheFirstResponse() {
        var mesh = SimulatedMesh.threeServers()
        mesh.crash(2, withProcess: true)
        mesh.hosts[2].isSlow = true
        mesh.restart(2)
        #expect(!mesh.run(for: .seconds(1)) { $0.isReady(2) })
        let wasReady = mesh.run(for: .seconds(100)) { mesh in
            mesh.isReady(2) || mesh.view(2).isServing
                || mesh.nodes[0].coordinator.readyServers.contains(mesh.node(2))
        }
        #expect(!wasReady, "\(mesh.stateDescription)")
        #expect(mesh.findings(2).map(\.code) == ["starting"])
        mesh.hosts[2].isSlow = false
        #expect(mesh.run(for: .seconds(10)) { $0.isReady(2) }, "\(mesh.stateDescription)")
    }

    @Test("A removed server is not ready until it has joined again")
    func removedServerIsNotReady() throws {
        var mesh = SimulatedMesh.threeServers()
        mesh.crash(2, withProcess: true)
        try #require(LeavingTests().remove(&mesh, "n2", at: 0) == nil)
        mesh.run(for: .seconds(20)) { _ in false }
        mesh.restart(2)
        #expect(mesh.run(for: .seconds(120)) { $0.isReady(2) })
        #expect(
            mesh.store.member(named: mesh.name(2))?.isLearner == false, "\(mesh.stateDescription)")
    }

    @Test("A server whose API responds without listing it is not ready")
    func unlistedServerIsNotReady() {
        var mesh = SimulatedMesh.threeServers()
        let name = mesh.name(2)
        mesh.store.members.removeAll { $0.name == name }
        mesh.run(for: .seconds(20)) { _ in false }
        #expect(mesh.findings(2).first?.code == "not-a-member", "\(mesh.stateDescription)")
        #expect(!mesh.isReady(2))
    }

    @Test("A machine joins although the founder was never seen, and its list has no current server")
    func replacedFounderDoesNotBlockJoins() throws {
        var mesh = SimulatedMesh.threeServers(of: 4)
        mesh.crash(0, withProcess: true)
        let published = try #require(mesh.facts[0]?[ClusterFactKey.members])
        let list = try MemberListFact(decoding: published)
        mesh.facts[0]?[ClusterFactKey.members] =
            MemberListFact(cluster: list.cluster, members: [list.members[0]]).encoded
        mesh.restart(3)
        #expect(mesh.nodes[3].coordinator.readyServers == [mesh.node(0)])
        let hasJoined = mesh.run(for: .seconds(120)) { $0.view(3).isServing }
        #expect(hasJoined, "\(mesh.stateDescription)")
        #expect(mesh.nodes[3].coordinator.readyServers == [mesh.node(1), mesh.node(2)])
    }

    @Test("The API address avoids a server whose ready fact is only stored")
    func storedFactsDoNotAttractTraffic() {
        var mesh = SimulatedMesh.threeServers(of: 4)
        mesh.crash(0, withProcess: true)
        mesh.restart(3)
        #expect(mesh.nodes[3].coordinator.readyServers == [mesh.node(1), mesh.node(2)])
    }

    @Test("A staggered boot advises nothing destructive and never names a replaced server")
    func bootAdvisesNothing() throws {
        var mesh = try meshWithReplacedServer()
        for index in 1...4 { mesh.crash(index, withProcess: true) }
        for index in [4, 3, 1, 2] {
            mesh.restart(index)
            let isWrong = mesh.run(for: .seconds(50)) { mesh in
                advisesDestruction(mesh) || advice(mesh, index).contains("n0")
            }
            #expect(!isWrong, "\(advice(mesh, index))\n\(mesh.stateDescription)")
        }
        #expect((1...4).allSatisfy { mesh.isReady($0) }, "\(mesh.stateDescription)")
    }

    @Test("A server that restarts alone advises a restore later, without the current servers")
    func lostServersAreAdvisedAfterTheBootLimit() throws {
        var mesh = try meshWithReplacedServer()
        for index in 1...4 { mesh.crash(index, withProcess: true) }
        mesh.restart(3)
        #expect(mesh.run(for: .seconds(200)) { advisesDestruction($0) })
        #expect(advice(mesh, 3).contains("cluster restore --without n1 --without n2`"))
    }

    @Test("A server not seen since a restart can be removed as advised")
    func unseenServerCanBeRemoved() {
        var mesh = SimulatedMesh.threeServers()
        for index in [2, 0] { mesh.crash(index, withProcess: true) }
        mesh.restart(0)
        #expect(mesh.run(for: .seconds(200)) { advice($0, 0).contains("cluster remove n2-") })
        #expect(LeavingTests().remove(&mesh, "n2", at: 0) == nil)
    }

    @Test("A restored server that works advises removing the lost servers, not another restore")
    func noSecondRestore() {
        var mesh = SimulatedMesh.threeServers()
        mesh.staleMembers = mesh.store.members
        let name = mesh.name(0)
        mesh.store.members.removeAll { $0.name != name }
        for index in 1...2 { mesh.crash(index, withProcess: true) }
        mesh.run(for: .seconds(30)) { _ in false }
        #expect(
            mesh.isReady(0)
                && mesh.findings(0).map(\.lastResort)
                    == [1, 2].map { .clusterRemove(mesh.name($0)) }
        )
    }

    @Test("Servers that shut down in order get time to reboot before a restore is advised")
    func rebootAdvisesNothing() {
        var mesh = SimulatedMesh.threeServers()
        for index in 1...2 { mesh.crash(index, withProcess: true) }
        let steps = { (mesh: SimulatedMesh) in
            mesh.nodes[0].coordinator.roster(
                presence: [mesh.node(1): .stopped, mesh.node(2): .stopped], at: mesh.now
            ).findings.compactMap(\.lastResort)
        }
        #expect(!mesh.run(for: .seconds(170)) { !steps($0).isEmpty })
        let lost = [1, 2].map { Remedy.Machine(mesh.node($0), name: "n\($0)") }
        #expect(mesh.run(for: .seconds(30)) { steps($0) == [.clusterRestore(without: lost)] })
    }
}
