import AdminLog
import Bootstrap
import Cryptography
import Membership
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Joining with an invitation", .needsReleaseBuild)
struct InvitationTests {
    @Test("An invited node joins through a member that is not its sponsor", arguments: 1...3)
    func joinsThroughNonSponsor(seed: Int) throws {
        let mesh = try InvitedMesh(seed: UInt64(seed), members: 2, invited: 1)
        let invitation = try mesh.invite(sponsors: [1])
        mesh.start([2], with: invitation)
        mesh.run(2)
        #expect(mesh.exchangePackets(2, 0), "\(mesh.world.traceTail())")
        mesh.run(5)
        #expect(mesh.world.isFullyConnected && mesh.world.ledgersAgree)
        #expect(mesh.warning(2) == "")
        let joins = try mesh.node(2).adminLog.state.entries.values.filter {
            $0.signer != mesh.token.root
        }
        #expect(joins.map(\.signer) == [try mesh.id(1)])

        // A member needs neither its sponsor nor another use to return.
        mesh.world.crash(1)
        mesh.world.crash(2, downTime: .seconds(1))
        mesh.run(5)
        #expect(mesh.exchangePackets(2, 0))
    }

    @Test("An invited node joins over a lossy network", arguments: 1...4)
    func joinsOverLossyNetwork(seed: Int) throws {
        let mesh = try InvitedMesh(seed: UInt64(seed), members: 2, invited: 1) {
            $0.faults.loss = 0.25
            $0.faults.duplication = 0.1
        }
        mesh.start([2], with: try mesh.invite(uses: 2, sponsors: [1]))
        let hasJoined = mesh.world.run(until: mesh.world.now + .seconds(120)) {
            $0.isFullyConnected && $0.ledgersAgree
        }
        #expect(hasJoined, "\(mesh.world.traceTail())")
    }

    @Test("An invited node joins from behind a NAT after ownership was transferred")
    func joinsAfterOwnershipTransfer() throws {
        let mesh = try InvitedMesh(members: 2, invited: 1) {
            $0.nats = [nil, nil, .portRestricted]
        }
        let (owner, objects) = (mesh.newKey(), try mesh.node(0).trustReport.ownerObjects)
        for index in 0...1 {
            mesh.world.crash(index, downTime: .zero)
            mesh.world.changeSettings(of: index) { $0.owner = owner.publicKey }
        }
        mesh.run(5)
        // Without the previous owner's signature, only the owner in the invitation is trusted.
        try mesh.submit(key: owner) {
            try $0.takeOwnership(from: nil, keeping: objects, appointing: [], secret: nil)
        }
        mesh.start([2], with: try mesh.invite(key: owner))
        mesh.run(20)
        #expect(try mesh.node(2).adminLog.state.owner == owner.publicKey)
        #expect(mesh.world.isFullyConnected, "\(mesh.world.traceTail())")
    }

    @Test("A transfer without the previous key closes earlier invitations and keeps their members")
    func transferClosesInvitations() throws {
        let mesh = try InvitedMesh(members: 1, invited: 2)
        let invitation = try mesh.invite(uses: 2)
        mesh.start([1], with: invitation)
        mesh.run(15)
        let (owner, objects) = (mesh.newKey(), try mesh.node(0).trustReport.ownerObjects)
        for index in 0...1 {
            mesh.world.crash(index, downTime: .zero)
            mesh.world.changeSettings(of: index) { $0.owner = owner.publicKey }
        }
        mesh.run(5)
        try mesh.submit(key: owner) {
            try $0.takeOwnership(from: nil, keeping: objects, appointing: [], secret: nil)
        }
        mesh.start([2], with: invitation)
        mesh.run(30)
        #expect(try Set(mesh.node(0).members.keys) == [mesh.id(1)])
        #expect(mesh.exchangePackets(0, 1), "\(mesh.world.traceTail())")
        #expect(mesh.warning(2).contains("older than the mesh's owner key"))

        // The node ignores the new owner's admission, so its release stays unknown.
        let late = try mesh.id(2)
        try mesh.submit(key: owner) { try $0.admit([late], assigning: [:]) }
        mesh.run(30)
        #expect(try mesh.node(0).members.values.allSatisfy { !$0.isOutdated })

        let earlier = try #require(invitation.invitationIssuer)
        let later = try #require(try mesh.invite(key: owner).invitationIssuer)
        let log = try mesh.node(0).adminLog.state
        #expect(log.needsOwnerSetting(with: .token))
        #expect(log.needsOwnerSetting(with: .invitation(issuer: earlier)))
        #expect(!log.needsOwnerSetting(with: .invitation(issuer: later)))
    }

