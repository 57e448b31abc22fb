import ClusterPlan
import MeshBase
import Testing

@Suite("Findings while machines join") struct JoiningAdviceTests {
    @Test("The founder advises nothing while a server joins, however slowly it starts")
    func slowJoin() throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.crash(1)
        mesh.foundByNode0()
        mesh.wait(20)
        #expect(mesh.findings(0).map(\.remedy.text) == ["add 2 machines to the cluster"])
        mesh.hosts[1].damage = .inProgress
        mesh.restart(1)
        mesh.wait(2)
        for _ in 0..<50 {
            mesh.wait(1)
            // Kubernetes does not list a server until it has started.
            mesh.store.members.removeAll { !$0.isStarted }
            #expect(mesh.findings(0).allSatisfy { $0.remedy.text.hasPrefix("no action is needed") })
            #expect(mesh.findings(1).allSatisfy { $0.level == .note || $0.has(.datastoreStarting) })
        }
    }

    @Test("Machines join a server whose admissions take longer than their response timeout")
    func slowAdmissions() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .agent])
        mesh.admissionDelay = .seconds(12)
        mesh.foundByNode0()
        let isFormed = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 1) }
        #expect(isFormed, "\(mesh.stateDescription)")
    }

    @Test("A joiner does not fall back to the member lists of removed servers")
    func listsOfRemovedServers() throws {
        var mesh = SimulatedMesh.threeServers(of: 4)
        for index in [1, 2] { mesh.crash(index, withProcess: true) }
        // The outcome of a restore.
        mesh.store.members.removeAll { $0.id != 1 }
        mesh.wait(30)
        mesh.hosts[3].isSlow = true
        mesh.restart(3)
        mesh.wait(30)
        try #require(mesh.view(3).phase == .joined)
        mesh.hosts[0].isSlow = true
        mesh.wait(30)
        #expect(mesh.view(3).members.map(\.name) == [0, 3].map(mesh.name))
    }
}
