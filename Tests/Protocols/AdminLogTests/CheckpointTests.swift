import AdminLog
import Cryptography
import MeshBase
import Prerequisites
import Testing

private let sponsorKey = key("sponsor")

extension Site {
    /// Signs and submits a checkpoint, as the sponsor's node would allow it.
    @discardableResult
    mutating func checkpoint(
        as key: SigningKey = root, members: [NodeID: Credential] = [:],
        confirmed: Set<NodeID> = [sponsorKey.publicKey]
    ) throws -> [AdminEntry] {
        let scope = CheckpointScope(
            members: members.merging([sponsorKey.publicKey: .token]) { $1 }, confirmed: confirmed)
        return try run(as: key) {
            AdminCommand(entries: [try $0.checkpoint(scope)].compactMap(\.self))
        }
    }

    fileprivate mutating func invite(
        _ name: String, uses: Int, lifetime: Duration? = nil, as key: SigningKey = root
    ) throws {
        try run(as: key) {
            try $0.invite(
                issuer: node(name), uses: uses, lifetime: lifetime, groups: ["jobs"],
                sponsors: [sponsorKey.publicKey])
        }
    }

    /// Lets the machines `INVITATION NUMBER` join, one per second.
    fileprivate mutating func join(_ invitation: String, _ numbers: Range<Int>) {
        for number in numbers {
            let time = WallTime(seconds: noon.seconds + Int64(state.entries.count + number))
            let decision = sponsor(
                node("\(invitation) \(number)"), issuer: node(invitation), as: sponsorKey, at: time)
            #expect(decision.isGranted)
        }
    }

    /// Adds the joins that every checkpoint keeps, so that all earlier ones can be retired.
    fileprivate mutating func addRecentJoins() throws {
        try invite("recent", uses: 16)
        for number in 0..<16 {
            _ = sponsor(
                node("recent \(number)"), issuer: node("recent"), as: sponsorKey,
                at: WallTime(seconds: .max))
        }
    }

    fileprivate func isMember(_ invitation: String, _ number: Int) -> Bool {
        let credential = Credential.invitation(issuer: node(invitation))
        return state.status(of: node("\(invitation) \(number)"), credential: credential) == .member
    }

    fileprivate func remainingUses(_ invitation: String) -> Int? {
        state.invitation(issuer: node(invitation)).map { state.remainingUses(of: $0) }
    }

    fileprivate var policyCount: Int {
        state.history.count { if case .policy = $0.body { true } else { false } }
    }
}

private func member(_ invitation: String, _ number: Int) -> [NodeID: Credential] {
    [node("\(invitation) \(number)"): .invitation(issuer: node(invitation))]
}

@Suite("Checkpoints of the admin log")
struct CheckpointTests {
    private var site = Site()

    init() throws {
        for admin in [adminX, adminY] { try site.run { try $0.appoint(admin.publicKey) } }
    }

    @Test("A checkpoint discards the joins of past machines, and their uses stay spent")
    mutating func joins() throws {
        try site.invite("ci", uses: 50)
        site.join("ci", 0..<40)
        try site.run { try $0.forget(node("ci 5"), through: 1) }
        let (before, size) = (site.log.exportedEntries, site.file.count)
        try site.checkpoint(members: member("ci", 3))
        for var copy in [site, try site.restarted()] {
            #expect((0..<40).filter { copy.isMember("ci", $0) } == [3, 5] + Array(24..<40))
            #expect(copy.remainingUses("ci") == 10 && copy.file.count < size * 2 / 3)
            #expect(Set(copy.merge(before).rejected.values) == [.retired])
            copy.join("ci", 40..<50)
            #expect(copy.sponsor(node("ci 0"), issuer: node("ci"), as: sponsorKey) == .usedUp)
        }
    }

    @Test("A checkpoint keeps the joins of a sponsor that may have granted others")
    mutating func unconfirmedSponsor() throws {
        try site.invite("ci", uses: 50)
        site.join("ci", 0..<40)
        #expect(try site.checkpoint(confirmed: []).isEmpty)
    }