    @Test("A node with a closed invitation does not report its neighbor as a different mesh")
    func closedInvitationOnLAN() throws {
        let mesh = try InvitedMesh(members: 1, invited: 1) { $0.usesLocalDiscovery = true }
        let invitation = try mesh.invite()
        let issuer = try #require(invitation.invitationIssuer)
        let secret = SecretBytes(try mesh.id(0).bytes)
        try mesh.submit { try $0.close(.invitation(issuer: issuer), keeping: [:], secret: nil) }
        try mesh.submit { try $0.close(.token, keeping: mesh.credentials(), secret: secret) }
        mesh.run(10)
        mesh.start([1], with: invitation)
        mesh.run(20)
        let problems = try mesh.node(1).findings.problems
        #expect(problems.contains { $0.has(.notJoined) }, "\(problems)")
        #expect(!problems.contains { $0.has(.differentMesh) })
    }

    @Test("An invited node has no member and no route until its log has its join")
    func noPacketsBeforeJoin() throws {
        let mesh = try InvitedMesh(members: 2, invited: 1) {
            $0.faults.delay = .milliseconds(40)...(.milliseconds(50))
        }
        mesh.start([2], with: try mesh.invite())
        var sawRestrictedSession = false
        for _ in 0..<300 where try mesh.node(2).ownStatus != .member {
            let node = try mesh.node(2)
            #expect(node.members.isEmpty && node.forwarding.allSatisfy(\.prefixes.isEmpty))
            if node.forwarding.contains(where: { $0.sending != nil }) {
                sawRestrictedSession = true
            }
            mesh.world.run(until: mesh.world.now + .milliseconds(10))
        }
        #expect(sawRestrictedSession)
        #expect(mesh.exchangePackets(2, 0))
    }

    @Test(
        "An invitation with one use admits exactly one of 20 racing machines",
        arguments: [false, true])
    func race(isPartitioned: Bool) throws {
        let mesh = try InvitedMesh(members: 2, invited: 20)
        let (invitation, racers) = (try mesh.invite(sponsors: [1]), 2..<22)
        if isPartitioned { mesh.world.split(Set([1] + racers.prefix(10))) }
        mesh.start(racers, with: invitation, peers: [0, 1])
        mesh.run(30)
        if isPartitioned {
            #expect(mesh.warning(21).contains("no sponsor"))
            mesh.world.rejoin()
            mesh.run(45)
        }
        let winners = try racers.filter { try mesh.node($0).ownStatus == .member }
        try #require(winners.count == 1)
        for racer in racers {
            #expect(mesh.exchangePackets(racer, 0) == winners.contains(racer))
            #expect(mesh.warning(racer).contains("no uses left") != winners.contains(racer))
        }
        #expect(try mesh.node(0).members.count == 2 && mesh.node(1).members.count == 2)
    }

    @Test("An expired invitation admits no machine, and its members stay")
    func expiry() throws {
        let mesh = try InvitedMesh(members: 2, invited: 2)
        let invitation = try mesh.invite(uses: 2, lifetime: .seconds(20), sponsors: [1])
        mesh.start([2], with: invitation)
        mesh.run(25)
        mesh.start([3], with: invitation)
        mesh.run(20)
        #expect(mesh.exchangePackets(2, 0) && !mesh.routes(0, to: 3))
        #expect(try mesh.remainingUses(of: invitation) == 1)
        #expect(mesh.warning(3).contains("has expired"))
        #expect(mesh.world.trace.count { $0.contains("n3: this machine's invitation has") } == 1)
    }

    @Test("A node on the LAN keeps trying until its sponsor returns", arguments: [200, 203, 207])
    func sponsorReturns(afterSeconds absence: Int) throws {
        let mesh = try InvitedMesh(members: 2, invited: 1) { $0.usesLocalDiscovery = true }
        let invitation = try mesh.invite(sponsors: [1])
        mesh.world.shutDown(1)
        mesh.start([2], with: invitation)
        mesh.run(absence)
        #expect(mesh.warning(2).contains("no sponsor"))
        mesh.world.separate([1, 2])
        mesh.world.crash(1, downTime: .zero)
        mesh.run(15)
        #expect(mesh.exchangePackets(2, 0), "\(mesh.world.traceTail())")
    }

