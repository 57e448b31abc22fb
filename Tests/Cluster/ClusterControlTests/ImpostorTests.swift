import ClusterModel
import MeshBase
import Testing

/// A member whose ID starts with the same six digits as another machine's.
@Suite("Impostors with a machine's six digits") struct ImpostorTests {
    private let nonce = [UInt8](repeating: 1, count: JoinMessage.nonceCount)

    @Test(
        "An agent rejoins and leaves although an impostor has its name", arguments: [false, true],
        [false, true])
    func agentRejoinsAndLeaves(listsClients: Bool, restarts: Bool) throws {
        var mesh = try SimulatedMesh.withAgents(listsClients: listsClients)
        mesh.addImpostor(of: 4)
        mesh.wait(15)
        if restarts { mesh.restartDaemons() }
        mesh.wait(15)
        mesh.apply(4) { try? $0.rejoin(&$1) }
        mesh.wait(60)
        #expect(mesh.hosts[4].setAside == [1] && mesh.view(4).isServing, "\(mesh.stateDescription)")
        #expect(mesh.view(0).agents.map(\.node) == [3, 4].map(mesh.node))
        #expect(LeavingTests().leave(&mesh, 4) == nil)
        mesh.wait(30)
        #expect(mesh.hosts[4].local == .retired, "\(mesh.stateDescription)")
    }

    @Test("A server that joins after the impostor learns the agent's ID from the other servers")
    func laterServerAdoptsTheOwner() throws {
        var mesh = try SimulatedMesh.withAgents(listsClients: true)
        mesh.addImpostor(of: 4)
        #expect(LeavingTests().leave(&mesh, 2) == nil)
        mesh.wait(240)
        #expect(mesh.view(3).role == .server)
        #expect(mesh.view(3).agents.map(\.node) == [mesh.node(4)])
    }

    @Test(
        "An impostor at an offline server's address is not trusted as that server",
        arguments: ["n2", "other"])
    func impostorIsNotTheServer(hostname: String) throws {
        var mesh = try SimulatedMesh.withAgents()
        mesh.crash(2, withProcess: true)
        let impostor = mesh.addImpostor(of: 2, hostname: hostname, at: mesh.address(2))
        // A server and an agent have just started.
        for index in [1, 4] {
            mesh.crash(index)
            mesh.restart(index)
        }
        let cluster = ClusterIdentity(generation: 1, caHash: mesh.caHash(of: 0))
        let role = RoleFact(cluster: cluster, role: .server, isReady: true, name: mesh.name(2))
        let list = MemberListFact(
            cluster: cluster, members: mesh.store.members,
            owners: [NameOwner(name: mesh.name(2), node: impostor)])
        for index in [0, 1, 3, 4] {
            for (key, value) in [
                (ClusterFactKey.role, role.encoded), (ClusterFactKey.members, list.encoded),
            ] {
                mesh.apply(index) {
                    $0.factChanged(owner: impostor, key: key, value: value, &$1)
                }
            }
            let coordinator = mesh.nodes[index].coordinator
            // The listed node wins the address.
            #expect(coordinator.lists(mesh.node(2), at: mesh.address(2)))
            #expect(!coordinator.lists(impostor, at: mesh.address(2)))
            #expect(!coordinator.readyServers.contains(impostor))
            #expect(coordinator.view.members.map(\.node) == (0...2).map(mesh.node))
        }
        mesh.history = []
        mesh.deliver(.leave(nonce: nonce), from: impostor, to: 0)
        mesh.wait(15)
        #expect(!mesh.history.contains { if case .expel = $0.command { true } else { false } })
        #expect(LeavingTests().remove(&mesh, "n2", at: 0) == nil, "the impostor is not the machine")
    }

    @Test("A server cannot reassign another server's name")
    func serverCannotReassignAName() throws {
        var mesh = try SimulatedMesh.withAgents()
        let impostor = mesh.addImpostor(of: 2)
        let list = MemberListFact(
            cluster: ClusterIdentity(generation: 1, caHash: mesh.caHash(of: 0)),
            members: mesh.store.members,
            owners: [NameOwner(name: mesh.name(2), node: impostor)])
        for index in [1, 2] { mesh.tell(index, [0: [ClusterFactKey.members: list.encoded]]) }
        mesh.revoke([impostor])
        mesh.wait(30)
        #expect(mesh.store.members.count == 3)
    }

    @Test("Lists without owners, from servers of an earlier release, still identify the servers")
    func earlierListsStillWork() throws {
        var mesh = try SimulatedMesh.withAgents()
        for server in 0...2 {
            let bytes = try #require(mesh.facts[server]?[ClusterFactKey.members])
            let fact = try MemberListFact(decoding: bytes)
            let released = MemberListFact(cluster: fact.cluster, members: fact.members).encoded
            #expect(fact.owners.map(\.node) == (0...2).map(mesh.node))
            #expect(bytes.starts(with: released) && bytes != released)
            mesh.facts[server]?[ClusterFactKey.members] = released
        }
        mesh.crash(4)
        mesh.restart(4)
        #expect(
            (0...2).allSatisfy {
                mesh.nodes[4].coordinator.lists(mesh.node($0), at: mesh.address($0))
            })
    }

    @Test("A member list omits the owners that exceed the ledger's limit")
    func ownersAreBounded() throws {
        let mesh = SimulatedMesh(roles: [])
        let owners = (0..<200).map { NameOwner(name: mesh.name($0), node: mesh.node($0)) }
        let fact = MemberListFact(
            cluster: ClusterIdentity(generation: 1, caHash: .zero), members: [], owners: owners)
        #expect((4000...4096).contains(fact.encoded.count) && owners.starts(with: fact.owners))
        #expect(try MemberListFact(decoding: fact.encoded) == fact)
    }
}
