import ClusterModel
import MeshBase
import Testing

@Suite("Revoked machines in the datastore") struct RevocationTests {
    @Test("A revoked server is removed, stays out, and is replaced by an agent", arguments: [0, 2])
    func revokedServerIsReplaced(victim: Int) throws {
        var mesh = try SimulatedMesh.withAgents()
        mesh.stopProcess(on: victim)
        mesh.revoke([mesh.node(victim)])
        mesh.wait(5)
        #expect(mesh.store.member(named: mesh.name(victim)) == nil)
        // The machine returns with its data, finds itself removed, and requests to join without it.
        mesh.crash(victim, withProcess: true)
        mesh.restart(victim)
        mesh.wait(300)
        #expect(mesh.hosts[victim].setAside == [1] && mesh.hosts[victim].local == .none)
        #expect(
            mesh.store.members.map(\.name).sorted()
                == (0...3).filter { $0 != victim }.map(mesh.name))
        #expect(mesh.violations == [])
    }

    @Test(
        "A revoked machine is removed after a restart, and a pending one is not",
        arguments: [false, true], [(revoked: 2, pending: 4), (revoked: 4, pending: 2)])
    func onlyRevokedMachinesAreRemoved(listsClients: Bool, machines: (revoked: Int, pending: Int))
        throws
    {
        var mesh = try SimulatedMesh.withAgents(listsClients: listsClients)
        mesh.nonMembers = [2, 4]
        for index in [2, 4] { mesh.crash(index, withProcess: true) }
        mesh.wait(15)
        mesh.restartDaemons()
        mesh.wait(60)
        #expect(mesh.listedNames.count == 5)
        mesh.revoke([mesh.node(machines.revoked)])
        mesh.wait(30)
        #expect(mesh.listedNames == [0, 1, 3, machines.pending].sorted().map(mesh.name))
    }

    @Test(
        "Revoking an impostor does not remove the pending machine that it matches",
        arguments: [2, 4])
    func revokingAnImpostorRemovesNothing(victim: Int) throws {
        var mesh = try SimulatedMesh.withAgents(listsClients: true)
        mesh.nonMembers = [victim]
        mesh.crash(victim, withProcess: true)
        let impostor = mesh.addImpostor(of: victim, at: mesh.address(victim))
        mesh.wait(15)
        mesh.restartDaemons()
        mesh.wait(15)
        mesh.revoke([impostor])
        mesh.wait(30)
        #expect(mesh.listedNames.count == 5)
    }

    @Test(
        "The removal waits for a quorum, and is dropped if the revocation becomes void",
        arguments: [false, true])
    func removalWaitsForAQuorum(isVoided: Bool) throws {
        var mesh = try SimulatedMesh.withAgents()
        for index in [1, 2] { mesh.crash(index, withProcess: true) }
        mesh.history = []
        mesh.revoke([mesh.node(2)])
        mesh.wait(60)
        #expect(mesh.history.count { if case .expel = $0.command { true } else { false } } <= 3)
        if isVoided { mesh.revoke([]) }
        mesh.restart(1)
        mesh.wait(60)
        #expect(mesh.store.members.count == (isVoided ? 3 : 2))
    }

    @Test("A grant that is issued while its joiner is revoked is not sent")
    func grantIsNotSentToARevokedJoiner() throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.foundByNode0()
        let isAdmitting = mesh.run(for: .seconds(60)) { mesh in
            mesh.history.contains { if case .admit = $0.command { true } else { false } }
        }
        try #require(isAdmitting)
        mesh.revoke([mesh.node(1)])
        mesh.wait(200)
        #expect(mesh.grants.count == 1 && mesh.hosts[1].openedGrants == 0)
        #expect(mesh.store.members.count == 1)
    }

    @Test(
        "A server, an agent or a machine without a datastore can request the handover",
        arguments: [1, 3, 4])
    func anyMemberRequestsTheHandover(requester: Int) throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .agent, .none])
        mesh.foundByNode0()
        let isFormed = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 1) }
        try #require(isFormed)
        mesh.wait(15)
        var isMoved = false
        for _ in 0..<100 where !isMoved {
            mesh.apply(requester) { [nodes = [mesh.node(0)]] in
                $0.moveLeader(from: nodes, &$1)
            }
            isMoved = mesh.nodes[requester].coordinator.isLeaderMoved
            mesh.run(for: .milliseconds(100)) { _ in false }
        }
        let moves = mesh.history.compactMap {
            if case .moveLeader(let move) = $0.command { move } else { nil }
        }
        #expect(isMoved)
        #expect(moves.first?.from == [mesh.address(0)] && moves.first?.to == mesh.hosts[1].memberID)
    }

    @Test("A flood of handover requests moves the leader only a few times")
    func handoversAreRateLimited() throws {
        var mesh = try SimulatedMesh.withAgents()
        for number in UInt8(0)..<60 {
            let request = JoinMessage.handOver(
                nonce: Array(repeating: number, count: 16), from: [mesh.node(1)])
            mesh.deliver(request, from: mesh.node(4), to: 0)
            mesh.wait(1)
        }
        let moves = mesh.history.count { if case .moveLeader = $0.command { true } else { false } }
        #expect((1...8).contains(moves))
    }
}
