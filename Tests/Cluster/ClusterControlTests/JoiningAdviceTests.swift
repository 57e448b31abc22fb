import ClusterModel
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

    /// The third server of three, whose start outlasts its command.
    private func meshWithSlowLearner() -> SimulatedMesh {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        mesh.crash(2)
        mesh.foundByNode0()
        mesh.wait(60)
        mesh.hosts[2].damage = .inProgress
        mesh.restart(2)
        mesh.wait(30)
        return mesh
    }

    @Test("A learner that is still copying the data keeps its place for an hour")
    func slowLearner() throws {
        var mesh = meshWithSlowLearner()
        let learner = try #require(mesh.store.members.first { $0.isLearner })
        mesh.wait(3500)
        #expect(mesh.store.members.contains(learner))
        mesh.wait(150)
        #expect(!mesh.store.members.contains(learner))
    }

    @Test("A learner loses its place once its start fails or its node stops", arguments: 0..<2)
    func abandonedLearner(variant: Int) throws {
        var mesh = meshWithSlowLearner()
        let learner = try #require(mesh.store.members.first { $0.isLearner })
        mesh.wait(600)
        try #require(mesh.store.members.contains(learner))
        if variant == 0 { mesh.hosts[2].damage = .transient } else { mesh.crash(2) }
        mesh.wait(60)
        #expect(!mesh.store.members.contains(learner))
    }

    @Test("A joiner reports servers that do not respond only after three minutes")
    func unansweredRequests() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.lossPercent = 100
        mesh.foundByNode0()
        mesh.wait(150)
        #expect(!mesh.findings(1).contains { $0.has(.joinStuck) })
        mesh.wait(60)
        #expect(mesh.findings(1).contains { $0.has(.joinStuck) })
        let onServer = mesh.findings(0).first { $0.has(.joinStuck) }
        #expect(onServer?.remedy.text.contains("edgevpn-swift ping") == true)
    }

    @Test("A joiner that has found a server no longer reports that there is none")
    func serverAppears() throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.crash(1)
        mesh.foundByNode0()
        mesh.wait(20)
        mesh.crash(0)
        mesh.restart(1)
        mesh.wait(60)
        try #require(mesh.view(1).reason.contains("no ready server"))
        mesh.lossPercent = 100
        mesh.restart(0)
        mesh.wait(30)
        #expect(!mesh.view(1).reason.contains("no ready server"))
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
