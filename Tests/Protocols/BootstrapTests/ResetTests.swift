import Bootstrap
import MeshBase
import SimulationSupport
import Testing

/// Resets signed with the admin key.
@Suite("Bootstrap reset")
struct ResetTests {
    static let three = BootstrapPolicy(voterLimit: 3)

    static func reset(
        to generation: UInt32, policy: BootstrapPolicy = three, by root: NodeID = testRoot
    ) -> BootstrapOrder {
        .reset(
            BootstrapReset(
                generation: generation, meshID: testMesh, policyHash: policy.hash,
                sign: KeyedHashSigner(node: root).sign))
    }

    /// With T = 3 and f = 1, all three must agree, so a lost owner blocks the bootstrap.
    @Test("A reset replaces a founder that was lost before READY")
    func resetReplacesLostFounder() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.hostWorks = false
        mesh.announceAll()
        mesh.run(seconds: 8)
        let owner = try #require(mesh.view(0)?.owner)
        let runs = mesh.members[owner]?.runs
        #expect(runs == 1)
        // The owner is partitioned while its datastore runs, and a new machine replaces it.
        mesh.unreachable = [owner]
        mesh.hostWorks = true
        mesh.add(nodeID(7), policy: Self.three)
        for node in mesh.nodes { mesh.announceVotersOnly(to: node) }
        mesh.run(seconds: 5)
        let rest = mesh.nodes.filter { $0 != owner }
        #expect(mesh.members[rest[0]]?.bootstrapping.view.generation == 1)
        try mesh.take(.operatorOrder(Self.reset(to: 2)), on: rest[0])
        // The voters wait until every hold that they granted has expired.
        mesh.run(seconds: 590)
        #expect(rest.allSatisfy { mesh.members[$0]?.starts == 0 })
        #expect(mesh.members[rest[0]]?.bootstrapping.view.reason.contains("was reset") == true)
        mesh.run(seconds: 700)
        #expect(mesh.members[owner]?.runs == nil)
        let successor = try #require(mesh.members[rest[0]]?.bootstrapping.view.owner)
        #expect(successor != owner)
        for node in rest {
            let view = try #require(mesh.members[node]?.bootstrapping.view)
            #expect(view.phase == .ready)
            #expect(view.generation == 2)
            #expect(mesh.members[node]?.resets.count == 1)
        }
        // The old owner returns, fences its data and learns the new founder.
        mesh.unreachable = []
        mesh.refresh()
        mesh.run(seconds: 10)
        #expect(mesh.members[owner]?.fenced == [1])
        #expect(mesh.members[owner]?.bootstrapping.view.owner == successor)
    }

    @Test("A reset bootstraps a ready cluster again")
    func resetBootstrapsReadyClusterAgain() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        let first = try #require(mesh.view(0)?.owner)
        try mesh.take(.operatorOrder(Self.reset(to: 2)), on: nodeID(1))
        mesh.run(seconds: 30)
        #expect(mesh.members[first]?.fenced == [1])
        mesh.step(first) { bootstrapping, context in
            bootstrapping.datastoreFenced(&context)
        }
        mesh.run(seconds: 1_300)
        for node in mesh.nodes {
            #expect(mesh.members[node]?.bootstrapping.view.phase == .ready)
            #expect(mesh.members[node]?.bootstrapping.view.generation == 2)
            #expect(mesh.members[node]?.alarms == [])
        }
        // The new generation survives a restart.
        mesh.restart(nodeID(0), policy: Self.three)
        #expect(mesh.view(0)?.generation == 2)
        #expect(mesh.view(0)?.phase == .ready)
    }

    @Test("A reset without a valid admin signature has no effect")
    func resetRequiresAdminSignature() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        var damaged = Self.reset(to: 2).encoded
        for bytes in [[], Array(damaged.dropLast())] {
            #expect(throws: DecodingFailure.self) { try BootstrapOrder(decoding: bytes) }
        }
        damaged[10] ^= 1
        let other = BootstrapPolicy(voterLimit: 3, servers: 1)
        let forged = [
            try BootstrapOrder(decoding: damaged), Self.reset(to: 2, by: nodeID(0)),
            Self.reset(to: 2, policy: other),
        ]
        for order in forged {
            let before = mesh.fingerprint(nodeID(0))
            #expect(throws: BootstrapCommandError.self) {
                try mesh.take(.operatorOrder(order), on: nodeID(0))
            }
            mesh.deliver(order, to: nodeID(0))
            #expect(mesh.fingerprint(nodeID(0)) == before)
        }
        try mesh.take(.operatorOrder(Self.reset(to: 2)), on: nodeID(0))
        #expect(throws: BootstrapCommandError.self) {
            try mesh.take(.operatorOrder(Self.reset(to: 2)), on: nodeID(0))
        }
    }

    /// A record from the release before resets existed.
    @Test("Records in the previous layout are decoded")
    func decodesPreviousRecordLayout() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        let record = try #require(mesh.members[nodeID(0)]?.disk)
        let voters = 1 + 3 * 32
        let former = [1] + record[1..<record.count - voters - 2] + record.suffix(voters)
        let read = try BootstrapRecord(decoding: Array(former))
        #expect(read.encoded == record)
    }
}
