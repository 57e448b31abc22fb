import AdminLog
import Cryptography
import DNS
import Membership
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

/// Complete nodes that revoke a machine with the admin log.
@Suite("Locking a machine out", .needsReleaseBuild)
struct LockoutTests {
    private func sessions(_ mesh: AdministeredMesh, among machines: [Int]) throws -> [UInt32?] {
        try machines.flatMap { index in
            try machines.map { try mesh.node(index).members[mesh.ids[$0]]?.sending?.localIndex }
        }
    }

    @Test(
        "A revocation removes a member everywhere at once, and the others keep their sessions",
        arguments: [false, true])
    func revocationTakesEffect(isInLedger: Bool) throws {
        let subnet = try #require(IPPrefix(.v4(0xAC10_0700), length: 24))
        let mesh = try AdministeredMesh(seed: 1, machines: 4) {
            $0.offeredNetworks = [2: [subnet], 3: [subnet]]
            $0.acceptedNetworks = [0: [subnet]]
        }
        func router() throws -> Int? {
            let key = try mesh.node(0).forwarding.first { $0.prefixes.contains(subnet) }?.key
            return try (2...3).first {
                try mesh.node($0).configuration.certificate.staticKey == key
            }
        }
        mesh.run(seconds: 10)
        let stolen = try #require(try router())
        let honest = [0, 1, 5 - stolen]
        let before = try sessions(mesh, among: honest)
        func resolves() throws -> Bool {
            let names = try mesh.node(1).names
            let question = DNSQuestion(try #require(DNSName("n\(stolen).\(names.zone)")), .aaaa)
            return names.answer(question)?.answers.isEmpty == false
        }
        #expect(try resolves())

        if isInLedger {
            try mesh.withdraw(mesh.ids[stolen], on: 0)
        } else {
            try mesh.revoke(mesh.ids[stolen], on: 0)
        }
        #expect(try !mesh.knows(mesh.ids[stolen], on: [0]))
        #expect(try mesh.node(0).forwarding.count == 2)
        try mesh.expect(within: 1, "every member enforces and confirms the revocation") {
            let node = try mesh.node(1)
            return try !mesh.knows(mesh.ids[stolen], on: honest)
                && node.trustReport.members.allSatisfy {
                    $0.confirmedDigest == node.adminLog.state.digest && $0.holdsSecret != isInLedger
                }
        }
        #expect(try router() == honest[2])
        #expect(try !resolves())
        #expect(try sessions(mesh, among: honest) == before)
        #expect(try mesh.node(stolen).adminLog.discoverySecret == nil)
    }

    @Test("A stolen disk gets no response with its state, with the token, or as 100 identities")
    func stolenDisk() throws {
        let mesh = try AdministeredMesh(seed: 2, machines: 3, spare: 2)
        let thief = mesh.newKey()
        #expect(try mesh.greet(0, as: thief))
        mesh.world.crash(2)
        mesh.world.writeImage(mesh.world.takeImage(of: 2), to: 3)
        try mesh.revoke(mesh.ids[2], on: 0, dropping: [thief.publicKey])
        try mesh.expect(within: 1, "the revocation spreads") { try mesh.agree(0...1) }

        // The decision must also survive a restart of every member.
        for index in [0, 1, 3, 4] { mesh.start(index) }
        mesh.run(seconds: 30)
        #expect(try mesh.areConnected(0...1))
        for copy in 3...4 {
            let members = try mesh.node(copy).members
            #expect(mesh.ids[0...1].allSatisfy { members[$0]?.sending == nil })
            #expect(try mesh.node(copy).adminLog.state.entries.isEmpty)
        }
        #expect(try mesh.pending(on: 0) == [mesh.id(4)])
        #expect(try !mesh.greet(0, as: thief))
        for host in UInt32(1)...100 { #expect(try !mesh.greet(1, host: host)) }
        #expect(try mesh.pending(on: 1).count == 101)
        #expect(try mesh.areConnected(0...1))
    }

    @Test("A flood of identities does not hide a pending node, which `admit` makes a member")
    func pendingNodeIsAdmitted() throws {
        let mesh = try AdministeredMesh(seed: 3, machines: 2, spare: 1) {
            $0.usesLocalDiscovery = false
        }
        let members = Dictionary(uniqueKeysWithValues: mesh.ids.map { ($0, Credential.token) })
        try mesh.submit(on: 0) { try $0.close(.token, keeping: members, secret: nil) }
        mesh.start(2)
        mesh.run(seconds: 40)
        for _ in 0..<270 { try mesh.greet(0) }
        let (late, pending) = (try mesh.id(2), try mesh.node(0).trustReport.pending)
        #expect(pending.count == 256)
        let entry = try #require(pending.first { $0.id == late })
        #expect(entry.credential == .token && entry.address?.ip == .v4(0xC0A8_0003))
        #expect(entry.firstSeen < entry.lastSeen)

        try mesh.submit(on: 1) { try $0.admit([late]) }
        try mesh.expect(within: 3, "the admitted node joins") {
            try mesh.areConnected(0...2) && mesh.agree(0...2)
        }
        #expect(try !mesh.pending(on: 0).contains(late))
    }

    @Test("A member that was off or is restored from a backup catches up, and keeps first contacts")
    func withheldEntries() throws {
        let mesh = try AdministeredMesh(seed: 4, machines: 4)
        let contacts = try mesh.node(1).trustReport.members.filter { $0.id != mesh.ids[3] }
        mesh.world.crash(1)
        let backup = mesh.world.takeImage(of: 1)
        try mesh.revoke(mesh.ids[3], on: 0)
        mesh.run(seconds: 60)
        #expect(try mesh.node(0).trustReport.members.count { !$0.holdsSecret } == 1)

        // The second time, the others still hold a session with the member.
        for _ in 0..<2 {
            mesh.world.crash(1)
            mesh.world.writeImage(backup, to: 1, as: .generated)
            mesh.start(1)
            #expect(try mesh.knows(mesh.ids[3], on: [1]))
            try mesh.expect(within: 5, "the member catches up") {
                try mesh.areConnected(0...2) && mesh.node(1).adminLog.discoverySecret != nil
            }
            mesh.run(seconds: 5)
        }
        #expect(
            try mesh.node(1).trustReport.members.map(\.firstContact)
                == contacts.map(\.firstContact))
        #expect(mesh.world.storedState(of: 1).adminLog?.discoverySecret != nil)
    }

    @Test("A revocation is stored before it is sent")
    func revocationIsStoredBeforeSending() throws {
        let mesh = try AdministeredMesh(seed: 5, machines: 3)
        let command = try mesh.signer(on: 0, key: mesh.root)
            .withdraw([mesh.ids[2]], secret: mesh.newSecret())
        var (node, actions) = (try mesh.node(0), [NodeAction]())
        _ = node.perform(at: mesh.world.clock(of: 0), into: &actions) {
            $0.trust.submit(command, &$0.context)
        }
        guard case .persist(.discoverySecret)? = actions.first,
            case .persist(.adminLog)? = actions.dropFirst().first
        else { throw Unexpected(actions: "\(actions.prefix(2))") }
    }

    private struct Unexpected: Error { let actions: String }

    @Test("A node that learns of its own exclusion reports it, and passes the entry on")
    func ownStatus() throws {
        let mesh = try AdministeredMesh(seed: 6, machines: 3)
        try mesh.revoke(mesh.ids[2], on: 2)
        #expect(try mesh.node(2).trustReport.ownStatus == .revoked)
        #expect(mesh.world.status(of: 2)?.problems.map(\.code) == ["node-revoked"])
        try mesh.expect(within: 1, "the others drop the node") { try mesh.areConnected(0...1) }
        #expect(mesh.world.status(of: 1)?.warnings == [])

        try mesh.submit(on: 1) { try $0.close(.token, keeping: [mesh.ids[0]: .token], secret: nil) }
        let warning = try #require(mesh.world.status(of: 1)?.warnings.first)
        #expect(warning.contains("admit \(mesh.ids[1])"))
    }

    private func findings(_ mesh: AdministeredMesh, on index: Int) throws -> [Diagnostic] {
        var status = try #require(mesh.world.status(of: index))
        try mesh.node(index).findings.add(to: &status)
        return status.diagnostics
    }

    @Test("A revoked machine and a newcomer that accept each other report that they are locked out")
    func lockedOutTogether() throws {
        let mesh = try AdministeredMesh(seed: 6, machines: 3, spare: 1)
        mesh.world.shutDown(2)
        try mesh.revoke(mesh.ids[2], on: 0)
        mesh.run(seconds: 10)
        mesh.start(2)
        mesh.start(3)
        mesh.run(seconds: 90)
        for index in 0...3 {
            let found = try findings(mesh, on: index)
            #expect(found.contains { $0.has(.lockedOut) } == (index >= 2), "\(index): \(found)")
        }
    }

    @Test("The last member after a revocation is not advised to admit itself")
    func lastMember() throws {
        let mesh = try AdministeredMesh(seed: 6, machines: 2)
        try mesh.revoke(mesh.ids[1], on: 0)
        let finding = try #require(try findings(mesh, on: 0).first { $0.has(.noPeers) })
        #expect(!finding.remedy.text.contains("admit"))
    }

    @Test("Revocations from both sides of a partition merge, and their closings intersect")
    func partition() throws {
        let mesh = try AdministeredMesh(seed: 7, machines: 4, spare: 1)
        mesh.world.split([0, 2])
        try mesh.revoke(mesh.ids[2], on: 0)
        mesh.start(4)
        let late = try mesh.id(4)
        try mesh.expect(within: 10, "a node joins the far side") { try mesh.knows(late, on: [1]) }
        try mesh.revoke(mesh.ids[3], on: 1)
        #expect(try mesh.knows(mesh.ids[2], on: [1]))

        mesh.world.rejoin()
        try mesh.expect(within: 30, "the sides merge") { try mesh.areConnected(0...1) }
        #expect(try mesh.pending(on: 1) == [late])
        try mesh.submit(on: 0) { try $0.admit([late]) }
        try mesh.expect(within: 25, "the late node returns") { try mesh.areConnected([0, 1, 4]) }
    }

    @Test("Revoking a sponsor voids the joins that it granted to a thief")
    func stolenSponsor() throws {
        let mesh = try AdministeredMesh(seed: 8, machines: 3)
        let key = mesh.newKey()
        let issuer = mesh.issuer(key, signedBy: key, roles: [.member, .voter])
        let (honest, thief, surplus) = (mesh.newKey(), mesh.newKey(), mesh.newKey())
        #expect(try !mesh.greet(0, as: honest, issuer: issuer))
        try mesh.submit(on: 2) {
            try $0.invite(issuer: key.publicKey, uses: 2, lifetime: nil, sponsors: [mesh.ids[2]])
        }
        var log = try mesh.node(2).adminLog
        let sponsor = try mesh.node(2).configuration.identity.signingKey
        var unused: [AdminLogAction] = []
        for node in [honest, thief, surplus] {
            _ = log.sponsor(
                node.publicKey, issuer: key.publicKey, key: sponsor, at: mesh.world.clock(of: 2),
                into: &unused)
        }
        mesh.importEntries(log.exportedEntries, on: 2)
        try mesh.expect(within: 1, "the joins spread") { try mesh.agree(0...2) }
        #expect(try !mesh.greet(1, as: thief, issuer: issuer, roles: [.member, .voter], host: 2))
        #expect(try mesh.greet(0, as: honest, issuer: issuer))
        #expect(try mesh.greet(0, as: thief, issuer: issuer, host: 2))
        // The third node only receives a notice that the invitation is used up.
        try mesh.greet(0, as: surplus, issuer: issuer, host: 3)
        let members = try mesh.node(0).members
        #expect(
            [honest, thief, surplus].map { members[$0.publicKey] != nil } == [true, true, false])

        try mesh.revoke(mesh.ids[2], on: 0, dropping: [thief.publicKey])
        #expect(try Set(mesh.node(0).members.keys) == [mesh.ids[1], honest.publicKey])
        #expect(try !mesh.greet(0, as: thief, issuer: issuer, host: 2))
    }

