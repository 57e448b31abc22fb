import Bootstrap
import MeshBase
import Testing

@Suite("Bootstrap policies from cloud-configs")
struct LocalPolicyTests {
    private let single = BootstrapPolicy(voterLimit: 2)
    private let highlyAvailable = BootstrapPolicy(voterLimit: 3)

    private func add(
        _ numbers: Range<Int>, _ policy: BootstrapPolicy, areMasters: Bool = true,
        to mesh: inout Mesh
    ) {
        for node in numbers.map(nodeID) {
            mesh.add(node, policy: policy, restored: mesh.members[node]?.disk) {
                $0.isVoter = false
                ($0.hasLocalPolicy, $0.mayWitness) = (true, !areMasters)
                ($0.mayFound, $0.mayBecomeVoter, $0.mustServe) = (
                    areMasters, areMasters, areMasters
                )
            }
        }
        mesh.refresh()
    }

    /// Delivers a node's `ready` certificate, as the ledger does.
    private func publish(from source: Int, to number: Int, in mesh: inout Mesh) throws {
        let certificate = try #require(mesh.view(source)?.readyCertificate)
        mesh.step(nodeID(number)) {
            $0.certificateFound(certificate.encoded, &$1)
        }
    }

    @Test("One master bootstraps with as many workers as its quorum needs", arguments: [2, 5])
    func workersVote(minimumNodes: Int) {
        let policy = BootstrapPolicy(voterLimit: minimumNodes, servers: 1)
        var mesh = Mesh()
        add(0..<1, policy, to: &mesh)
        add(1..<9, single, areMasters: false, to: &mesh)
        mesh.run(seconds: 40)
        #expect(mesh.view(0)?.phase == .ready && mesh.view(0)?.owner == nodeID(0))
        #expect(mesh.voters.count == policy.quorum)
    }

    @Test(
        "Workers give a quorum only to all three masters, because one may lose its disk",
        arguments: 0...3)
    func tooFewMastersWait(masters: Int) {
        var mesh = Mesh()
        add(0..<masters, BootstrapPolicy(voterLimit: 5), to: &mesh)
        add(3..<8, highlyAvailable, areMasters: false, to: &mesh)
        mesh.run(seconds: 60)
        #expect(mesh.voters.count == (masters == 3 ? 4 : 0))
    }

    @Test("Newcomers adopt the certified cluster's policy, and keep it after a restart")
    func newcomersAdopt() throws {
        var mesh = Mesh()
        add(0..<3, highlyAvailable, to: &mesh)
        mesh.run(seconds: 20)
        add(3..<5, single, to: &mesh)
        // The voters' certificates have not arrived yet.
        try publish(from: 0, to: 3, in: &mesh)
        #expect(mesh.view(3)?.phase == .waiting)
        mesh.run(seconds: 30)
        add(3..<4, single, to: &mesh)
        #expect(mesh.view(3)?.phase == .ready && mesh.view(3)?.owner == mesh.view(0)?.owner)
        #expect(mesh.members[nodeID(3)]?.bootstrapping.policy == highlyAvailable)
        #expect((0..<4).allSatisfy { mesh.view($0)?.alarm == nil })
        #expect(mesh.voters.count == 3)
    }

    @Test(
        "Masters with different policies do not vote until the difference ends",
        arguments: [false, true])
    func alarmEndsWithItsCause(isCorrected: Bool) {
        var mesh = Mesh()
        add(0..<3, highlyAvailable, to: &mesh)
        add(3..<5, single, to: &mesh)
        mesh.run(seconds: 90)
        #expect(mesh.voters.isEmpty && mesh.view(0)?.phase == .alarm)
        if isCorrected {
            add(3..<5, highlyAvailable, to: &mesh)
        } else {
            mesh.unreachable = [nodeID(3), nodeID(4)]
        }
        mesh.refresh()
        mesh.run(seconds: 90)
        #expect(mesh.view(0)?.phase == .ready && mesh.view(0)?.alarm == nil)
    }

    @Test("Two clusters with different policies report a split brain when they meet")
    func splitBrain() throws {
        var mesh = Mesh()
        add(0..<3, highlyAvailable, to: &mesh)
        mesh.run(seconds: 20)
        mesh.unreachable = Set((0..<3).map(nodeID))
        add(3..<5, single, to: &mesh)
        mesh.run(seconds: 20)
        mesh.announceAll()
        try publish(from: 0, to: 3, in: &mesh)
        #expect(mesh.view(3)?.hasSplitBrain == true)
        #expect(mesh.view(3)?.owner != mesh.view(0)?.owner)
    }
}
