import AdminLog
import Cryptography
import MeshBase
import Testing

@Suite("Storing the admin log")
struct ReplicaTests {
    private let honest = key("honest")
    private let thief = key("thief")
    private let gamma = node("gamma")

    private func transfer(
        _ site: Site, from previous: SigningKey?, to owner: SigningKey
    ) throws -> [AdminEntry] {
        try site.signer(owner).takeOwnership(
            from: previous, keeping: [], appointing: [], secret: nil
        )
        .entries
    }

    private func large(_ number: UInt64, by key: SigningKey) throws -> AdminEntry {
        try sign(.policy(version: number, content: Array(repeating: 0, count: 500_000)), by: key)
    }

    @Test("An entry without authority is rejected with its reason and changes nothing")
    func rejections() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        let foreign = try AdminEntry(.admit([gamma]), key: root, meshID: [1], date: noon)
        let use = InvitationUse(invitation: .zero, number: 0, node: gamma)
        site.expectRejection(of: foreign, .badSignature)
        site.expectRejection(of: try sign(.admit([gamma]), by: thief), .notAdmin)
        site.expectRejection(of: try sign(.unknown(kind: 99, content: []), by: thief), .notAdmin)
        site.expectRejection(of: try sign(.appoint(gamma), by: adminX), .notOwner)
        site.expectRejection(of: try sign(.join(use), by: root), .unknownInvitation)
        site.expectRejection(
            of: try transfer(site, from: nil, to: thief)[0], .transferNotAuthorized)
        let later = try sign(.unknown(kind: 99, content: [1]), by: adminX)
        #expect(site.merge([later, later]).added == [later.hash])
        #expect(site.merge([later]).known == [later.hash])
        #expect(try site.restarted().log.exportedEntries.contains(later))
        try site.run { try $0.dismiss(adminX.publicKey, omitting: [], keeping: [:], secret: nil) }
        site.expectRejection(of: try sign(.admit([gamma]), by: adminX), .dismissed)
    }

    @Test("A command with one rejected entry changes nothing")
    func atomicCommand() throws {
        var site = Site()
        var command = try site.signer(root).withdraw([gamma], secret: secret("1"))
        command.entries.append(try sign(.admit([gamma]), by: thief))
        let result = site.step { $0.submit(command, at: $1, into: &$2) }
        #expect(result.added == [] && result.rejected.count == 1)
        #expect(
            site.snapshot == Site().snapshot && site.file == [] && site.savedSecret == nil)
    }

    @Test(
        "A key that has used its quota, and the owner of a full log, can still revoke",
        arguments: [false, true])
    func revocationBypassesQuota(isOwner: Bool) throws {
        var site = Site()
        let signer = isOwner ? root : adminX
        try site.run { try $0.appoint(adminX.publicKey) }
        var number = 0
        for uses in [16_384, 4_000, 1_000, 100, 10, 1, 0] {
            var entries: [AdminEntry]
            repeat {
                number += 1
                let (next, commands) = (node("\(number)"), site.signer(signer))
                entries = try
                    (uses == 0
                    ? commands.admit([next])
                    : commands.invite(issuer: next, uses: uses, lifetime: nil, sponsors: [gamma]))
                    .entries
            } while site.merge(entries).rejected.isEmpty
        }
        let budget = AdminBudget(site.state)
        #expect((isOwner ? budget.logPercent : budget.quotaPercent(of: adminX.publicKey)) == 100)
        try site.run(as: signer) {
            try $0.revoke([gamma: .token], keeping: [:], secret: secret("1"))
        }
        var other = Site()
        #expect(other.merge(site.log.exportedEntries.reversed()).rejected == [:])
        try site.run {
            try $0.dismiss(adminX.publicKey, omitting: [], keeping: [:], secret: secret("2"))
        }
        #expect(site.state.revoked == [gamma] && site.state.admins == [])
    }

    @Test(
        "A malformed entry of a kind that earlier releases store unread does not damage the log",
        arguments: UInt8(11)...14)
    func malformedExtension(kind: UInt8) throws {
        var site = Site()
        #expect(
            site.merge([try sign(.unknown(kind: kind, content: [1, 2]), by: root)]).added.count == 1
        )
        #expect(try site.restarted().state == site.state)
    }

    @Test("An admin over its quota raises an alarm until it is dismissed; the owner has no quota")
    func quota() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        let entries = try (1...3).map { try large($0, by: adminX) }
        #expect(site.merge(entries).rejected == [entries[2].hash: .quotaExceeded])
        #expect(site.raised == [.quotaExceeded(adminX.publicKey)])
        let invite = try site.signer(adminX).invite(
            issuer: gamma, uses: 200, lifetime: nil, sponsors: [gamma])
        site.expectRejection(of: invite.entries[0], .quotaExceeded)
        #expect(site.merge(try (1...3).map { try large($0, by: root) }).added.count == 3)
        let dismissal = try sign(
            .dismiss(adminX.publicKey, keeping: Set(entries.map(\.hash))), by: root)
        #expect(site.merge(entries + [dismissal]).rejected == [:])
        #expect(site.log.alarms == [])
    }

    @Test("A full log rejects the owner's entries but follows a transfer")
    func fullLog() throws {
        var site = Site()
        let invites = try (0..<8).flatMap {
            try site.signer(root).invite(
                issuer: node("\($0)"), uses: AdminLimits.uses, lifetime: nil, sponsors: [gamma]
            ).entries
        }
        #expect(site.merge(invites).rejected == [invites[7].hash: .logFull])
        #expect(site.log.alarms == [.logFull])
        try site.run(as: honest) {
            try $0.takeOwnership(
                from: root, keeping: [], omitting: Set(invites.map(\.hash)), appointing: [],
                secret: nil)
        }
        #expect(site.state.invitations == [:] && site.log.alarms == [])
    }

    @Test("A dismissal that voids a revocation raises alarms until the revocation is repeated")
    func voidedRevocation() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        let dismissal = try site.signer(root).dismiss(
            adminX.publicKey, omitting: [], keeping: [:], secret: nil)
        try site.run(as: adminX) { try $0.revoke([gamma: .token], keeping: [:], secret: nil) }
        site.merge(dismissal.entries)
        #expect(site.log.alarms == [.closingVoided(.token), .revocationVoided(gamma)])
        #expect(try site.restarted().log.exportedEntries.count == 2)
        try site.run { try $0.revoke([gamma: .token], keeping: [:], secret: nil) }
        #expect(site.log.alarms == [])
    }

    @Test("A node keeps the first transfer, and the owner setting overrules it")
    func firstTransferWins() throws {
        var site = Site()
        try site.run { try $0.withdraw([gamma], secret: nil) }
        let rightful = try transfer(site, from: root, to: honest)
        site.merge(try transfer(site, from: root, to: thief))
        #expect(site.merge(rightful).rejected == [rightful[0].hash: .rivalTransfer])
        site.expectRejection(of: try transfer(Site(), from: root, to: adminX)[0], .rivalTransfer)
        #expect(site.raised == [.rivalTransfer(from: root.publicKey, rival: honest.publicKey)])
        site = try site.restarted(owner: honest.publicKey)
        site.merge(rightful)
        #expect(site.log.pinnedOwners == [root, thief, honest].map(\.publicKey))
        #expect(site.state.revoked == [gamma] && site.log.alarms == [])
        #expect(!site.log.exportedEntries.contains { $0.signer == thief.publicKey })
    }

    @Test("A node that waits for its configured owner keeps its log and follows no other transfer")
    func awaitedOwner() throws {
        var site = Site()
        try site.run { try $0.withdraw([gamma], secret: nil) }
        site = try site.restarted(owner: honest.publicKey)
        #expect(site.log.alarms == [.awaitingOwner(honest.publicKey)])
        site.expectRejection(of: try transfer(site, from: root, to: thief)[0], .awaitingOwner)
        #expect(site.state.revoked == [gamma])
        site.merge(try transfer(site, from: nil, to: honest))
        #expect(site.state.owner == honest.publicKey && site.state.revoked == [gamma])
    }

    @Test(
        "Old images and invitations follow later transfers and cannot undo them",
        arguments: [true, false])
    func chain(isSigned: Bool) throws {
        var site = Site(owner: honest.publicKey)
        site.merge(try transfer(site, from: isSigned ? root : nil, to: honest))
        site.merge(try transfer(site, from: honest, to: adminX))
        site.merge(try transfer(site, from: adminX, to: adminY))
        site = try site.restarted(owner: honest.publicKey)
        #expect(site.state.owner == adminY.publicKey && site.log.alarms == [])
        site.expectRejection(of: try transfer(site, from: adminY, to: root)[0], .notOwner)
        site.expectRejection(of: try sign(.admit([gamma]), by: honest), .notAdmin)
        let newcomers = [Site(owner: honest.publicKey), Site(invitationOwner: adminX.publicKey)]
        for var newcomer in newcomers + (isSigned ? [Site()] : []) {
            #expect(newcomer.merge(site.log.exportedEntries.reversed()).rejected == [:])
            #expect(newcomer.state == site.state)
            #expect(newcomer.log.exportedEntries == site.log.exportedEntries)
        }
    }

    @Test("An interrupted append loses the whole command, and any other damage is reported")
    func damagedFile() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        let before = site
        let entries = try site.run { try $0.withdraw([gamma], secret: secret("1")) }
        for count in before.file.count..<site.file.count {
            for padding in [0, site.file.count - count] {
                var torn = site
                torn.file = site.file[..<count] + Array(repeating: 0, count: padding)
                torn = try torn.restarted()
                try #require(torn.state == before.state, "\(count) bytes")
                guard count % 50 == 0 else { continue }
                torn.merge(entries)
                #expect(try torn.restarted().state == site.state)
            }
        }
        for index in site.file.indices.dropLast() {
            var damaged = site
            damaged.file[index] ^= 0x40
            #expect(throws: AdminFileProblem.self, "byte \(index)") { try damaged.restarted() }
        }
    }
}
