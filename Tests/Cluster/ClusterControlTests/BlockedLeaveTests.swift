import ClusterModel
import MeshBase
import Testing

@Suite("Leaving while servers are down")
struct BlockedLeaveTests {
    /// The servers, followed by one agent.
    private func cluster(servers: Int) throws -> SimulatedMesh {
        var mesh = SimulatedMesh(
            roles: Array(repeating: .auto, count: servers) + [.agent], serverLimit: servers)
        mesh.forgetsStates = true
        mesh.foundByNode0()
        let isComplete = mesh.run(for: .seconds(600)) { $0.isComplete(servers: servers, agents: 1) }
        try #require(isComplete, "\(mesh.stateDescription)")
        mesh.wait(90)
        return mesh
    }

    private func leave(_ index: Int, in mesh: inout SimulatedMesh) -> Obstacle? {
        LeavingTests().leave(&mesh, index)
    }

    private func expectToRetire(_ index: Int, in mesh: inout SimulatedMesh) {
        let hasLeft = mesh.run(for: .seconds(120)) { $0.hosts[index].local == .retired }
        #expect(hasLeft, "\(mesh.stateDescription)")
    }

    /// Server 0 is leaving, and server 2 went down before the removal.
    private func stalledLeave() throws -> SimulatedMesh {
        var mesh = try cluster(servers: 3)
        try #require(leave(0, in: &mesh) == nil)
        mesh.crash(2, withProcess: true)
        mesh.wait(60)
        try #require(mesh.store.members.count == 3)
        return mesh
    }

    @Test(
        "A server leaves only if the remaining servers have a quorum",
        arguments: [
            (2, 0, true), (2, 1, false), (3, 1, false), (3, 2, false), (4, 1, true), (5, 1, true),
            (5, 2, false),
        ])
    func needsRemainingQuorum(servers: Int, down: Int, isAccepted: Bool) throws {
        var mesh = try cluster(servers: servers)
        for index in (servers - down)..<servers { mesh.crash(index, withProcess: true) }
        let (facts, view) = (mesh.facts, mesh.view(0))
        let problem = leave(0, in: &mesh)
        #expect((problem == nil) == isAccepted)
        if isAccepted { return expectToRetire(0, in: &mesh) }
        #expect(mesh.facts == facts && mesh.view(0) == view)
        #expect(
            problem?.remedy.text.contains("start or reconnect n") == true,
            "\(problem?.remedy.text ?? "")")
    }

    @Test(
        "Each remedy of a rejected leave makes the leave succeed", arguments: [nil, 0, 1] as [Int?])
    func remediesWork(removingOn server: Int?) throws {
        var mesh = try cluster(servers: 3)
        mesh.crash(2, withProcess: true)
        mesh.wait(30)
        let rejection = leave(0, in: &mesh)
        let problem = try #require(rejection)
        #expect(
            problem.text.hasPrefix("the remaining servers would have no quorum, because server n2"))
        #expect(problem.remedy.text.contains("cluster remove \(mesh.name(2))"))
        if let server {
            #expect(LeavingTests().remove(&mesh, "n2", at: server) == nil)
            mesh.run(for: .seconds(30)) { $0.view(server).members.count == 2 }
            mesh.wait(1)
        } else {
            mesh.restart(2)
            mesh.wait(10)
        }
        #expect(leave(0, in: &mesh) == nil)
        expectToRetire(0, in: &mesh)
    }

    @Test("A server that has not been seen since a restart blocks a leave")
    func unheardServerBlocks() throws {
        var mesh = try cluster(servers: 3)
        mesh.crash(2, withProcess: true)
        mesh.crash(0)
        mesh.restart(0)
        mesh.wait(30)
        #expect(leave(0, in: &mesh)?.text.contains("server n2 is down") == true)
    }

    @Test("An agent leaves only while the datastore has a quorum", arguments: [1, 2])
    func agentNeedsQuorum(down: Int) throws {
        var mesh = try cluster(servers: 3)
        for index in 1...down { mesh.crash(index, withProcess: true) }
        mesh.wait(30)
        let problem = leave(3, in: &mesh)
        if down == 1 { return expectToRetire(3, in: &mesh) }
        #expect(problem?.text.hasPrefix("the removal needs a quorum") == true)
    }

    @Test("A server cannot leave while the only other server is leaving")
    func lastServerStays() throws {
        var mesh = try cluster(servers: 2)
        mesh.lossPercent = 100
        #expect(leave(1, in: &mesh) == nil)
        mesh.wait(1)
        #expect(leave(0, in: &mesh) == .lastServer)
    }

    @Test("A stalled leave reports the server that is down, and ends when that server returns")
    func stalledLeaveIsExplained() throws {
        var mesh = try stalledLeave()
        let findings = mesh.findings(0)
        #expect(findings.map(\.code) == ["leaving", "server-down"])
        let leaving = try #require(findings.first)
        #expect(leaving.text.contains("server n2 is down"))
        #expect(leaving.remedy.text.hasPrefix("start or reconnect n2"))
        #expect(leaving.remedy.text.hasSuffix("`edgevpn-swift cluster rejoin`"))
        #expect(leave(0, in: &mesh) == nil, "the command can be repeated")
        mesh.restart(2)
        expectToRetire(0, in: &mesh)
    }

    @Test("`cluster rejoin` or a restart cancels a stalled leave", arguments: [false, true])
    func stalledLeaveIsCanceled(byRestart: Bool) throws {
        var mesh = try stalledLeave()
        if byRestart {
            mesh.crash(0)
            mesh.restart(0)
        } else {
            #expect(RejoinTests().rejoin(0, in: &mesh) == nil)
        }
        #expect(mesh.run(for: .seconds(30)) { $0.isReady(0) }, "\(mesh.stateDescription)")
        mesh.wait(5)
        mesh.restart(2)
        mesh.wait(120)
        #expect(mesh.isComplete(servers: 3, agents: 1), "\(mesh.stateDescription)")
        #expect(mesh.hosts[0].setAside.isEmpty && mesh.findings(1).isEmpty)
    }

    @Test("`cluster rejoin` undoes a leave whose removal has finished")
    func rejoinAfterRemoval() throws {
        var mesh = try cluster(servers: 3)
        #expect(leave(0, in: &mesh) == nil)
        mesh.run(for: .seconds(60)) { $0.history.last?.command == .retire(generation: 1) }
        #expect(RejoinTests().rejoin(0, in: &mesh) == nil)
        let isBack = mesh.run(for: .seconds(120)) { $0.isReady(0) && $0.store.members.count == 3 }
        #expect(isBack && mesh.violations == [], "\(mesh.stateDescription)")
    }
}
