import AdminLog
import Cryptography
import MeshBase
import Testing

@Suite("Invitations")
struct InvitationTests {
    private let alpha = key("alpha")
    private let beta = key("beta")
    private let issuer = node("issuer")
    private var credential: Credential { .invitation(issuer: issuer) }
    private let racers = (0..<20).map { node("racer \($0)") }

    private func site(uses: Int, sponsors: [SigningKey], lifetime: Duration? = nil) throws -> Site {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        try site.run(as: adminX) {
            try $0.invite(
                issuer: issuer, uses: uses, lifetime: lifetime, groups: ["sensors"],
                sponsors: Set(sponsors.map(\.publicKey)))
        }
        return site
    }

    private func members(_ site: Site) -> [NodeID] {
        racers.filter { site.state.status(of: $0, credential: credential) == .member }
    }

    private func join(_ site: Site, _ number: UInt16, by key: SigningKey) throws -> AdminEntry {
        let hash = try #require(site.state.invitation(issuer: issuer)).hash
        return try sign(
            .join(InvitationUse(invitation: hash, number: number, node: racers[19])), by: key)
    }

    /// Alpha grants one of three uses, and beta then takes over the rest.
    private func siteAfterHandover() throws -> Site {
        var site = try site(uses: 3, sponsors: [alpha])
        #expect(site.sponsor(racers[0], issuer: issuer, as: alpha).isGranted)
        for expected in [1, 0] {
            let entries = try site.run {
                try $0.handOverInvitations(to: beta.publicKey, staying: [beta.publicKey])
            }
            #expect(entries.count == expected)
        }
        #expect(site.sponsor(racers[1], issuer: issuer, as: beta).isGranted)
        return site
    }

    @Test("A handover keeps the groups, and adds no use even if the previous sponsor returns")
    func handover() throws {
        var site = try siteAfterHandover()
        #expect(site.state.groups(of: racers[1], credential: credential) == ["sensors"])
        #expect(site.sponsor(racers[2], issuer: issuer, as: alpha).isGranted)
        for sponsor in [alpha, beta] {
            #expect(site.sponsor(racers[3], issuer: issuer, as: sponsor) == .usedUp)
        }
        #expect(site.state.openCredentials(at: noon) == [.token])
    }

    @Test(
        "Withdrawing a sponsor after a handover keeps the members of both sponsors",
        arguments: ["alpha", "beta"])
    func withdrawalAfterHandover(sponsor: String) throws {
        var site = try siteAfterHandover()
        try site.run { try $0.withdraw([key(sponsor).publicKey], secret: nil) }
        #expect(members(site) == Array(racers[...1]))
    }

    @Test(
        "An invitation admits as many of 20 racers as it has uses, across a partition",
        arguments: [1, 2, 5])
    func race(uses: Int) throws {
        var left = try site(uses: uses, sponsors: uses == 1 ? [alpha] : [alpha, beta])
        var right = left
        var granted = 0
        for (first, second) in zip(racers[..<10], racers[10...]) {
            if left.sponsor(first, issuer: issuer, as: alpha).isGranted { granted += 1 }
            if right.sponsor(second, issuer: issuer, as: beta).isGranted { granted += 1 }
        }
        left.merge(right.log.exportedEntries)
        right.merge(left.log.exportedEntries)
        #expect(granted == uses && members(left).count == uses && members(right) == members(left))
        #expect(left.sponsor(racers[9], issuer: issuer, as: alpha) == .usedUp)
        #expect(left.state.openCredentials(at: noon) == [.token])
    }