    @Test("A node without the admin log stays a member, and is no way in for a closed token")
    func earlierRelease() throws {
        let mesh = try AdministeredMesh(seed: 9, machines: 4, spare: 1)
        mesh.world.machinesWithoutAdminLog = [2]
        let before = try sessions(mesh, among: [0, 1, 2])
        try mesh.revoke(mesh.ids[3], on: 0)
        mesh.start(4)
        mesh.run(seconds: 30)
        let intruder = try mesh.id(4)
        #expect(try mesh.knows(intruder, on: [2]) && mesh.knows(mesh.ids[3], on: [2]))
        #expect(try !mesh.knows(intruder, on: 0...1) && !mesh.knows(mesh.ids[3], on: 0...1))
        #expect(try sessions(mesh, among: [0, 1, 2]) == before)

        // The ledgers differ for good, which must neither stop nor flood their synchronization.
        let sent = mesh.world.traffic[2].bytes
        mesh.world.write([1], key: "old", on: 2)
        try mesh.withdraw(mesh.ids[3], on: 0)
        mesh.run(seconds: 60)
        #expect(try mesh.node(0).ledgerEntries(bucket: "users").count == 1)
        #expect(try !mesh.knows(mesh.ids[3], on: [2]))
        #expect(mesh.world.traffic[2].bytes - sent < 60 * 2_000)
    }

