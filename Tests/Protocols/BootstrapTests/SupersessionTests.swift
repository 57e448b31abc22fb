import Bootstrap
import MeshBase
import SimulationSupport
import Testing

/// Machines 0 to 2 run a cluster. Machine 7 has rebuilt it in generation 9, out of their reach.
@Suite("An order and the data of a cluster")
struct SupersessionTests {
    private static let policy = BootstrapPolicy(voterLimit: 3)
    private let order = AppointmentTests.appoint(7, generation: 9)
    private let server = nodeID(0)
    private let spare = nodeID(7)
    private let rebuilt = BootstrapID(generation: 9, founder: nodeID(7))
    private let production: BootstrapID
    private let copy = BootstrapID(generation: 1, founder: nodeID(99))
    private var mesh = Mesh(policy: policy) { $0.holdsOrders = true }

    init() throws {
        mesh.announceAll()
        mesh.run(seconds: 8)
        production = try #require(mesh.members[server]).bootstrapping.bootstrapID
        mesh.add(spare, policy: Self.policy) { $0.isVoter = false }
        mesh.unreachable = [spare]
        mesh.refresh()
        try mesh.take(.operatorOrder(order), on: spare)
        mesh.run(seconds: 3)
        try #require(mesh.view(7)?.phase == .ready)
    }

    private func supersession(
        _ kind: Supersession.Kind, of replaced: BootstrapID, by successor: BootstrapID,
        number: UInt32 = 1, key: NodeID = testRoot
    ) -> BootstrapOrder {
        .supersession(
            Supersession(
                kind, number: number, successor: successor, replaced: [replaced], meshID: testMesh,
                sign: KeyedHashSigner(node: key).sign))
    }

    /// A server of production, which the owner can also list as `copy`.
    private func data(hasQuorum: Bool = true) -> ClusterStake {
        .data(generation: 1, names: [copy], hasQuorum: hasQuorum)
    }

    /// Delivers the order to a node that has this at stake.
    private mutating func review(_ stake: ClusterStake, on node: NodeID) throws {
        mesh.deliver(order, to: node)
        try mesh.take(.stake(stake), on: node)
    }

    private mutating func raiseAlarm() throws {
        try review(data(), on: server)
        let objection = try #require(mesh.members[server]?.objection)
        try mesh.take(.objection(objection, from: server), on: spare)
        for node in [server, spare] {
            #expect(mesh.members[node]?.bootstrapping.objectingServers == [server: production])
            try mesh.take(.split(true), on: node)
        }
        mesh.run(seconds: 6)
    }

    @Test(
        "A server keeps its data with or without a quorum, for any time", arguments: [false, true])
    mutating func objects(hasQuorum: Bool) throws {
        try review(data(hasQuorum: hasQuorum), on: server)
        mesh.run(seconds: 600)
        let objection = try #require(mesh.members[server]?.objection)
        #expect(
            objection == Objection(cluster: production, orders: [rebuilt], hadQuorum: hasQuorum))
        #expect(try Objection(decoding: objection.encoded) == objection)
        #expect(try Objection(decoding: objection.encoded.dropLast()).hadQuorum, "from 0.5.0")
        #expect(mesh.view(0)?.generation == 1)
        #expect(mesh.members.values.allSatisfy { $0.fenced.isEmpty })
    }

    @Test(
        "An agent stays with any server that objects, and another node only with one that had a quorum",
        arguments: [false, true])
    mutating func follows(hadQuorum: Bool) throws {
        let objection = Objection(cluster: production, orders: [rebuilt], hadQuorum: hadQuorum)
        for (number, stake) in [(1, ClusterStake.agent), (2, .none)] {
            try review(.awaitingServers, on: nodeID(number))
            try mesh.take(.objection(objection, from: server), on: nodeID(number))
            #expect(mesh.view(number)?.generation == 1)
            try review(stake, on: nodeID(number))
        }
        #expect(mesh.view(1)?.generation == 1 && mesh.view(2)?.generation == (hadQuorum ? 1 : 9))
        try mesh.take(.objection(nil, from: server), on: nodeID(1))
        #expect(mesh.view(1)?.generation == 9)
    }

    @Test("An operator on the server can give up its data")
    mutating func operatorFollows() throws {
        try review(data(hasQuorum: false), on: server)
        try mesh.take(.operatorFollow, on: server)
        #expect(mesh.view(0)?.generation == 9 && mesh.members[server]?.objection == nil)
    }

    @Test(
        "A server follows only the order for which the owner has listed its data",
        arguments: [false, true])
    mutating func listedCluster(listsCopy: Bool) throws {
        let (other, listed) = (
            BootstrapID(generation: 5, founder: nodeID(8)), listsCopy ? copy : production
        )
        let insufficient = [
            supersession(.order, of: listed, by: rebuilt, number: 9, key: nodeID(1)),
            supersession(.order, of: other, by: rebuilt, number: 1),
            supersession(.order, of: listed, by: other, number: 2),
        ]
        for statement in insufficient {
            #expect(try BootstrapOrder(decoding: statement.encoded) == statement)
            mesh.deliver(statement, to: server)
            try review(data(), on: server)
            #expect(mesh.view(0)?.generation == 1)
        }
        mesh.deliver(supersession(.order, of: listed, by: rebuilt, number: 3), to: server)
        #expect(mesh.view(0)?.generation == 9 && mesh.members[server]?.objection == nil)
    }

    @Test("One choice ends the alarm on both sides", arguments: [false, true])
    mutating func choice(keepsProduction: Bool) throws {
        try raiseAlarm()
        #expect(mesh.view(0)?.hasSplitBrain == true && mesh.view(7)?.hasSplitBrain == true)
        let (kept, discarded) = keepsProduction ? (production, rebuilt) : (rebuilt, production)
        let proofs = try #require(mesh.members[keepsProduction ? server : spare]).decided
        for node in [server, spare] {
            mesh.deliver(supersession(.choice, of: discarded, by: kept), to: node)
            // The ledger still has the order, and delivers it again.
            try review(data(), on: node)
            #expect(mesh.members[node]?.bootstrapping.objectingServers.isEmpty == true)
            #expect(mesh.members[node]?.bootstrapping.isVoid(order) == keepsProduction)
            try mesh.take(.split(false), on: node)
            for voter in (0..<3).map(nodeID) { try mesh.take(.voterSeen(voter), on: node) }
            for proof in proofs { try mesh.take(.certificate(proof.encoded), on: node) }
        }
        mesh.run(seconds: 10)
        #expect(mesh.members[server]?.objection == nil)
        for view in [mesh.view(0), mesh.view(7)] {
            #expect(view?.phase == .ready && view?.hasSplitBrain == false)
            #expect(view?.generation == kept.generation && view?.owner == kept.founder)
        }
    }

    @Test("A node that returns to an earlier generation does not vote there, also after a restart")
    mutating func returningNodeDoesNotVote() throws {
        mesh.deliver(supersession(.choice, of: rebuilt, by: production), to: spare)
        mesh.restart(spare, policy: Self.policy)
        #expect(mesh.view(7)?.generation == 1)
        #expect(mesh.view(7)?.votingProblem?.contains("keep another cluster") == true)
    }
}