    @Test(
        "A waiting node joins when its invitation is handed over to another sponsor",
        arguments: 1...4)
    func sponsorIsReplaced(seed: Int) throws {
        let mesh = try InvitedMesh(seed: UInt64(seed), members: 3, invited: 1)
        let invitation = try mesh.invite(sponsors: [1])
        mesh.world.shutDown(1)
        mesh.start([3], with: invitation)
        mesh.run(20)
        #expect(mesh.warning(3).contains("forget"))
        try mesh.submit {
            try $0.handOverInvitations(to: mesh.id(2), staying: [mesh.id(0), mesh.id(2)])
        }
        mesh.run(15)
        #expect(mesh.exchangePackets(3, 0), "\(mesh.world.traceTail())")
    }

    @Test("Each machine of a fleet spends one use, although it reaches both sponsors")
    func fleet() throws {
        let mesh = try InvitedMesh(members: 2, invited: 6)
        let invitation = try mesh.invite(uses: 20, sponsors: [0, 1])
        mesh.start(2..<8, with: invitation, peers: [0, 1])
        mesh.run(15)
        #expect(mesh.world.isFullyConnected, "\(mesh.world.traceTail())")
        #expect(try mesh.remainingUses(of: invitation) == 14)
    }

    @Test("Two sponsors in different partitions grant only their own uses")
    func partitionedSponsors() throws {
        let mesh = try InvitedMesh(members: 2, invited: 6)
        let invitation = try mesh.invite(uses: 4, sponsors: [0, 1])
        mesh.world.split([1, 2, 3, 4])
        mesh.start(2..<8, with: invitation, peers: [0, 1])
        mesh.run(45)
        #expect((2...4).count { mesh.exchangePackets($0, 1) } == 2)
        #expect((5...7).count { mesh.exchangePackets($0, 0) } == 2)
        mesh.world.rejoin()
        mesh.run(45)
        #expect(try mesh.node(0).members.count == 5 && mesh.node(1).members.count == 5)
    }