    @Test(
        "Fifty members, some behind relays, enforce a revocation within ten seconds",
        .needsReleaseBuild)
    func fiftyMembers() throws {
        let mesh = try AdministeredMesh(seed: 10, machines: 50) {
            $0.usesLocalDiscovery = false
            $0.nats = (0..<50).map { $0 < 40 ? nil : $0 < 45 ? .symmetric : .portRestricted }
            $0.faults.delay = .milliseconds(10)...(.milliseconds(40))
            $0.faults.loss = 0.02
        }
        func channels() throws -> Int {
            try (0..<40).reduce(0) { try $0 + mesh.node($1).relaying.carried.count }
        }
        let stolen = try #require(
            try (41..<50).first { try !mesh.node($0).relaying.ended.isEmpty })
        let (honest, before, start) = (
            (0..<50).filter { $0 != stolen }, try channels(), mesh.world.now
        )
        let address = try #require(mesh.world.status(of: stolen)?.observed.first?.ip)

        try mesh.revoke(mesh.ids[stolen], on: 40)
        try mesh.expect(within: 10, "every member drops the machine") {
            try honest.allSatisfy { try mesh.node($0).members[mesh.ids[stolen]] == nil }
        }
        print("measured: a revocation reaches 49 members in \(mesh.world.now - start)")
        #expect(before > 0)
        for relay in honest {
            let carried = try mesh.node(relay).relaying.carried
            #expect(!carried.contains { $0.first.ip == address || $0.second.ip == address })
        }
    }
}
