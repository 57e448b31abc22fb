import ClusterModel
import Testing

/// How a bootstrap reset affects operations in progress.
@Suite("Bootstrap reset")
struct ResetTests {
    /// Seed 991172 of the simulated sites.
    @Test("A node in join backoff bootstraps immediately after a reset")
    func resetClearsJoinBackoff() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.hosts[1].isBroken = true
        mesh.foundByNode0()
        let failed = mesh.run(for: .seconds(400)) { mesh in
            mesh.nodes[1].commands.isEmpty
                && mesh.history.count { step in
                    if case .startJoined = step.command { true } else { false }
                } == 4
        }
        // Its next join attempt is at least a minute away.
        #expect(failed)
        mesh.hosts[1].isBroken = false
        mesh.resetAndFound(by: 1)
        #expect(
            mesh.run(for: .seconds(10)) { $0.bootstraps.contains(1) }, "\(mesh.stateDescription)")
    }

    @Test("A reset interrupts a join")
    func resetInterruptsAJoin() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.foundByNode0()
        mesh.run(for: .seconds(120)) { mesh in
            if case .startJoined? = mesh.nodes[1].commands.first { true } else { false }
        }
        // The command hangs until it is stopped.
        mesh.nodes[1].life += 1
        mesh.resetAndFound(by: 1)
        #expect(
            mesh.run(for: .seconds(10)) { $0.bootstraps.contains(1) }, "\(mesh.stateDescription)")
        #expect(mesh.hosts[1].setAside == [1])
    }

    @Test("A reset completes a pending leave")
    func resetCompletesPendingLeave() throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.foundByNode0()
        mesh.run(for: .seconds(120)) { $0.isComplete(servers: 2, agents: 0) }
        // Wait until it has observed another voting server.
        mesh.run(for: .seconds(30)) { _ in false }
        #expect(LeavingTests().leave(&mesh, 1) == nil)
        mesh.crash(0)
        #expect(!mesh.run(for: .seconds(60)) { $0.hosts[1].local == .retired })
        mesh.restart(0)
        mesh.resetAndFound(by: 0)
        #expect(
            mesh.run(for: .seconds(60)) { $0.hosts[1].local == .retired },
            "\(mesh.stateDescription)")
    }
}
