import Bootstrap
import MeshBase
import SimulationSupport
import Testing

/// Two groups each bootstrapped a cluster, and the operator keeps one.
@Suite("Split-brain resolution")
struct SplitBrainTests {
    static let policy = BootstrapPolicy(voterLimit: 3)

    /// Six machines with a token for three, partitioned into two halves.
    private func twoBootstraps() -> Mesh {
        var mesh = Mesh()
        for group in [0..<3, 3..<6] {
            mesh.unreachable = Set(mesh.nodes)
            for number in group { mesh.add(nodeID(number), policy: Self.policy) }
            for node in group.map({ nodeID($0) }) {
                for other in group.map({ nodeID($0) }) where other != node {
                    mesh.step(node) { bootstrapping, context in
                        bootstrapping.voterSeen(other, &context)
                    }
                }
            }
            mesh.refresh()
            mesh.run(seconds: 10)
        }
        mesh.unreachable = []
        mesh.announceAll()
        return mesh
    }

    /// Delivers every certificate to every node, as the ledger does.
    private func deliverCertificates(_ mesh: inout Mesh) {
        let proofs = mesh.nodes.flatMap { mesh.members[$0]?.decided ?? [] }
        for node in mesh.nodes {
            for proof in proofs {
                mesh.step(node) { bootstrapping, context in
                    bootstrapping.certificateFound(proof.encoded, &context)
                }
            }
        }
        mesh.run(seconds: 5)
    }

    @Test("A contradiction raises one alarm per node")
    func contradictionRaisesOneAlarm() {
        var mesh = twoBootstraps()
        deliverCertificates(&mesh)
        #expect(mesh.nodes.map { mesh.members[$0]?.alarms.count } == [1, 1, 1, 1, 1, 1])
    }

    @Test("All nodes converge on the cluster that the operator keeps")
    func nodesConvergeOnKeptCluster() throws {
        var mesh = twoBootstraps()
        let owners = [0, 3].compactMap { mesh.view($0)?.owner }
        try #require(Set(owners).count == 2)
        deliverCertificates(&mesh)
        for node in mesh.nodes {
            #expect(mesh.members[node]?.bootstrapping.view.hasSplitBrain == true)
        }
        let choice = SplitBrainChoice(
            generation: 1, founder: owners[1], meshID: testMesh, policyHash: Self.policy.hash,
            sign: KeyedHashSigner(node: testRoot).sign)
        for node in mesh.nodes { mesh.deliver(.choice(choice), to: node) }
        deliverCertificates(&mesh)
        for node in mesh.nodes {
            let view = try #require(mesh.members[node]?.bootstrapping.view)
            #expect(view.phase == .ready && view.alarm == nil)
            #expect(view.ready?.owner == owners[1])
        }
    }

    @Test("A choice that is not signed with the admin key has no effect")
    func choiceRequiresAdminSignature() {
        var mesh = twoBootstraps()
        deliverCertificates(&mesh)
        let forged = SplitBrainChoice(
            generation: 1, founder: nodeID(0), meshID: testMesh, policyHash: Self.policy.hash,
            sign: KeyedHashSigner(node: nodeID(0)).sign)
        let before = mesh.fingerprint(nodeID(4))
        mesh.deliver(.choice(forged), to: nodeID(4))
        #expect(mesh.fingerprint(nodeID(4)) == before)
        #expect(throws: BootstrapCommandError.self) {
            try mesh.take(.operatorOrder(.choice(forged)), on: nodeID(4))
        }
    }
}
