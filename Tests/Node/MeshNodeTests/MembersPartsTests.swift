import Cryptography
import Membership
import MeshBase
import MeshNode
import Testing

private func time(_ seconds: Int) -> BootInstant { .zero + Duration.seconds(seconds) }

/// Issues the certificates of numbered machines.
private struct Issuer {
    let token: NetworkToken

    init() throws {
        var random = SeededGenerator(seed: 1)
        token = try NetworkToken.make(TokenRequest(), random: &random).token
    }

    func identity(_ number: Int) -> NodeIdentity {
        var random = SeededGenerator(seed: UInt64(1_000 + number))
        return NodeIdentity(
            signingSeed: SecretBytes(random.bytes32()), staticSecret: SecretBytes(random.bytes32()))
    }

    func node(_ number: Int) -> NodeID { identity(number).node }

    func key(_ number: Int) -> StaticPublicKey { identity(number).staticKey.publicKey }

    func certificate(_ number: Int, keyOf owner: Int? = nil) throws -> MembershipCertificate {
        let issuer = try #require(token.issuer(for: .member))
        return try MembershipCertificate.issue(
            nodeID: node(number), staticKey: key(owner ?? number), roles: .member, serial: 1,
            meshID: token.meshID, delegation: issuer.delegation, issuerKey: issuer.key)
    }

    /// Returns a table in which these machines are alive.
    func table(_ numbers: some Sequence<Int>) throws -> MemberTable {
        var table = MemberTable()
        for number in numbers {
            var member = Member(certificate: try certificate(number), at: .zero)
            member.state = .alive
            table[member.certificate.nodeID] = member
        }
        return table
    }
}

@Suite("The schedule of searches for members") struct MemberSearchScheduleTests {
    @Test("A search is due every 20 seconds, and later on an overloaded node")
    func regularSearches() {
        var schedule = MemberSearchSchedule(at: .zero)
        let due = [19, 20, 21].map { schedule.begin(grace: .zero, at: time($0)) }
        #expect(due == [false, true, false])
        #expect(schedule.deadline == time(40))

        _ = schedule.begin(grace: .seconds(16), at: time(40))
        #expect(schedule.deadline == time(62))
    }

    @Test("Each change postpones the early search, but not the regular one")
    func earlySearches() {
        var schedule = MemberSearchSchedule(at: .zero)
        schedule.searchSoon(grace: .zero, at: time(1))
        #expect(schedule.deadline == time(3))
        schedule.searchSoon(grace: .seconds(8), at: time(2))
        #expect(schedule.deadline == time(6))
        schedule.searchSoon(grace: .zero, at: time(19))
        #expect(schedule.deadline == time(20))

        _ = schedule.begin(grace: .zero, at: time(20))
        #expect(schedule.deadline == time(40))
    }

    @Test(
        "The pause grows with a neighbor's absence, up to ten minutes",
        arguments: [
            (599, false, 0), (600, false, 60), (9_000, false, 600), (45, true, 45),
            (601, true, 600),
        ])
    func pauses(absence: Int, isLeftToReturn: Bool, expected: Int) {
        let pause = MemberSearchSchedule.pause(
            after: .seconds(absence), isLeftToReturn: isLeftToReturn)
        #expect(pause == .seconds(expected))
    }
}

@Suite("Pending pings") struct PendingPingsTests {
    @Test("A ping has one round-trip time, and expires after a minute")
    func pingsFinishOnceOrExpire() {
        var pings = PendingPings()
        for id in 1...3 { pings.begin(UInt32(id), at: time(id)) }
        #expect(pings.deadline == time(61))

        pings.expire(at: time(61))
        let ids: [UInt32] = [1, 2, 2]
        let roundTrips = ids.map { pings.finish($0, at: time(61)) }
        #expect(roundTrips == [nil, .seconds(59), nil])
        #expect(pings.deadline == time(63))
    }
}

@Suite("The holders of tunnel keys") struct TunnelKeysTests {
    private let issuer: Issuer
    private var keys: TunnelKeys

    init() throws {
        issuer = try Issuer()
        keys = TunnelKeys(own: issuer.key(0), token: issuer.token, suites: .chaCha20Poly1305)
        keys.assign(issuer.key(1), to: issuer.node(1))
    }

    @Test("A member's key can be contested once, and this node's key never")
    mutating func claims() throws {
        let rival = try issuer.certificate(2, keyOf: 1)
        #expect(keys.claim(of: try issuer.certificate(1)) == .available)
        #expect(keys.claim(of: try issuer.certificate(2)) == .available)
        #expect(keys.claim(of: try issuer.certificate(2, keyOf: 0)) == .taken)
        #expect(keys.claim(of: rival) == .contestable(holder: issuer.node(1)))

        _ = keys.addClaimant(rival)
        #expect(keys.claim(of: rival) == .taken)
        keys.assign(issuer.key(1), to: nil)
        #expect(keys.claim(of: rival) == .available)
    }

    @Test("The 65th claimant evicts the oldest")
    mutating func claimantsAreBounded() throws {
        let rivals = try (2...66).map { try issuer.certificate($0, keyOf: 1) }
        let evicted = rivals.compactMap { keys.addClaimant($0) }
        #expect(evicted == [issuer.node(2)])

        let removed = [2, 3, 3].map(issuer.node).map { keys.removeClaimant($0) }
        #expect(removed == [nil, rivals[1], nil])
    }
}

@Suite("The selection of neighbors") struct NeighborhoodTests {
    private let issuer: Issuer
    private var neighborhood: Neighborhood

    init() throws {
        issuer = try Issuer()
        neighborhood = Neighborhood(node: issuer.node(0), voterLimit: nil)
    }

    @Test("In a small mesh, every member is a neighbor except a visitor that is offline")
    mutating func smallMesh() throws {
        var table = try issuer.table(1...3)
        table[issuer.node(2)]?.state = .dead
        table[issuer.node(3)]?.state = .dead
        table[issuer.node(3)]?.facts.isVisitor = true
        neighborhood.select(in: table, at: .zero)
        #expect(neighborhood.selected == [1, 2].map(issuer.node).sorted())
    }

    @Test("A metered member is a neighbor only of its home relay, until that relay fails")
    mutating func meteredMembers() throws {
        var table = try issuer.table(1...3)
        table[issuer.node(2)]?.facts.homeRelay = issuer.node(0)
        table[issuer.node(3)]?.facts.homeRelay = issuer.node(1)
        neighborhood.select(in: table, at: .zero)
        #expect(neighborhood.selected == [1, 2].map(issuer.node).sorted())

        table[issuer.node(1)]?.state = .dead
        #expect(neighborhood.wantsSession(with: issuer.node(3), in: table))
    }

    @Test("In a large mesh, a node wants sessions only with the members that it has selected")
    mutating func largeMesh() throws {
        let table = try issuer.table(1...60)
        neighborhood.select(in: table, at: .zero)
        let wanted = (1...60).map(issuer.node).filter {
            neighborhood.wantsSession(with: $0, in: table)
        }
        #expect(wanted.sorted() == neighborhood.selected)
        #expect((4..<30).contains(wanted.count))
    }

    @Test("A node that leaves has no neighbors")
    mutating func leaving() throws {
        let table = try issuer.table(1...3)
        neighborhood.leave()
        neighborhood.select(in: table, at: .zero)
        #expect(neighborhood.selected.isEmpty)
        #expect(!neighborhood.wantsSession(with: issuer.node(1), in: table))
    }
}
