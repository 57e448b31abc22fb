import Consensus
import MeshBase
import Simulator
import Testing

/// Machines 0 to 2 run a cluster. Machine 7 has rebuilt it in generation 9, out of their reach.
@Suite("An order and a running cluster")
struct SupersessionTests {
    private static let policy = GenesisPolicy(voterLimit: 3)
    private let order = AppointmentTests.appoint(7, generation: 9)
    private let server = nodeID(0)
    private let spare = nodeID(7)
    private let rebuilt = BootstrapID(generation: 9, founder: nodeID(7))
    private let production: BootstrapID
    private var mesh = Mesh(policy: policy) { $0.holdsOrders = true }

    init() throws {
        mesh.announceAll()
        mesh.run(seconds: 8)
        production = try #require(mesh.members[server]).founding.bootstrapID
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
    ) -> FoundingOrder {
        .supersession(
            Supersession(
                kind, number: number, successor: successor, replaced: [replaced], meshID: testMesh,
                sign: KeyedHashSigner(node: key).sign))
    }

    /// Delivers the order to a node whose cluster has this activity.
    private mutating func review(_ activity: ClusterActivity, on node: NodeID) throws {
        mesh.deliver(order, to: node)
        try mesh.take(.activity(activity), on: node)
    }

    private mutating func raiseAlarm() throws {
        try review(.running, on: server)
        let objection = try #require(mesh.members[server]?.objection)
        #expect(try Objection(decoding: objection.encoded) == objection)
        try mesh.take(.objection(objection, from: server), on: spare)
        mesh.run(seconds: 6)
    }

    @Test("A running server keeps its cluster, and both sides raise the alarm")
    mutating func objects() throws {
        try raiseAlarm()
        #expect(mesh.view(0)?.generation == 1 && mesh.view(7)?.generation == 9)
        #expect(mesh.view(0)?.hasSplitBrain == true && mesh.view(7)?.hasSplitBrain == true)
        #expect(mesh.members.values.allSatisfy { $0.fenced.isEmpty })
    }

    @Test("A stopped cluster follows the order, and an uncertain one waits for objections first")
    mutating func follows() throws {
        try review(.stopped, on: server)
        #expect(mesh.view(0)?.generation == 9)
        for (number, activity) in [(1, ClusterActivity.uncertain), (2, .runningElsewhere)] {
            try review(activity, on: nodeID(number))
            #expect(mesh.view(number)?.generation == 1)
            mesh.run(seconds: 11)
            try review(activity, on: nodeID(number))
        }
        #expect(mesh.view(1)?.generation == 9 && mesh.view(2)?.generation == 1)
    }

    @Test("An objection still applies after its server has restarted")
    mutating func objectionOutlastsRestart() throws {
        try raiseAlarm()
        let objection = mesh.members[server]?.objection
        mesh.restart(server, policy: Self.policy) { $0.holdsOrders = true }
        try mesh.take(.objection(objection, from: server), on: server)
        try review(.stopped, on: server)
        #expect(mesh.view(0)?.generation == 1)
    }

    @Test("A running cluster follows only the order for which the owner has listed it")
    mutating func listedCluster() throws {
        let other = BootstrapID(generation: 5, founder: nodeID(8))
        let insufficient = [
            supersession(.order, of: production, by: rebuilt, number: 9, key: nodeID(1)),
            supersession(.order, of: other, by: rebuilt, number: 1),
            supersession(.order, of: production, by: other, number: 2),
        ]
        for statement in insufficient {
            #expect(try FoundingOrder(decoding: statement.encoded) == statement)
            mesh.deliver(statement, to: server)
            try review(.running, on: server)
            #expect(mesh.view(0)?.generation == 1)
        }
        mesh.deliver(supersession(.order, of: production, by: rebuilt, number: 3), to: server)
        try review(.running, on: server)
        #expect(mesh.view(0)?.generation == 9 && mesh.members[server]?.objection == nil)
    }

    @Test("One choice ends the alarm on both sides", arguments: [false, true])
    mutating func choice(keepsProduction: Bool) throws {
        try raiseAlarm()
        let (kept, discarded) = keepsProduction ? (production, rebuilt) : (rebuilt, production)
        let proofs = try #require(mesh.members[keepsProduction ? server : spare]).decided
        for node in [server, spare] {
            mesh.deliver(supersession(.choice, of: discarded, by: kept), to: node)
            // The ledger still has the order, and delivers it again.
            try review(.running, on: node)
            for voter in (0..<3).map(nodeID) { try mesh.take(.voterSeen(voter), on: node) }
            for proof in proofs { try mesh.take(.certificate(proof.encoded), on: node) }
        }
        mesh.run(seconds: 10)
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
