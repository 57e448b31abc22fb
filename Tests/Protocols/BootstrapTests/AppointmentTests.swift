import Bootstrap
import Leases
import MeshBase
import SimulationSupport
import Testing

@Suite("Appointments by the owner key")
struct AppointmentTests {
    private static let three = BootstrapPolicy(voterLimit: 3)

    static func appoint(
        _ number: Int, _ duty: Appointment.Duty = .rebuild, generation: UInt32 = 2,
        by key: NodeID = testRoot
    ) -> BootstrapOrder {
        .appointment(
            Appointment(
                duty, nodeID(number).bytes, generation: generation, meshID: testMesh,
                sign: KeyedHashSigner(node: key).sign))
    }

    /// A ready cluster of three voters, and machine 7, which is not a voter.
    private static func readyMesh() -> Mesh {
        var mesh = Mesh(policy: three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        mesh.add(nodeID(7), policy: three) { $0.isVoter = false }
        mesh.unreachable = Set((0..<3).map(nodeID))
        mesh.refresh()
        return mesh
    }

    @Test("An appointed node bootstraps alone and at once, and the old founder is fenced")
    func foundsAlone() throws {
        var mesh = Self.readyMesh()
        let old = try #require(mesh.view(0)?.owner)
        try mesh.take(.operatorOrder(Self.appoint(7)), on: nodeID(7))
        mesh.run(seconds: 3)
        #expect(mesh.view(7)?.phase == .ready && mesh.view(7)?.generation == 2)

        let certificate = try #require(mesh.view(7)?.readyCertificate).encoded
        for hasAppointment in [false, true] {
            mesh.step(old) { bootstrapping, context in
                if hasAppointment {
                    bootstrapping.orderFound(Self.appoint(7), &context)
                }
                bootstrapping.certificateFound(certificate, &context)
            }
            #expect(
                mesh.members[old]?.bootstrapping.view.owner == (hasAppointment ? nodeID(7) : old))
        }
        #expect(mesh.members[old]?.fenced == [1])
    }

    @Test("The token's voters elect no founder in an appointed generation")
    func votersStandBack() {
        var mesh = Mesh(policy: Self.three)
        for number in 0..<3 { mesh.deliver(Self.appoint(7), to: nodeID(number)) }
        mesh.announceAll()
        mesh.run(seconds: 1_500)
        #expect(
            mesh.members.values.allSatisfy { $0.starts == 0 && $0.bootstrapping.view.owner == nil })
    }

    @Test("An appointment with another key or for a past generation changes nothing")
    func rejectsInvalid() {
        var mesh = Self.readyMesh()
        let before = mesh.members[nodeID(0)]?.disk
        for order in [Self.appoint(7, by: nodeID(1)), Self.appoint(7, generation: 1)] {
            #expect(throws: BootstrapCommandError.self) {
                try mesh.take(.operatorOrder(order), on: nodeID(0))
            }
        }
        mesh.deliver(Self.appoint(7, by: nodeID(1)), to: nodeID(0))
        #expect(mesh.members[nodeID(0)]?.disk == before)
    }

    @Test(
        "Two orders for one generation raise the alarm, and a later one ends it",
        arguments: [false, true])
    func rivalOrders(isReset: Bool) {
        var mesh = Self.readyMesh()
        mesh.deliver(Self.appoint(7), to: nodeID(0))
        mesh.deliver(Self.appoint(7), to: nodeID(0))
        #expect(mesh.view(0)?.hasSplitBrain == false)
        mesh.deliver(isReset ? ResetTests.reset(to: 2) : Self.appoint(1), to: nodeID(0))
        #expect(mesh.view(0)?.hasSplitBrain == true)
        mesh.deliver(Self.appoint(7, generation: 3), to: nodeID(0))
        #expect(mesh.view(0)?.hasSplitBrain == false)
    }

    @Test(
        "The appointment survives a restart, and an earlier release reads the record only after READY"
    )
    func record() throws {
        var mesh = Self.readyMesh()
        mesh.hostWorks = false
        try mesh.take(.operatorOrder(Self.appoint(7)), on: nodeID(7))
        #expect(mesh.members[nodeID(7)]?.disk?.first == 3)
        mesh.hostWorks = true
        mesh.restart(nodeID(7), policy: Self.three) { $0.isVoter = false }
        mesh.run(seconds: 3)
        #expect(mesh.view(7)?.phase == .ready)
        #expect(mesh.members[nodeID(7)]?.disk?.first == 2)
    }

    @Test("An appointed lease voter ends the holder's session, waits, and grants a higher number")
    func leaseVoter() {
        var leases = LeaseManager(
            configuration: LeaseConfiguration(meshID: testMesh, node: nodeID(0), mayVote: true),
            record: nil, voters: nil, at: .zero, signer: KeyedHashSigner(node: nodeID(0)))
        var (random, now) = (SeededGenerator(seed: 1), BootInstant.zero + .seconds(60))
        var actions: [LeaseAction] = []
        func poll(_ session: UInt64, seconds: Int) -> LeaseStatus {
            for _ in 0..<seconds {
                _ = withCoreContext(at: now, random: &random, into: &actions) {
                    leases.campaign("job", session: session, &$0)
                }
                now = now + .seconds(1)
            }
            return withCoreContext(at: now, random: &random, into: &actions) {
                leases.campaign("job", session: session, &$0)
            }
        }
        withCoreContext(at: now, random: &random, into: &actions) {
            leases.founded(generation: 1, founder: nodeID(0), &$0)
        }
        let first = poll(1, seconds: 2)
        #expect(first.phase == .held)

        withCoreContext(at: now, random: &random, into: &actions) {
            leases.founded(generation: 2, founder: nodeID(0), isAppointed: true, &$0)
        }
        #expect(poll(1, seconds: 0).cause == .lost)
        #expect(poll(2, seconds: 19).phase != .held)
        let second = poll(2, seconds: 10)
        #expect(second.phase == .held && second.number > first.number)

        // Only an operator's choice replaces the founder of a generation.
        for isKept in [false, true] {
            withCoreContext(at: now, random: &random, into: &actions) {
                leases.founded(generation: 2, founder: nodeID(1), isKept: isKept, &$0)
            }
            #expect(leases.voters == [nodeID(isKept ? 1 : 0)])
        }
    }
}