    @Test("Twenty copies of a sponsor that each grant the only use end with one member")
    func copiedSponsor() throws {
        var merged = try site(uses: 1, sponsors: [alpha])
        let original = merged
        var joins: [Bytes32: NodeID] = [:]
        for racer in racers {
            var copy = original
            #expect(copy.sponsor(racer, issuer: issuer, as: alpha).isGranted)
            merged.merge(copy.log.exportedEntries)
            joins[try #require(copy.log.exportedEntries.last).hash] = racer
            #expect(members(merged) == [joins.min { $0.key < $1.key }?.value])
        }
        #expect(try merged.restarted().state == merged.state)
    }

    @Test("A sponsor checks its clock, and a node that asks twice spends one use")
    func sponsorChecksClockAndUses() throws {
        var site = try site(uses: 3, sponsors: [alpha], lifetime: .seconds(3_600))
        func decide(_ offset: Int64, as key: SigningKey) -> JoinDecision {
            site.sponsor(
                racers[0], issuer: issuer, as: key, at: WallTime(seconds: noon.seconds + offset))
        }
        #expect(decide(-601, as: alpha) == .notYetValid)
        #expect(decide(3_601, as: alpha) == .expired)
        #expect(decide(0, as: beta) == .notSponsor)
        #expect(decide(3_600, as: alpha).isGranted)
        #expect(decide(9_999, as: alpha) == .alreadyMember)
        #expect(site.sponsor(racers[1], issuer: node("other"), as: alpha) == .unknownInvitation)
        let invitation = try #require(site.state.invitation(issuer: issuer))
        #expect(site.state.remainingUses(of: invitation) == 2)
        #expect(site.state.availableSponsors(of: invitation) == [alpha.publicKey])
        #expect(site.state.openCredentials(at: noon) == [.token, credential])
        #expect(site.state.groups(of: racers[0], credential: credential) == ["sensors"])
        try site.run { try $0.admit([racers[1]]) }
        #expect(site.state.groups(of: racers[1], credential: credential) == [])
    }

    @Test("A join needs a use number of its sponsor, and a sponsor that is not revoked")
    func sponsors() throws {
        var site = try site(uses: 2, sponsors: [alpha, beta])
        let own: UInt16 = alpha.publicKey < beta.publicKey ? 0 : 1
        site.expectRejection(of: try join(site, 1 - own, by: alpha), .notSponsor)
        site.expectRejection(of: try join(site, 2, by: alpha), .notSponsor)
        site.expectRejection(of: try join(site, 0, by: root), .notSponsor)
        #expect(site.sponsor(racers[0], issuer: issuer, as: alpha).isGranted)
        var withdrawn = site
        try withdrawn.run { try $0.withdraw([alpha.publicKey], secret: nil) }
        #expect(members(withdrawn) == [racers[0]])
        site.merge([try sign(.revoke([alpha.publicKey], closing: [:]), by: root)])
        #expect(members(site) == [])
        site.expectRejection(of: try join(site, own, by: alpha), .sponsorRevoked)
    }

    @Test("Revoking a sponsor closes its invitation, and the listed members stay")
    func revokedSponsor() throws {
        var site = try site(uses: 6, sponsors: [alpha, beta])
        for racer in racers[..<2] { _ = site.sponsor(racer, issuer: issuer, as: alpha) }
        try site.run {
            try $0.revoke([alpha.publicKey: .token], keeping: [racers[0]: credential], secret: nil)
        }
        #expect(members(site) == [racers[0]])
        #expect(site.state.groups(of: racers[0], credential: credential) == ["sensors"])
        #expect(site.sponsor(racers[1], issuer: issuer, as: beta) == .closed)
    }

    @Test("An invitation ends with its admin's dismissal, even if the dismissal lists it")
    func dismissedAdmin() throws {
        var site = try site(uses: 2, sponsors: [alpha])
        _ = site.sponsor(racers[0], issuer: issuer, as: alpha)
        let command = try site.signer(root).dismiss(
            adminX.publicKey, omitting: [], keeping: [racers[0]: credential], secret: nil)
        site.merge([command.entries[0]])
        site.expectRejection(of: try join(site, 1, by: alpha), .invitationClosed)
        site.merge(command.entries)
        #expect(members(site) == [racers[0]])
    }

    @Test("A use stays spent when a stolen admin key closes the invitation and is dismissed")
    func voidedClosing() throws {
        var site = try site(uses: 1, sponsors: [alpha])
        _ = site.sponsor(racers[0], issuer: issuer, as: alpha)
        try site.run { try $0.appoint(adminY.publicKey) }
        let closing = try site.run(as: adminY) {
            try $0.close(credential, keeping: [:], secret: nil)
        }
        site = try site.restarted()
        #expect(members(site) == [])
        try site.run {
            try $0.dismiss(
                adminY.publicKey, omitting: Set(closing.map(\.hash)), keeping: [:], secret: nil)
        }
        #expect(site.sponsor(racers[1], issuer: issuer, as: alpha) == .usedUp)
        #expect(members(site) == [racers[0]])
        #expect(site.log.alarms == [.closingVoided(credential)])
    }

    @Test("500 joins are appended to the file, which is never rewritten")
    func fleet() throws {
        var site = try site(uses: 500, sponsors: [alpha])
        for number in 0..<500 {
            #expect(site.sponsor(node("machine \(number)"), issuer: issuer, as: alpha).isGranted)
        }
        #expect(site.bytesWritten == site.file.count)
        #expect(try site.restarted().state.invitation(issuer: issuer)?.joined.count == 500)
    }
}