    @Test("A closed invitation keeps its members, and other machines get no response")
    func closing() throws {
        let mesh = try InvitedMesh(members: 2, invited: 2)
        let invitation = try mesh.invite(uses: 5)
        mesh.start([2], with: invitation)
        mesh.run(5)
        let credential = Credential.invitation(issuer: try #require(invitation.invitationIssuer))
        try mesh.submit { try $0.close(credential, keeping: mesh.credentials(), secret: nil) }
        mesh.world.recordsDatagrams = true
        mesh.start([3], with: invitation)
        mesh.run(20)
        #expect(mesh.exchangePackets(2, 0) && mesh.exchangePackets(2, 1))
        #expect(mesh.world.recordedDatagrams(to: 3).isEmpty)
        #expect(mesh.warning(3).contains("no member has responded"))

        try mesh.submit { try $0.admit([mesh.id(3)]) }
        mesh.run(15)
        #expect(mesh.exchangePackets(3, 0))
    }

    @Test("A sponsor that was restored from a backup synchronizes before it grants a use")
    func restoredSponsor() throws {
        let mesh = try InvitedMesh(members: 2, invited: 2) {
            $0.faults.delay = .milliseconds(100)...(.milliseconds(110))
        }
        let invitation = try mesh.invite(sponsors: [1])
        mesh.run(2)
        let backup = mesh.world.takeImage(of: 1)
        mesh.start([2], with: invitation)
        mesh.run(10)
        mesh.world.crash(1)
        mesh.world.writeImage(backup, to: 1, as: .generated)
        mesh.world.crash(1, downTime: .zero)
        mesh.start([3], with: invitation, peers: [1])
        mesh.run(30)
        #expect(mesh.world.trace.count { $0.contains("joined with invitation") } == 1)
        #expect(mesh.exchangePackets(2, 1) && mesh.warning(3).contains("no uses left"))

        let latecomer = try mesh.id(3)
        #expect(mesh.warning(3).contains("`edgevpn-swift admit \(latecomer)`"))
        try mesh.submit { try $0.admit([latecomer]) }
        mesh.run(30)
        #expect(mesh.exchangePackets(3, 1))
    }

    @Test("Revoking a stolen sponsor removes the identities that it let join")
    func stolenSponsor() throws {
        let mesh = try InvitedMesh(members: 2, invited: 4)
        let invitation = try mesh.invite(uses: 3, sponsors: [1])
        mesh.start([2], with: invitation)
        mesh.run(5)
        let honest = try mesh.credentials()
        mesh.start(3...5, with: invitation, peers: [0, 1])
        mesh.run(10)
        #expect((3...5).count { mesh.exchangePackets($0, 0) } == 2)

        try mesh.submit { try $0.revoke([mesh.id(1): .token], keeping: honest, secret: nil) }
        mesh.run(40)
        #expect(try Array(mesh.node(0).members.keys) == [mesh.id(2)])
        #expect(try Array(mesh.node(2).members.keys) == [mesh.id(0)])
        #expect(mesh.exchangePackets(2, 0))
    }

    @Test(
        "A returning member that reaches only an invited node pulls the log and accepts it",
        arguments: [false, true], [false, true])
    func returningMember(knowsInvitation: Bool, isContacted: Bool) throws {
        let mesh = try InvitedMesh(members: 2, invited: 1)
        if !knowsInvitation { mesh.world.crash(1) }
        let invitation = try mesh.invite()
        mesh.world.crash(1)
        mesh.start([2], with: invitation)
        mesh.run(60)
        mesh.world.crash(0)
        mesh.world.crash(1, downTime: .zero)
        mesh.run(1)
        let (caller, callee) = isContacted ? (2, 1) : (1, 2)
        mesh.world.inject(.candidates([mesh.address(callee)]), into: caller)
        mesh.run(5)
        #expect(mesh.exchangePackets(1, 2), "\(mesh.world.traceTail())")
    }

    @Test("A restricted session with a peer that is not a member serves no entry and ends")
    func falseInvitation() throws {
        // Machine 1 sponsors an invitation of an admin that machine 0 has dismissed.
        let mesh = try InvitedMesh(members: 2, invited: 1)
        let admin = mesh.newKey()
        try mesh.submit { try $0.appoint(admin.publicKey) }
        mesh.run(1)
        mesh.world.split([0])
        try mesh.submit { try $0.dismiss(admin.publicKey, omitting: [], keeping: [:], secret: nil) }
        let issuer = mesh.newKey()
        try mesh.submit(on: 1, key: admin) {
            try $0.invite(issuer: issuer.publicKey, uses: 1, lifetime: nil, sponsors: [mesh.id(1)])
        }
        let invitation = mesh.token.invitation(issuerKey: issuer, owner: mesh.token.root)
        mesh.start([2], with: invitation, peers: [1])
        mesh.run(30)
        try #require(mesh.exchangePackets(1, 2))

        mesh.world.crash(1)
        mesh.world.rejoin()
        mesh.world.inject(.candidates([mesh.address(2)]), into: 0)
        mesh.run(5)
        let node = try mesh.node(0)
        #expect(node.drops["restricted session", default: 0] > 0)
        #expect(try node.members[mesh.id(2)] == nil && !mesh.routes(0, to: 2))
        #expect(try mesh.node(2).adminLog.state.dismissed.isEmpty)
        mesh.world.crash(2)
        mesh.run(31)
        #expect(try mesh.node(0).forwarding.count == 1)
    }

    @Test("Invited machines never bootstrap a cluster, and join one that exists")
    func noBootstrap() throws {
        let mesh = try InvitedMesh(members: 1, invited: 3, policy: BootstrapPolicy(voterLimit: 3))
        mesh.start(1...3, with: try mesh.invite(uses: 3))
        mesh.run(60)
        #expect(mesh.world.isFullyConnected)
        for index in 1...3 {
            let node = try mesh.node(index)
            #expect(
                node.configuration.certificate.roles == .member
                    && node.cluster.bootstrapping.view.owner == nil)
        }

        let ready = try InvitedMesh(members: 1, invited: 2) { $0.namesFounder = true }
        ready.start(1...2, with: try ready.invite(uses: 2))
        let hasJoined = ready.world.run(until: ready.world.now + .seconds(120)) {
            $0.clusterMembers.servers + $0.clusterMembers.agents == 3
        }
        #expect(hasJoined && ready.world.safetyViolations == [], "\(ready.world.traceTail())")
    }

    @Test("Only a machine that is not a member replaces its certificate for another token")
    func replacedToken() throws {
        let mesh = try InvitedMesh(members: 2, invited: 3)
        try mesh.submit { try $0.close(.token, keeping: mesh.credentials(), secret: nil) }
        let (first, second) = (try mesh.invite(), try mesh.invite())
        mesh.start([2], with: first)
        mesh.run(5)
        mesh.start([3], with: first)
        mesh.start([4], with: mesh.token)
        mesh.run(5)
        func superseded(by token: NetworkToken) throws -> [Int] {
            try (0...4).filter {
                token.supersedes(
                    try mesh.node($0).configuration.certificate,
                    restored: mesh.world.storedState(of: $0))
            }
        }
        #expect(try superseded(by: second) == [3, 4])
        #expect(try superseded(by: first) == [4])
        #expect(try superseded(by: mesh.token) == [3])
    }
}