    @Test("A used-up invitation is discarded once it has no member, and cannot return")
    mutating func endedInvitation() throws {
        try site.invite("ci", uses: 2)
        site.join("ci", 0..<2)
        let invitation = try #require(
            site.state.entries[site.state.invitations.keys.min() ?? .zero])
        try site.addRecentJoins()
        try site.checkpoint(members: member("ci", 1))
        let credential = Credential.invitation(issuer: node("ci"))
        #expect(site.state.groups(of: node("ci 1"), credential: credential) == ["jobs"])
        try site.checkpoint()
        #expect(site.remainingUses("ci") == nil)
        #expect(site.state.history.count { $0.checkpoint != nil } == 1)
        site.expectRejection(of: invitation, .retired)
    }

    @Test("A wrong clock ends no invitation, unless it has also created a later one")
    mutating func expiry() throws {
        try site.invite("hour", uses: 100, lifetime: .seconds(3_600))
        let tomorrow = WallTime(seconds: noon.seconds + 86_400)
        let scope = CheckpointScope(members: [:], confirmed: [sponsorKey.publicKey])
        #expect(site.state.proposeCheckpoint(by: root.publicKey, scope, at: tomorrow) == nil)
        let later = AdminSigner(key: root, meshID: meshID, state: site.state, now: tomorrow)
        try site.run { _ in
            try later.invite(issuer: node("next"), uses: 1, lifetime: nil, sponsors: [node("a")])
        }
        #expect(site.state.proposeCheckpoint(by: root.publicKey, scope, at: noon) == nil)
        let savings = site.state.proposeCheckpoint(by: root.publicKey, scope, at: tomorrow)?.savings
        #expect(savings == 101 * AdminLimits.minimumCharge)
    }

    @Test("Checkpoints in two partitions undo no revocation, join or spent use of either")
    mutating func partitions() throws {
        try site.invite("ci", uses: 60)
        site.join("ci", 0..<20)
        try site.addRecentJoins()
        var other = site
        try other.run { try $0.withdraw([node("stolen")], secret: secret("1")) }
        try other.checkpoint(members: member("ci", 19))
        site.join("ci", 20..<40)
        try site.checkpoint(members: member("ci", 19).merging(member("ci", 39)) { $1 })
        let entries = (site.log.exportedEntries, other.log.exportedEntries)
        site.merge(entries.1)
        other.merge(entries.0)
        #expect(site.state == other.state && site.state.revoked == [node("stolen")])
        #expect((0..<40).filter { site.isMember("ci", $0) } == [19, 39])
        #expect(site.remainingUses("ci") == 20)
    }

    @Test("A checkpoint that arrives before its policy leaves the previous policy in force")
    mutating func checkpointBeforePolicy() throws {
        try site.run { try $0.setPolicy([1], names: ["a": .zero]) }
        var other = site
        let policy = try site.run { try $0.setPolicy([2], names: ["b": .zero]) }
        other.merge(try site.checkpoint())
        #expect(other.state.policy?.content == [1] && other.state.policyNames == ["a": .zero])
        other.merge(policy)
        #expect(other.state == site.state && other.policyCount == 1)
        #expect(other.state.policyNames == ["b": .zero])
    }

    @Test("An admin's checkpoint retires nothing that another key has signed")
    mutating func foreignEntries() throws {
        for version: UInt8 in [1, 2] { try site.run(as: adminY) { try $0.setPolicy([version]) } }
        try site.invite("ci", uses: 20, as: adminY)
        site.join("ci", 0..<20)
        try site.addRecentJoins()
        #expect(try site.checkpoint(as: adminX).isEmpty)
        var copy = site
        let content = try #require(try copy.checkpoint(as: adminY).first).body
        #expect(copy.policyCount == 1 && copy.remainingUses("ci") == nil)
        let count = site.state.entries.count
        site.merge([try sign(content, by: adminX)])
        #expect(site.state.entries.count == count + 1)
    }

    @Test("The members of an invitation return if a dismissal voids a thief's closing")
    mutating func voidedClosing() throws {
        try site.invite("ci", uses: 2)
        site.join("ci", 0..<2)
        try site.addRecentJoins()
        let closing = try site.run(as: adminX) {
            try $0.close(.invitation(issuer: node("ci")), keeping: [:], secret: nil)
        }
        try site.checkpoint()
        try site.run {
            try $0.dismiss(
                adminX.publicKey, omitting: Set(closing.map(\.hash)), keeping: [:], secret: nil)
        }
        #expect(site.isMember("ci", 0) && site.isMember("ci", 1))
    }

    @Test("A transfer of ownership keeps the retired uses spent")
    mutating func transfer() throws {
        try site.invite("ci", uses: 50, as: adminX)
        site.join("ci", 0..<40)
        let before = site.log.exportedEntries
        try site.checkpoint()
        try site.run(as: key("heir")) {
            try $0.takeOwnership(from: root, keeping: [], appointing: [], secret: nil)
        }
        site.merge(before)
        #expect(site.remainingUses("ci") == 10 && !site.isMember("ci", 0))
    }

    @Test("An admin key never uses up its quota with edits and invitations", .needsReleaseBuild)
    mutating func quota() throws {
        for round in 0..<30 {
            try site.checkpoint(as: adminX)
            try site.run(as: adminX) { try $0.setPolicy([UInt8](repeating: 1, count: 100_000)) }
            try site.invite("round \(round)", uses: 200, as: adminX)
            site.join("round \(round)", 0..<200)
        }
        try site.checkpoint(as: adminX)
        #expect(AdminBudget(site.state).quotaPercent(of: adminX.publicKey) <= 11)
        #expect(site.raised.isEmpty && site.file.count < 110_000)
        var newcomer = Site()
        #expect(newcomer.merge(site.log.exportedEntries).rejected.isEmpty)
        #expect(newcomer.state == site.state)
    }

    @Test("A checkpoint that does not fit its signer's quota retires nothing")
    mutating func oversizedCheckpoint() throws {
        for version: UInt8 in [1, 2] { try site.run(as: adminX) { try $0.setPolicy([version]) } }
        let filler = try [UInt8(0), 1].map {
            let content = [UInt8](repeating: $0, count: AdminLimits.quota / 2 - 1_000)
            return try sign(.unknown(kind: 99, content: content), by: adminX)
        }
        #expect(site.merge(filler).rejected.isEmpty)
        var body = ByteWriter()
        for field: UInt64 in [1, 2, 0] { body.write(field) }
        body.write(UInt32(1_000))
        for issuer: UInt64 in 0..<1_000 { body.write(issuer) }
        var entry = ByteWriter()
        entry.write(UInt8(16))
        entry.write(adminX.publicKey)
        entry.write(UInt64(0))
        entry.write(UInt32(body.count))
        entry.write(raw: body.bytes + [UInt8](repeating: 0, count: 64))
        let checkpoint = try sign(AdminEntry(decoding: entry.bytes).body, by: adminX)
        try #require(checkpoint.checkpoint != nil)
        #expect(site.merge([checkpoint]).rejected == [checkpoint.hash: .quotaExceeded])
        #expect(site.policyCount == 2)
    }
}
