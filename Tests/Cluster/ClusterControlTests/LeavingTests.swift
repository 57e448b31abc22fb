import ClusterControl
import ClusterModel
import MeshBase
import NetAddress
import Testing

/// Leaving, removal and foreign datastores.
@Suite("Leaving the cluster")
struct LeavingTests {
    func leave(_ mesh: inout SimulatedMesh, _ index: Int) -> Obstacle? {
        var problem: Obstacle?
        mesh.apply(index) { coordinator, context in
            do throws(Obstacle) {
                try coordinator.leave(&context)
            } catch {
                problem = error
            }
        }
        return problem
    }

    @Test(
        "A server leaves over a lossy network and does not rejoin after a restart",
        arguments: 1...30)
    func serverLeavesOverLossyNetwork(seed: Int) {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .agent], seed: UInt64(seed))
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 1) })
        mesh.lossPercent = 40
        mesh.duplicatePercent = 20
        let leaver = mesh.nodes.indices.first { $0 != 0 && mesh.view($0).role == .server } ?? 1
        #expect(leave(&mesh, leaver) == nil)
        let left = mesh.run(for: .seconds(600)) { mesh in
            mesh.hosts[leaver].local == .retired && mesh.store.members.count == 2
        }
        #expect(left, "\(mesh.stateDescription)")
        mesh.crash(leaver, withProcess: true)
        mesh.restart(leaver)
        mesh.run(for: .seconds(300)) { _ in false }
        #expect(mesh.view(leaver).phase == .none)
        #expect(mesh.view(leaver).reason.contains("has left"))
        #expect(mesh.store.members.count == 2)
        #expect(mesh.violations == [])
    }

    @Test("The last server and a non-member cannot leave")
    func lastServerAndNonMemberCannotLeave() {
        var mesh = SimulatedMesh(roles: [.auto, .agent, .none])
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 1, agents: 1) })
        #expect(leave(&mesh, 0) == .lastServer)
        #expect(leave(&mesh, 2) == .notInside)
        #expect(leave(&mesh, 1) == nil)
        #expect(mesh.run(for: .seconds(120)) { $0.store.agents.isEmpty })
        #expect(mesh.isComplete(servers: 1, agents: 0) == false, "the agent is out")
        #expect(mesh.view(0).phase == .ready)
    }

    func remove(
        _ mesh: inout SimulatedMesh, _ name: String, at server: Int
    ) -> ClusterRemoveError? {
        var problem: ClusterRemoveError? = .blocked(.notServing)
        mesh.apply(server) { coordinator, context in
            do throws(ClusterRemoveError) {
                _ = try coordinator.remove(machine: name, &context)
                problem = nil
            } catch {
                problem = error
            }
        }
        return problem
    }

    /// A waiting machine with another name gets the dead server's slot.
    @Test("`cluster remove` frees the slot of a dead server", arguments: 1...20)
    func removeFreesDeadServerSlot(seed: Int) {
        var mesh = SimulatedMesh(
            roles: [.auto, .auto, .auto, .server, .agent], seed: UInt64(seed))
        mesh.crash(3)
        mesh.foundByNode0()
        #expect(
            mesh.run(for: .seconds(600)) {
                $0.isComplete(servers: 3, agents: 1) && $0.nodes[1].coordinator.isReadyServer
            })
        #expect(
            remove(&mesh, "n2", at: 1)
                == .blocked(.stillReachable(Remedy.Machine(mesh.node(2), name: "n2"), first: .stop))
        )
        #expect(remove(&mesh, "n1", at: 1) == .itself)
        #expect(remove(&mesh, "n3", at: 1) == .unknown)
        #expect(remove(&mesh, "", at: 1) == .unknown)
        #expect(remove(&mesh, "n0", at: 4) == .blocked(.notServing))

        for index in [2, 4] { mesh.crash(index, withProcess: true) }
        mesh.restart(3)
        let waits = mesh.run(for: .seconds(120)) { _ in false }
        #expect(!waits && mesh.store.members.count == 3 && mesh.view(3).role == nil)
        #expect(remove(&mesh, mesh.name(2), at: 1) == nil)
        #expect(remove(&mesh, "n4", at: 1) == nil)
        let replaced = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) }
        #expect(replaced, "\(mesh.stateDescription)")
        #expect(mesh.view(3).role == .server)
        #expect(remove(&mesh, "n2", at: 1) == .unknown)

        // The dead server returns, finds its slot taken and joins as an agent.
        mesh.restart(2)
        let back = mesh.run(for: .seconds(900)) { $0.isComplete(servers: 3, agents: 1) }
        #expect(back, "\(mesh.stateDescription)")
        #expect(mesh.view(2).role == .agent)
        #expect(mesh.violations == [])
    }

    @Test("A foreign datastore raises an alarm on every node until it is removed")
    func foreignDatastoreAlarmsUntilRemoved() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        let foreign = Bytes32(word0: 0xBAD, word1: 0, word2: 0, word3: 0)
        mesh.hosts[1].local = .foreign(caHash: foreign)
        mesh.foundByNode0()
        let told = mesh.run(for: .seconds(120)) { mesh in
            mesh.view(0).reason.contains("this mesh did not bootstrap")
                && mesh.view(0).members.count == 1
        }
        #expect(told, "\(mesh.stateDescription)")
        #expect(mesh.view(1).phase == .alarm)
        #expect(mesh.alarms.count >= 2)

        mesh.hosts[1].local = .none
        mesh.crash(1)
        mesh.restart(1)
        let joined = mesh.run(for: .seconds(300)) { $0.isComplete(servers: 2, agents: 0) }
        #expect(joined, "\(mesh.stateDescription)")
        #expect(!mesh.view(0).reason.contains("did not bootstrap"), "\(mesh.view(0).reason)")
    }
}
