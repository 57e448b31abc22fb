import AdminLog
import Cryptography
import MeshBase
import Testing

@Suite("Evaluation of the admin log")
struct EvaluationTests {
    private let a = node("a")
    private let b = node("b")
    private let c = node("c")
    private var everyone: [NodeID: Credential] { [a: .token, b: .token, c: .token] }

    private func state(_ entries: [AdminEntry]) throws -> AdminState {
        AdminState(
            entries: try [sign(.appoint(adminX.publicKey), by: root)] + entries,
            owner: root.publicKey)
    }

    @Test("A revocation locks out the machine and every new identity, until an admin admits one")
    func revocation() throws {
        var site = Site()
        let minted = node("minted")
        #expect(site.state.status(of: minted, credential: .token) == .member)
        #expect(site.state.openCredentials(at: noon) == [.token])
        try site.run { try $0.revoke([c: .token], keeping: everyone, secret: secret("1")) }
        #expect(
            [a, c, minted].map { site.state.status(of: $0, credential: .token) }
                == [.member, .revoked, .pending])
        #expect(site.state.openCredentials(at: noon) == [])
        #expect(site.log.discoverySecret?.exposedCopy() == secret("1").exposedCopy())
        try site.run { try $0.admit([minted]) }
        #expect(site.state.status(of: minted, credential: .token) == .member)
        #expect(throws: AdminCommandProblem.nodeRevoked(c)) { try site.signer(root).admit([c]) }
        site.merge([try sign(.admit([c]), by: root)])
        #expect(site.state.status(of: c, credential: .token) == .revoked)
    }

    @Test("A node stays only if every closing lists it")
    func closingsIntersect() throws {
        let state = try state([
            sign(.revoke([], closing: [.token: [a, b]]), by: root),
            sign(.revoke([], closing: [.token: [a, c]]), by: adminX),
        ])
        #expect(
            [a, b, c].map { state.status(of: $0, credential: .token) }
                == [.member, .pending, .pending])
    }

    @Test("A revocation closes credentials again, so it holds if the earlier closing is voided")
    func revocationIsSufficient() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        let closing = try site.run(as: adminX) {
            try $0.close(.token, keeping: everyone, secret: nil)
        }
        try site.run { try $0.revoke([c: .token], keeping: everyone, secret: nil) }
        try site.run {
            try $0.dismiss(
                adminX.publicKey, omitting: Set(closing.map(\.hash)), keeping: [:], secret: nil)
        }
        #expect(site.state.status(of: node("minted"), credential: .token) == .pending)
        #expect(site.log.alarms == [])
    }

    @Test("An entry of a dismissed admin stays only if every dismissal lists it")
    func dismissalsIntersect() throws {
        let entries = try [a, b, c].map { try sign(.admit([$0]), by: adminX) }
        let state = try state(
            entries + [
                sign(
                    .dismiss(adminX.publicKey, keeping: [entries[0].hash, entries[1].hash]),
                    by: root),
                sign(
                    .dismiss(adminX.publicKey, keeping: [entries[0].hash, entries[2].hash]),
                    by: root),
            ])
        #expect(state.admitted == [a])
        #expect(state.admins == [])
    }

    @Test("The policy with the highest version wins, then the one with the lower hash")
    func policy() throws {
        let rivals = try (0..<6).map { try sign(.policy(version: 2, content: [$0]), by: root) }
        let entries = rivals + [try sign(.policy(version: 1, content: []), by: root)]
        for order in [entries, entries.reversed()] {
            #expect(try state(order).policy?.hash == rivals.map(\.hash).min())
        }
    }

    @Test("After concurrent revocations no secret is current, until an admin rotates")
    func concurrentRotations() throws {
        var (left, right) = (Site(), Site())
        try left.run { try $0.revoke([b: .token], keeping: everyone, secret: secret("1")) }
        try right.run { try $0.revoke([c: .token], keeping: everyone, secret: secret("2")) }
        left.merge(right.log.exportedEntries)
        #expect(left.state.rotation == nil && left.log.discoverySecret == nil)
        try left.run { try $0.rotate(to: secret("3")) }
        #expect(left.state.rotation?.version == 2)
        #expect(
            try left.restarted().log.discoverySecret?.exposedCopy() == secret("3").exposedCopy())
    }

    @Test("Forgetting a machine hides it until its next ledger version and keeps it a member")
    func forgetting() throws {
        var site = Site()
        try site.run { try $0.rotate(to: secret("1")) }
        try site.run { try $0.forget(a, through: 9) }
        try site.run { try $0.forget(a, through: 4) }
        #expect(site.state.isForgotten(a, version: 9) && !site.state.isForgotten(a, version: 10))
        #expect(!site.state.isForgotten(b, version: 0))
        #expect(site.state.status(of: a, credential: .token) == .member)
        #expect(site.state.rotation != nil)
    }

    @Test("A machine can be made pending only if nothing else admits it")
    func exclusion() throws {
        var site = Site()
        func command(_ node: NodeID, _ credential: Credential) throws -> AdminCommand? {
            try site.signer(root).exclude(node, credential: credential, secret: secret("2"))
        }
        #expect(try command(a, .token) == nil)
        try site.run { try $0.close(.token, keeping: everyone, secret: secret("1")) }
        try site.run { try $0.admit([c]) }
        #expect(try command(c, .token) == nil)
        let closing = try #require(try command(a, .token))
        try site.run { _ in closing }
        #expect(
            [a, b].map { site.state.status(of: $0, credential: .token) } == [.pending, .member])

        let (issuer, first, second) = (node("issuer"), node("first"), node("second"))
        let invitation = Credential.invitation(issuer: issuer)
        try site.run {
            try $0.invite(issuer: issuer, uses: 2, lifetime: nil, sponsors: [adminX.publicKey])
        }
        _ = site.sponsor(first, issuer: issuer, as: adminX)
        #expect(try command(first, invitation) == nil)
        _ = site.sponsor(second, issuer: issuer, as: adminX)
        let ending = try #require(try command(first, invitation))
        try site.run { _ in ending }
        #expect(
            [first, second].map { site.state.status(of: $0, credential: invitation) }
                == [.pending, .member])
    }

    @Test("After a transfer, only the listed delegations of the previous owner are the token")
    func delegations() throws {
        var site = Site()
        let (kept, later) = (node("kept").bytes, node("later").bytes)
        func status(_ delegator: NodeID, _ hash: Bytes32) -> MembershipStatus {
            let origin = CertificateOrigin(issuer: b, delegator: delegator, delegationHash: hash)
            return site.state.status(of: a, origin: origin)
        }
        #expect(status(root.publicKey, later) == .member)
        #expect(status(b, later) == .unknownInvitation)
        try site.run(as: adminX) {
            try $0.takeOwnership(from: root, keeping: [kept], appointing: [], secret: nil)
        }
        #expect(status(adminX.publicKey, later) == .member)
        try site.run(as: adminY) {
            try $0.takeOwnership(from: adminX, keeping: [], appointing: [], secret: nil)
        }
        #expect(status(root.publicKey, kept) == .member)
        #expect(status(root.publicKey, later) == .pending)
        #expect(status(adminX.publicKey, later) == .pending)
    }

    @Test("Of two transfers to one owner, only the entries and objects that both list count")
    func repeatedTransfers() throws {
        let admissions = try [a, b].map { try sign(.admit([$0]), by: root) }
        let transfers = try [admissions, [admissions[0]]].map { kept in
            let hashes = Set(kept.map(\.hash))
            let transfer = OwnerTransfer(previous: root.publicKey, entries: hashes, objects: hashes)
            return try sign(.transfer(transfer), by: adminX)
        }
        let state = AdminState(entries: admissions + transfers, owner: adminX.publicKey)
        #expect(state.admitted == [a] && state.keptObjects == [admissions[0].hash])
    }

    @Test("Of two current rotations with one version, the entry with the lower hash wins")
    func tiedRotations() throws {
        let digest = AdminState(owner: root.publicKey).revocationDigest
        let entries = try [a, b].map {
            try sign(
                .rotate(SecretRotation(version: 1, secretHash: $0.bytes, digest: digest)), by: root)
        }
        let state = AdminState(entries: entries, owner: root.publicKey)
        #expect(state.rotation.map(AdminBody.rotate) == entries.min { $0.hash < $1.hash }?.body)
    }

    @Test("Builders reject a key without the right, and fields outside their bounds")
    func builderProblems() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        site.merge([try sign(.policy(version: .max, content: []), by: adminX)])
        let (owner, admin) = (site.signer(root), site.signer(adminX))
        let cases: [(AdminCommandProblem, () throws -> AdminCommand)] = [
            (.notAdmin, { try site.signer(adminY).admit([a]) }),
            (.notOwner, { try admin.appoint(a) }),
            (.notOwner, { try admin.dismiss(a, omitting: [], keeping: [:], secret: nil) }),
            (
                .notOwner,
                { try admin.takeOwnership(from: adminY, keeping: [], appointing: [], secret: nil) }
            ),
            (.unknownAdmin(a), { try owner.dismiss(a, omitting: [], keeping: [:], secret: nil) }),
            (.keyNotFresh(root.publicKey), { try owner.appoint(root.publicKey) }),
            (
                .unknownInvitation(a),
                { try owner.close(.invitation(issuer: a), keeping: [:], secret: nil) }
            ),
            (
                .invalidUses,
                { try owner.invite(issuer: a, uses: 1, lifetime: nil, sponsors: [b, c]) }
            ),
            (.invalidUses, { try owner.invite(issuer: a, uses: 1, lifetime: nil, sponsors: []) }),
            (
                .invalidLifetime,
                {
                    try owner.invite(
                        issuer: a, uses: 1, lifetime: .seconds(Int64.max), sponsors: [b])
                }
            ),
            (
                .invalidGroups,
                { try owner.invite(issuer: a, uses: 1, lifetime: nil, groups: [""], sponsors: [b]) }
            ),
            (.versionExhausted, { try owner.setPolicy([]) }),
        ]
        for (problem, build) in cases { #expect(throws: problem) { try build() } }
    }
}
