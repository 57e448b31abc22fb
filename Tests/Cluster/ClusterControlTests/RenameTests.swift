import ClusterModel
import MeshBase
import NetAddress
import Testing

/// A machine keeps its name in the datastore when its hostname changes.
@Suite("Hostname changes")
struct RenameTests {
    /// Reports the membership to every coordinator, with other hostnames for some machines.
    private func rename(_ mesh: inout SimulatedMesh, _ hostnames: [Int: String]) {
        let peers = mesh.nodes.indices.map { index -> ClusterPeer in
            var peer = ClusterPeer(
                id: mesh.node(index), staticKey: mesh.key(index),
                ipv4: .v4(0x0A01_0001 + UInt32(index)), ipv6: .v6(0xFD00 << 48, UInt64(index)),
                hostname: hostnames[index] ?? "n\(index)", isAlive: mesh.nodes[index].isUp)
            if let former = mesh.predecessors[index] { peer.predecessors = [mesh.node(former)] }
            return peer
        }
        for index in mesh.nodes.indices {
            mesh.apply(index) { $0.membershipChanged(peers, &$1) }
        }
    }

    @Test("A renamed server that lost its data replaces its own member")
    func renamedServerRejoins() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        let previous = mesh.hosts[2].memberID
        mesh.crash(2, withProcess: true)
        mesh.hosts[2] = SimulatedHost()
        mesh.restart(2)
        rename(&mesh, [2: "shed"])
        let rejoined = mesh.run(for: .seconds(600)) { mesh in
            mesh.isComplete(servers: 3, agents: 0)
                && !mesh.store.members.contains { $0.id == previous }
        }
        #expect(rejoined, "\(mesh.stateDescription)")
    }

    @Test(
        "A new machine with an offline server's previous or present hostname does not replace it",
        arguments: ["n2", "shed"])
    func hostnameIsReused(hostname: String) throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .auto])
        mesh.crash(3)
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        mesh.crash(2, withProcess: true)
        mesh.restart(3)
        rename(&mesh, [2: "shed", 3: hostname])
        #expect(
            mesh.run(for: .seconds(600)) { $0.view(3).role == .agent }, "\(mesh.stateDescription)")
        let admissions = mesh.history.compactMap { entry -> Admission? in
            guard case .admit(let admission) = entry.command else { return nil }
            return admission
        }
        let admission = try #require(admissions.last)
        #expect(admission.joiner.name.hasPrefix("\(hostname)-"))

        let members = mesh.store.members
        let off = try #require(members.first { $0.name == mesh.name(2) })
        let silence = [off.id: Duration.seconds(3_600)]
        #expect(
            EtcdPlan.admissionStep(admission, members: members, silence: silence) == .grantAgent)
        let nodes = members.map { member in
            DatastoreNode(
                id: member.id, name: member.name, ipv4: member.ipv4, isServer: true, isVoter: true,
                isReady: member != off)
        }
        #expect(
            MembershipPlan.admissionStep(admission, nodes: nodes, reservation: nil) == .grantAgent)
    }

    @Test(
        "A renamed server's next installation replaces it only if it is down",
        arguments: [false, true])
    func renamedServerIsReinstalled(isDown: Bool) throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .auto])
        mesh.crash(3)
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        let members = mesh.store.members
        let renamed = try #require(members.first { $0.name == mesh.name(2) })
        if isDown { mesh.crash(2, withProcess: true) }
        mesh.predecessors[3] = 2
        mesh.restart(3)
        rename(&mesh, [2: "shed", 3: "shed"])
        mesh.wait(20)
        let admissions = mesh.history.compactMap { entry -> Admission? in
            guard case .admit(let admission) = entry.command else { return nil }
            return admission
        }
        let admission = try #require(admissions.first { $0.joiner.node == mesh.node(3) })
        let step = EtcdPlan.admissionStep(
            admission, members: members, silence: [renamed.id: .seconds(3_600)])
        #expect(step == (isDown ? .remove(renamed.id) : .postpone(.anotherJoining)))
    }

    @Test("A removed server's slot goes promptly to the agent with its hostname", arguments: 3...4)
    func slotGoesToNamesake(namesake: Int) {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .auto, .auto])
        for index in 3...4 { mesh.crash(index) }
        mesh.hostnames[namesake] = "n2"
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        // The successor is found through the server's role fact, which needs time to spread.
        mesh.wait(5)
        mesh.crash(2, withProcess: true)
        for index in 3...4 { mesh.restart(index) }
        mesh.wait(120)
        #expect(mesh.view(namesake).role == .agent)
        #expect(LeavingTests().remove(&mesh, mesh.name(2), at: 1) == nil)
        #expect(
            mesh.run(for: .seconds(60)) { $0.view(namesake).role == .server },
            "\(mesh.stateDescription)")
    }

    @Test(
        "`cluster remove` finds a renamed machine by its hostname, and spares it while it is alive")
    func removalOfRenamedMachines() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .agent])
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 1) })
        mesh.crash(2, withProcess: true)
        rename(&mesh, [2: "shed", 3: "attic"])
        let leaving = LeavingTests()
        #expect(
            leaving.remove(&mesh, mesh.name(3), at: 1)?.text.hasSuffix("is still reachable") == true
        )
        #expect(leaving.remove(&mesh, "n2", at: 1) == .unknown)
        #expect(leaving.remove(&mesh, "shed", at: 1) == nil)
        #expect(
            mesh.run(for: .seconds(60)) { $0.store.members.count == 2 }, "\(mesh.stateDescription)")
    }
}
