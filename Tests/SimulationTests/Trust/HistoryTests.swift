import AdminLog
import Bootstrap
import Leases
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("History in a running mesh", .needsReleaseBuild)
struct HistoryTests {
    /// Lets machines join through machine 0 that never connect.
    private func addJoins(_ count: Int, with invitation: NetworkToken, to mesh: InvitedMesh) throws
    {
        let (issuer, key) = (
            try #require(invitation.invitationIssuer),
            try mesh.node(0).configuration.identity.signingKey
        )
        for _ in 0..<count {
            let request = Joins.Request(
                node: mesh.newKey().publicKey, issuer: issuer, isFirstAttempt: true)
            _ = mesh.world.perform(on: 0) { $0.trust.sponsor(request, key: key, &$0.context) }
        }
        mesh.run(120)
    }

    private func checkpoint(_ mesh: InvitedMesh) throws {
        let scope = try mesh.node(0).checkpointScope
        try mesh.submit { AdminCommand(entries: [try #require(try $0.checkpoint(scope))]) }
        mesh.run(10)
    }

    private func finding(_ code: FindingCode, in mesh: InvitedMesh) throws -> Diagnostic? {
        var status = try #require(mesh.world.status(of: 0))
        try mesh.node(0).findings.add(to: &status)
        return status.diagnostics.first { $0.has(code) }
    }

    @Test("doctor advises a checkpoint after a thousand joins, which keeps a member that is off")
    func advice() throws {
        let mesh = try InvitedMesh(members: 2, invited: 1)
        let invitation = try mesh.invite(uses: 2_000)
        mesh.start([2], with: invitation)
        mesh.run(20)
        mesh.world.crash(2)
        try addJoins(1_000, with: invitation, to: mesh)
        #expect(try finding(.adminLogHistory, in: mesh) == nil)
        try addJoins(100, with: invitation, to: mesh)
        #expect(
            try finding(.adminLogHistory, in: mesh)?.remedy.text.contains("admin checkpoint")
                == true)
        try checkpoint(mesh)
        #expect(try finding(.adminLogHistory, in: mesh) == nil)
        mesh.world.heal()
        mesh.run(30)
        #expect(try mesh.exchangePackets(1, 2) && mesh.node(2).adminLog.state.entries.count < 25)
        #expect(try mesh.remainingUses(of: invitation, on: 2) == 899)
    }

    @Test("An ephemeral machine whose join was discarded joins again with another use")
    func ephemeralReturns() throws {
        let mesh = try InvitedMesh(members: 1, invited: 1)
        let invitation = try mesh.invite(uses: 30)
        mesh.world.changeSettings(of: 1) { $0.isEphemeral = true }
        mesh.start([1], with: invitation)
        mesh.run(20)
        mesh.world.split([1])
        try addJoins(20, with: invitation, to: mesh)
        try #require(try mesh.node(0).members.isEmpty)
        try checkpoint(mesh)
        mesh.world.rejoin()
        mesh.run(120)
        #expect(try mesh.exchangePackets(0, 1) && mesh.remainingUses(of: invitation) == 8)
    }

    @Test("doctor advises new lease voters when most lease names are in use")
    func leaseNames() throws {
        let mesh = try InvitedMesh(members: 3, invited: 0, policy: BootstrapPolicy(voterLimit: 3))
        mesh.run(180)
        for number in 0..<192 {
            #expect(try finding(.capacityLow, in: mesh) == nil)
            func request(isOver: Bool) -> LeaseStatus? {
                defer { mesh.run(1) }
                return mesh.world.perform(on: 0) {
                    $0.cluster.lease("job-\(number)", session: 1, isOver: isOver, &$0.context)
                }
            }
            var status = request(isOver: false)
            for _ in 0..<60 where status?.phase != .held { status = request(isOver: false) }
            try #require(status?.phase == .held, "\(String(describing: status))")
            _ = request(isOver: true)
        }
        #expect(
            try finding(.capacityLow, in: mesh)?.remedy
                == Remedy(.run(.clusterAppoint, on: .thisMachine)))
        #expect(
            try mesh.node(0).appointmentReport(at: mesh.world.clock(of: 0).boot).areLeasesNearlyFull
        )
    }
}
