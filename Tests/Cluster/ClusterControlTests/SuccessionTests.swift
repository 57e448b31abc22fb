import ClusterModel
import MeshBase
import Prerequisites
import Testing

/// Agents that replace servers that left or were removed.
@Suite("Agent promotion")
struct SuccessionTests {
    private func formed(_ roles: [RolePreference], seed: Int) throws -> SimulatedMesh {
        var mesh = SimulatedMesh(roles: roles, seed: UInt64(seed))
        // Start the other nodes later, so that the first three become the servers.
        for index in 3..<roles.count { mesh.crash(index) }
        mesh.foundByNode0()
        try #require(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        for index in 3..<roles.count { mesh.restart(index) }
        let isComplete = mesh.run(for: .seconds(600)) {
            $0.isComplete(servers: 3, agents: roles.count - 3)
        }
        try #require(isComplete, "\(mesh.stateDescription)")
        return mesh
    }

    @Test(
        "An agent replaces a server that left, over a lossy network", .needsReleaseBuild,
        arguments: 1...20)
    func agentBecomesAServer(seed: Int) throws {
        var mesh = try formed([.auto, .auto, .auto, .auto, .auto, .agent], seed: seed)
        mesh.lossPercent = 20
        mesh.duplicatePercent = 20
        #expect(LeavingTests().leave(&mesh, 1) == nil)
        let isReplaced = mesh.run(for: .seconds(900)) { mesh in
            mesh.hosts[1].local == .retired && mesh.store.members.count == 3
                && mesh.store.members.allSatisfy { $0.isStarted && !$0.isLearner }
                && mesh.view(0).agents.count == 2
        }
        #expect(isReplaced, "\(mesh.stateDescription)")
        #expect(mesh.view(3).role == .server, "the one with the lowest id")
        #expect(mesh.view(4).role == .agent && mesh.view(5).role == .agent)
        // No other agent is promoted.
        mesh.run(for: .seconds(600)) { _ in false }
        #expect(mesh.hosts[4].setAside.isEmpty && mesh.hosts[5].setAside.isEmpty)
        #expect(mesh.store.members.count == 3)
        #expect(mesh.violations == [])
    }

    @Test("No agent is promoted for a server that is down or rejoins promptly")
    func briefOutagePromotesNoAgent() throws {
        var mesh = try formed([.auto, .auto, .auto, .auto, .agent], seed: 1)
        // A server that is down keeps its slot until it is removed.
        mesh.crash(2, withProcess: true)
        mesh.run(for: .seconds(900)) { _ in false }
        #expect(mesh.view(3).role == .agent && mesh.hosts[3].setAside.isEmpty)
        #expect(LeavingTests().remove(&mesh, "n2", at: 1) == nil)
        // A machine that returns promptly gets its slot back.
        mesh.hosts[2] = SimulatedHost()
        mesh.restart(2)
        #expect(mesh.run(for: .seconds(110)) { $0.isComplete(servers: 3, agents: 2) })
        mesh.run(for: .seconds(600)) { _ in false }
        #expect(mesh.view(2).role == .server && mesh.view(3).role == .agent)
        #expect(mesh.violations == [])
    }

    @Test("A missing server is reported when no agent is eligible for promotion")
    func reportsMissingServerWithoutCandidate() throws {
        var mesh = try formed([.auto, .auto, .auto, .agent], seed: 2)
        #expect(LeavingTests().leave(&mesh, 2) == nil)
        mesh.run(for: .seconds(600)) { _ in false }
        #expect(mesh.store.members.count == 2 && mesh.view(3).role == .agent)
        let findings = mesh.nodes[0].coordinator.roster(at: mesh.now).findings
        #expect(findings.map(\.text) == ["the cluster has only 2 of 3 servers"])
        #expect(findings.first?.remedy.steps.first?.action == .addMachines(1))
    }

    @Test("A join failure is visible on other nodes until it is fixed")
    func joinFailureIsVisibleToPeers() throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .agent])
        mesh.hosts[2].isBrokenAsAgent = true
        mesh.foundByNode0()
        let stuck = { (mesh: SimulatedMesh) in
            [0, 1].allSatisfy { observer in
                mesh.nodes[observer].coordinator.roster(at: mesh.now).findings.contains {
                    $0.text.hasPrefix("n2 cannot join") && $0.text.contains("failed to start")
                }
            }
        }
        let isSeen = mesh.run(for: .seconds(300), until: stuck)
        #expect(isSeen, "\(mesh.stateDescription)")
        mesh.hosts[2].isBrokenAsAgent = false
        let isHealthy = mesh.run(for: .seconds(600)) { mesh in
            mesh.view(2).role == .agent
                && (0...2).allSatisfy { observer in
                    !mesh.nodes[observer].coordinator.roster(at: mesh.now).findings
                        .contains { $0.level > .note }
                }
        }
        #expect(isHealthy, "\(mesh.stateDescription)")
    }
}
