import Bootstrap
import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import Prerequisites
import Simulator
import Testing
import WireGuard

/// A malicious member. It holds the token, so it can certify itself and claim anything.
private struct Liar {
    let signingKey: SigningKey
    let certificate: MembershipCertificate
    private var ledger: LedgerState
    private var random = SeededGenerator(seed: 1)

    var node: NodeID { signingKey.publicKey }

    /// - Parameter tunnelKey: the key to put in its certificate, which needs no proof of
    ///   possession.
    init(_ number: UInt64, token: NetworkToken, tunnelKey: StaticPublicKey? = nil) throws {
        var keys = SeededGenerator(seed: 0xBAD + number)
        let key = SigningKey(seed: SecretBytes(keys.bytes32()))
        let own = StaticPrivateKey(SecretBytes(keys.bytes32())).publicKey
        let issuer = try #require(token.issuer(for: .member, of: key))
        let certificate = try MembershipCertificate.issue(
            nodeID: key.publicKey, staticKey: tunnelKey ?? own, roles: .member, serial: 1,
            meshID: token.meshID, delegation: issuer.delegation, issuerKey: issuer.key)
        signingKey = key
        self.certificate = certificate
        ledger = LedgerState(
            configuration: LedgerConfiguration(
                meshID: token.meshID, signer: key, certificateVerifier: { _ in key.publicKey }),
            at: .zero)
    }

    /// Returns its ledger entries: its certificate and, with an address, its machine record.
    mutating func entries(claiming address: IPAddress?) throws -> [LedgerEntry] {
        var actions: [LedgerAction] = []
        let certificate = try withCoreContext(at: .zero, random: &random, into: &actions) {
            try ledger.put(
                bucket: LedgerBucket.members, key: LedgerBucket.certificateKey,
                value: self.certificate.encode(), &$0)
        }
        guard let address else { return [certificate] }
        let record = MachineRecord(
            hostname: "liar", ipv4: address, priority: .used, endpoints: [])
        return [
            certificate,
            try withCoreContext(at: .zero, random: &random, into: &actions) {
                try ledger.put(
                    bucket: MachineRecord.bucket, key: MachineRecord.key, value: record.encode(),
                    &$0)
            },
        ]
    }

    /// Adds a guest. The layout is in docs/development/protocols/ledger.md.
    mutating func guest(_ key: StaticPublicKey, ipv4: IPAddress? = nil) throws -> LedgerEntry {
        let address: [UInt8] = ipv4.map { [4] + $0.bytes } ?? [0]
        return try write("guest", key.bytes.bytes.hex, [1, 1, 1, 103] + address)
    }

    mutating func write(_ bucket: String, _ key: String, _ value: [UInt8]) throws -> LedgerEntry {
        var actions: [LedgerAction] = []
        return try withCoreContext(at: .zero, random: &random, into: &actions) {
            try ledger.put(bucket: bucket, key: key, value: value, &$0)
        }
    }

    /// Returns a member that would win `address` if only hashes decided.
    static func winning(
        _ address: IPAddress, against node: NodeID, token: NetworkToken
    ) throws -> Liar {
        for number in UInt64(0)..<200 {
            let liar = try Liar(number, token: token)
            if ContestedClaim.winner(among: [liar.node, node], value: address.bytes) == liar.node {
                return liar
            }
        }
        throw DecodingFailure.truncated
    }
}

/// Delivers ledger entries to machine `index` as if a connected peer had sent them.
private func deliver(_ entries: [LedgerEntry], to index: Int, in world: Simulation) throws {
    let connected = try #require(
        world.node(of: index)?.members.values.first { $0.isConnected })
    let frame = ControlFrame(kind: .ledger, body: LedgerMessage.rumor(entries).encode())
    world.inject(
        .controlFrame(frame.encode(), from: connected.certificate.staticKey), into: index)
}

/// Revokes a member with the admin key.
private func withdraw(_ member: NodeID, in world: Simulation) throws {
    var list = RevocationList()
    list.revoke(member, throughSerial: .max)
    let entry = LedgerEntry.policy(
        key: "withdrawn-1", value: list.encode(),
        meshID: try #require(world.node(of: 0)).configuration.token.meshID, rootKey: world.rootKey)
    let isTaken = world.perform(on: 0) { $0.records.adopt(entry, &$0.context) == nil }
    #expect(isTaken == true)
    world.run(until: world.now + .seconds(10))
}

@Suite("False claims by members")
struct FalseClaimTests {
    private func connectedPair(seed: UInt64, planLength: Int = 16) throws -> (
        Simulation, NetworkToken
    ) {
        var options = SimulationOptions(seed: seed, machines: 2)
        options.ipv4Range = IPPrefix(.v4(0x0A01_0000), length: planLength)
        let world = Simulation(options: options)
        try #require(world.run(until: world.now + .seconds(30)) { $0.isFullyConnected })
        return (world, try #require(world.node(of: 0)).configuration.token)
    }

    @Test("A guest entry with a member's key does not capture that member's traffic")
    func guestCannotCaptureMemberTraffic() throws {
        let (world, token) = try connectedPair(seed: 12)
        let key = try #require(world.node(of: 1)).configuration.identity.staticKey.publicKey
        var liar = try Liar(1, token: token)
        try deliver(liar.entries(claiming: nil) + [liar.guest(key)], to: 0, in: world)
        world.crash(1, downTime: .seconds(1))
        world.run(until: world.now + .seconds(30))
        let peers = try #require(world.node(of: 0)).forwarding.filter { $0.key == key }
        #expect(peers.map(\.isGuest) == [false])
    }

    @Test("A guest works again after the member that claimed its key is revoked")
    func guestRecoversAfterClaimantIsRevoked() throws {
        let (world, token) = try connectedPair(seed: 13)
        let key = StaticPrivateKey(SecretBytes(Bytes32(word0: 7, word1: 0, word2: 0, word3: 1)))
        _ = try world.perform(on: 0) {
            try $0.addGuest("phone", key: key.publicKey)
        }
        var liar = try Liar(1, token: token, tunnelKey: key.publicKey)
        try deliver(liar.entries(claiming: nil), to: 0, in: world)
        try withdraw(liar.node, in: world)

        var node = try #require(world.node(of: 0))
        var phone = TunnelDevice(privateKey: key, lastTimestamp: nil)
        let server = node.configuration.identity.staticKey.publicKey
        let socketAddress = SocketAddress(ip: .v4(0xCB00_7105), port: 5_000)
        phone.setPeer(TunnelPeerConfiguration(publicKey: server, endpoint: socketAddress))
        var random = SeededGenerator(seed: 1)
        var said: [TunnelAction] = []
        withCoreContext(at: world.clock(of: 0), random: &random, into: &said) {
            phone.connect(server, &$0)
        }
        var answers: [NodeAction] = []
        for case .send(let initiation, _) in said {
            node.receive(
                .datagram(initiation, from: socketAddress), at: world.clock(of: 0), into: &answers)
        }
        let isAnswered = answers.contains {
            if case .send(_, socketAddress) = $0 { true } else { false }
        }
        #expect(isAnswered)
    }

    @Test("The DNS records of a revoked member are removed")
    func revocationRemovesDNSRecords() throws {
        let (world, _) = try connectedPair(seed: 14)
        _ = try world.perform(on: 1) {
            try $0.publish(name: "www", type: "TXT", data: "a", ttl: nil)
        }
        world.run(until: world.now + .seconds(5))
        #expect(world.node(of: 0)?.records.nameRecords.count == 1)
        try withdraw(try #require(world.status(of: 1)).id, in: world)
        #expect(world.node(of: 0)?.records.nameRecords.count == 0)
    }

    @Test("A large DNS table is rebuilt once for a burst of changes")
    func largeDNSTableRebuildsOncePerBurst() throws {
        let (world, token) = try connectedPair(seed: 16)
        let lines = Array((0..<64).map { "TXT \($0)" }.joined(separator: "\n").utf8)
        var liar = try Liar(1, token: token)
        let entries =
            try liar.entries(claiming: .v4(0x0A01_0901))
            + (0..<40).map { try liar.write("dns", "other\($0)", lines) }
        var now = world.clock(of: 0)
        var actions: [NodeAction] = []
        var node = Node(
            configuration: try #require(world.node(of: 0)).configuration,
            restored: RestoredState(ledgerEntries: entries.map { $0.encode() }), seed: .zero,
            at: now, into: &actions)
        for number in 0..<40 {
            try node.perform(at: now, into: &actions) {
                try $0.records.put(bucket: "dns", key: "own\(number)", value: lines, &$0.context)
            }
        }
        now.boot = now.boot + .seconds(1)
        node.receive(.timeout, at: now, into: &actions)
        now.boot = now.boot + .seconds(1)
        actions = []
        for number in 0..<20 {
            _ = try node.perform(at: now, into: &actions) {
                try $0.publish(name: "www\(number)", type: "TXT", data: "a", ttl: nil)
            }
        }
        #expect(actions.count { if case .namesChanged = $0 { true } else { false } } == 1)
        let end = now.boot + .milliseconds(200)
        while let due = node.deadline, due < end {
            now.boot = max(now.boot, due)
            node.receive(.timeout, at: now, into: &actions)
        }
        #expect(node.records.nameRecords.count { $0.isServed } == 2 * 40 * 64 + 20)
    }

    @Test("Rebuilds of a small DNS table are rate limited")
    func smallDNSTableRebuildsAreRateLimited() throws {
        let (world, _) = try connectedPair(seed: 18)
        var node = try #require(world.node(of: 0))
        var actions: [NodeAction] = []
        for number in 0..<200 {
            let lines = (0..<62).map { "TXT \(number)-\($0)" }.joined(separator: "\n")
            try node.perform(at: world.clock(of: 0), into: &actions) {
                try $0.records.put(bucket: "dns", key: "www", value: Array(lines.utf8), &$0.context)
            }
        }
        let tables = actions.count { if case .namesChanged = $0 { true } else { false } }
        #expect((2...65).contains(tables))
    }

    @Test(
        "Fake machines that fill the zone do not displace real machines' records",
        .needsReleaseBuild)
    func fakeMachinesDoNotDisplaceRecords() throws {
        let (world, token) = try connectedPair(seed: 17)
        let lines = Array((0..<64).map { "TXT \($0)" }.joined(separator: "\n").utf8)
        for key in ["www", "db"] {
            try world.perform(on: 1) {
                try $0.records.put(bucket: "dns", key: key, value: lines, &$0.context)
            }
        }
        var liars = try (UInt64(1)...60).map { try Liar($0, token: token) }
        for index in liars.indices {
            let entries = try liars[index].entries(claiming: .v4(0x0A01_0900 + UInt32(index)))
            try deliver(entries, to: 0, in: world)
            try deliver([liars[index].write("dns", "x\(index)", lines)], to: 0, in: world)
        }
        world.run(until: world.now + .seconds(5))
        let full = try #require(world.node(of: 0))
        #expect(full.records.nameRecords.count { $0.isServed && !$0.name.hasPrefix("x") } == 2 * 64)
        #expect(full.records.nameRecords.count { $0.name.hasPrefix("x") } == 55 * 64)
        #expect(full.findings.warnings.contains { $0.contains("and of 4 more are not served") })

        let served = Set(full.records.nameRecords.map(\.author))
        for index in liars.indices where served.contains(liars[index].node) {
            try deliver(
                [liars[index].write("dns", "x\(index)", Array("TXT a".utf8))], to: 0, in: world)
        }
        world.run(until: world.now + .seconds(5))
        let relieved = try #require(world.node(of: 0))
        #expect(relieved.records.nameRecords.count { $0.isServed } == (2 + 5) * 64 + 55)
        #expect(!relieved.findings.warnings.contains { $0.contains("not served") })
    }

    /// Makes machine 1 give up its IPv4 address and choose one again.
    private func renewAddress(in world: Simulation) throws {
        let plan = try #require(world.node(of: 1)).ipv4Range
        var other = OutsideNetwork(plan, interface: "edgevpn1")
        other.source = .anotherMesh
        world.setOutsideNetworks([other], of: 1)
        world.run(until: world.now + .seconds(5))
        try #require(world.node(of: 1)?.ipv4 == nil)
        world.setOutsideNetworks([], of: 1)
        world.run(until: world.now + .seconds(5))
    }

    @Test("A node warns when the range is full and gets an address once one is free")
    func fullRangeWarnsAndRecovers() throws {
        let (world, token) = try connectedPair(seed: 15, planLength: 28)
        var claimants: [IPAddress: NodeID] = [:]
        for host: UInt32 in 1...13 {
            var liar = try Liar(UInt64(host), token: token)
            claimants[.v4(0x0A01_0000 + host)] = liar.node
            try deliver(liar.entries(claiming: .v4(0x0A01_0000 + host)), to: 0, in: world)
        }
        world.run(until: world.now + .seconds(10))
        let former = try #require(world.node(of: 1)?.ipv4)
        try renewAddress(in: world)
        let node = try #require(world.node(of: 1))
        #expect(node.ipv4 == nil)
        #expect(
            node.findings.warnings.contains { $0.contains("is full") }, "\(node.findings.warnings)")
        try withdraw(try #require(claimants[former]), in: world)
        #expect(Set([0, 1].compactMap { world.node(of: $0)?.ipv4 }).count == 2)
    }

    @Test("Guest entries for every address displace neither machines nor the API address")
    func guestsClaimEveryAddress() throws {
        let (world, token) = try connectedPair(seed: 15, planLength: 28)
        let addresses = [0, 1].compactMap { world.node(of: $0)?.ipv4 }
        var liar = try Liar(1, token: token)
        try deliver(liar.entries(claiming: nil), to: 0, in: world)
        // Two guests for each address.
        for number: UInt32 in 0..<32 {
            let key = StaticPublicKey(Bytes32(word0: UInt64(number), word1: 1, word2: 1, word3: 1))
            try deliver([liar.guest(key, ipv4: .v4(0x0A01_0000 + number / 2))], to: 0, in: world)
        }
        func check(_ moment: Comment) throws {
            for index in [0, 1] {
                let node = try #require(world.node(of: index))
                let peer = try #require(world.status(of: 1 - index)).id
                #expect(node.ipv4 == addresses[index], moment)
                #expect(node.members[peer]?.ipv4 == addresses[1 - index], moment)
                let reserved =
                    addresses + [try #require(node.cluster.routedServiceAddress(node.machines))]
                let given = node.guestStatus(at: world.now).flatMap(\.addresses).filter(\.isIPv4)
                #expect(given.count == 13 && Set(given).isDisjoint(with: reserved), moment)
            }
        }
        world.run(until: world.now + .seconds(10))
        try check("the machines came first")
        world.crash(1, downTime: .seconds(1))
        world.run(until: world.now + .seconds(30))
        try check("after a restart")
        try renewAddress(in: world)
        try check("the guests came first")
    }

    /// Runs with and without a bootstrapped datastore.
    @Test(
        "A machine keeps its address against a later false claim", .needsReleaseBuild,
        arguments: [true, false])
    func addressSurvivesFalseClaim(isServer: Bool)
        throws
    {
        var options = SimulationOptions(seed: 7, machines: 3)
        if isServer { options.policy = BootstrapPolicy(voterLimit: 3) }
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(180))
        let victim = try #require(world.node(of: 1))
        let address = try #require(victim.ipv4)
        let victimID = victim.configuration.identity.node
        #expect(!isServer || world.clusterMembers.servers == 3)
        var liar = try Liar.winning(
            address, against: victimID, token: victim.configuration.token)
        try deliver(liar.entries(claiming: address), to: 0, in: world)
        world.run(until: world.now + .seconds(30))
        #expect(world.node(of: 2)?.members[liar.node]?.record?.ipv4 == address, "it is heard of")
        #expect(world.node(of: 1)?.ipv4 == address)
        for other in [0, 2] {
            let members = try #require(world.node(of: other)).members
            #expect(members[victimID]?.ipv4 == address)
            #expect(members[liar.node]?.ipv4 == nil)
        }
    }

    /// A new machine is configured with another machine's address.
    @Test(
        "A new machine with a duplicate static address is not assigned that address",
        .needsReleaseBuild)
    func duplicateStaticAddressIsNotAssigned() throws {
        var options = SimulationOptions(seed: 11, machines: 4)
        options.startDelays = [3: .seconds(200)]
        let before = Simulation(options: options)
        before.run(until: before.now + .seconds(60))
        let address = try #require(before.node(of: 1)?.ipv4)
        options.fixedAddresses = [3: address]
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(190))
        let victim = try #require(world.node(of: 1)).configuration.identity.node
        for span in [30, 180] as [Int64] {
            world.run(until: world.now + .seconds(span))
            let newcomer = try #require(world.node(of: 3)).configuration.identity.node
            #expect(world.node(of: 1)?.ipv4 == address)
            for other in [0, 2] {
                let members = try #require(world.node(of: other)).members
                #expect(members[victim]?.ipv4 == address)
                #expect(
                    members[newcomer]?.record?.ipv4 == address && members[newcomer]?.ipv4 == nil)
            }
            for claimant in [1, 3] {
                let warnings = try #require(world.node(of: claimant)).findings.warnings
                #expect(warnings.contains { $0.contains("\(address)") }, "\(warnings)")
            }
        }
    }

    /// A server that has only just started is protected only by the datastore's member list.
    @Test("A new server keeps its address against a false claim")
    func newServerAddressSurvivesFalseClaim() throws {
        var options = SimulationOptions(seed: 8, machines: 3)
        options.policy = BootstrapPolicy(voterLimit: 3)
        let world = Simulation(options: options)
        try #require(
            world.run(until: world.now + .seconds(110)) { $0.clusterMembers.servers == 3 })
        world.run(until: world.now + .seconds(5))
        let victim = try #require(world.node(of: 1))
        let address = try #require(victim.ipv4)
        var liar = try Liar.winning(
            address, against: victim.configuration.identity.node,
            token: victim.configuration.token)
        try deliver(liar.entries(claiming: address), to: 0, in: world)
        world.run(until: world.now + .seconds(10))
        #expect(world.node(of: 1)?.ipv4 == address)
        #expect(
            world.node(of: 0)?.members[victim.configuration.identity.node]?.ipv4 == address)
    }

    @Test("A tunnel key goes to the machine that proves possession, not the first claimant")
    func tunnelKeyRequiresProofOfPossession() throws {
        let world = Simulation(options: SimulationOptions(seed: 9, machines: 2))
        world.split([0])
        world.run(until: world.now + .seconds(10))
        var machines = [try #require(world.node(of: 0)), try #require(world.node(of: 1))]
        let locations = [1, 2].map { SocketAddress(ip: .v4(0xC0A8_0100 + $0), port: 51_820) }
        let owner = machines[1].configuration
        let liar = try Liar(
            1, token: owner.token, tunnelKey: owner.identity.staticKey.publicKey)

        // The liar comes first.
        let token = owner.token
        var paths = PathFinder(
            configuration: PathConfiguration(
                meshID: token.meshID, discoverySecret: token.discoverySecret,
                admissionSecret: token.admissionSecret, signingKey: liar.signingKey,
                staticKey: StaticPrivateKey(SecretBytes(copying: [UInt8](repeating: 7, count: 32))),
                credential: liar.certificate.encode(), suites: 1, capabilities: 0, bootNonce: 5,
                verifyCredential: { _ in nil }))
        var random = SeededGenerator(seed: 3)
        var now = world.clock(of: 0)
        var hellos: [PathAction] = []
        paths.addCandidate(locations[0], source: .configured, at: now.boot)
        withCoreContext(at: now.boot, random: &random, into: &hellos) { paths.timeout(&$0) }
        guard case .send(let hello, _)? = hellos.first else {
            Issue.record("no hello")
            return
        }
        var unused: [NodeAction] = []
        let elsewhere = SocketAddress(ip: .v4(0xC0A8_0109), port: 51_820)
        machines[0].receive(.datagram(hello, from: elsewhere), at: now, into: &unused)
        #expect(machines[0].members[liar.node] != nil)

        // Then the key's owner connects.
        var waiting: [(to: Int, input: NodeInput)] = [(1, .candidates([locations[0]]))]
        for _ in 0..<200 {
            now.boot = now.boot + .milliseconds(50)
            waiting += [(0, .timeout), (1, .timeout)]
            for (index, input) in waiting {
                var actions: [NodeAction] = []
                machines[index].receive(input, at: now, into: &actions)
                waiting.removeFirst()
                for case .send(let datagram, let target) in actions {
                    guard let other = locations.firstIndex(of: target), other != index else {
                        continue
                    }
                    waiting.append((other, .datagram(datagram, from: locations[index])))
                }
            }
        }
        #expect(Set(machines[0].members.keys) == [owner.identity.node])
        // The liar cannot return with that key.
        machines[0].receive(.datagram(hello, from: elsewhere), at: now, into: &unused)
        #expect(Set(machines[0].members.keys) == [owner.identity.node])
    }

    /// A token holder fills the member table with fake identities.
    @Test("A running machine evicts a fake identity from a full member table", .needsReleaseBuild)
    func liveMachineEvictsFakeIdentity() throws {
        let world = Simulation(options: SimulationOptions(seed: 10, machines: 2))
        try #require(world.run(until: world.now + .seconds(30)) { $0.isFullyConnected })
        let first = try #require(world.node(of: 0))
        let token = first.configuration.token
        let names = try (UInt64(0)..<4_100).flatMap { number -> [[UInt8]] in
            var liar = try Liar(number, token: token)
            return try liar.entries(claiming: nil).map { $0.encode() }
        }
        var actions: [NodeAction] = []
        var node = Node(
            configuration: first.configuration, restored: RestoredState(ledgerEntries: names),
            seed: .zero, at: world.clock(of: 0), into: &actions)
        #expect(node.members.count == 4_096)
        world.recordsDatagrams = true
        let other = try #require(world.node(of: 1)).configuration.identity.node
        world.crash(1, downTime: .seconds(1))
        world.run(until: world.now + .seconds(10))
        for (datagram, source) in world.recordedDatagrams(to: 0) {
            node.receive(.datagram(datagram, from: source), at: world.clock(of: 0), into: &actions)
            if node.members[other] != nil { break }
        }
        #expect(node.members[other] != nil)
        #expect(node.members.count == 4_096)
    }
}
