import Consensus
import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import Simulator

/// What sixteen members write, claim and say to one node of a founded mesh, in any order, with time that
/// passes and restarts from its own disk in between. Everything that they write has a valid signature, so
/// that it comes to the layers behind the decoders.
///
/// A step is one byte that names it, one for the member, one for the length of what follows, and that.
/// Whatever comes, the node goes on, starts again from what it stored, stays within its bounds, and leaves
/// the machines that are there their addresses and tunnel keys.
package func fuzzHistory(_ input: [UInt8]) {
    var history = MemberHistory(Scene.shared)
    var rest = input[...]
    var steps = 0
    while let step = rest.popFirst(), let member = rest.popFirst(), let count = rest.popFirst(),
        steps < MemberHistory.stepLimit
    {
        let text = Array(rest.prefix(Int(count)))
        rest = rest.dropFirst(Int(count))
        history.play(step, by: Int(member) % Scene.crowd, text)
        steps += 1
    }
    history.report()
    history.restart()
}

/// What `.scripts/fuzz` links as the entry point of libFuzzer.
@_cdecl("fuzz_histories")
package func fuzzOneHistory(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzHistory(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

/// A node that knows sixteen members by their certificates. Every history begins with a copy.
private struct Scene {
    static let crowd = 16
    let node: Node
    let now: Now
    /// Whose tunnel carries all frames: the ledger tells who wrote an entry, not who brought it.
    let carrier: StaticPublicKey
    let members: [NodeID]
    /// Those of the sixteen, and last that of a machine that is there, whose offers are taken.
    let ledgers: [LedgerState]

    /// Made once and only copied from.
    nonisolated(unsafe) static let shared = Scene()

    private init() {
        var options = SimulationOptions(seed: 12, machines: 3, policy: GenesisPolicy(voterLimit: 3))
        options.acceptedNetworks = [0: ["0.0.0.0/0", "::/0"].compactMap { IPPrefix($0) }]
        let world = Simulation(options: options)
        guard world.run(until: world.now + .seconds(60), isDone: { $0.complaints.isEmpty }),
            var node = world.node(of: 0), let carrier = node.forwarding.first?.key,
            let neighbour = world.node(of: 1)
        else { preconditionFailure("the world did not become well") }
        let now = world.clock(of: 0)
        var random = SeededGenerator(seed: 12)
        let token = node.configuration.token
        let identities = (0..<Scene.crowd).map { _ in
            NodeIdentity(
                signingSeed: SecretBytes(random.bytes32()),
                staticSecret: SecretBytes(random.bytes32()))
        }
        members = identities.map(\.node)
        let crowd = identities.map { identity in
            guard let issuer = token.issuer(for: .member, of: identity.signingKey),
                let certificate = try? MembershipCertificate.issue(
                    nodeID: identity.node, staticKey: identity.staticKey.publicKey, roles: .member,
                    serial: 1, meshID: token.meshID, delegation: issuer.delegation,
                    issuerKey: issuer.key)
            else { preconditionFailure("the token issues certificates") }
            var ledger = LedgerState(
                configuration: LedgerConfiguration(
                    meshID: token.meshID, signer: identity.signingKey
                ) { _ in identity.node }, restored: [], at: now.boot)
            let frames = MemberHistory.write(
                LedgerBucket.members, LedgerBucket.certificateKey, certificate.encode(),
                to: &ledger, at: now, &random)
            for frame in frames {
                var actions: [NodeAction] = []
                node.receive(.controlFrame(frame, from: carrier), at: now, into: &actions)
            }
            return ledger
        }
        let present = LedgerState(
            configuration: LedgerConfiguration(
                meshID: token.meshID, signer: neighbour.configuration.identity.signingKey
            ) { try? MembershipCertificate(decoding: $0).nodeID },
            restored: neighbour.durableLedgerEntries.compactMap { try? LedgerEntry(decoding: $0) },
            at: now.boot)
        ledgers = crowd + [present]
        precondition(node.members.count == 2 + Scene.crowd, "the members are known")
        self.node = node
        self.now = now
        self.carrier = carrier
    }
}

private struct MemberHistory {
    /// A signature for most; more steps find nothing that other orders of fewer do not.
    static let stepLimit = 48
    /// One input causes no more than this: a frame to each member, and what is stored and logged of it.
    private static let actionLimit = 2_000

    private var node: Node
    private var now: Now
    private let carrier: StaticPublicKey
    private let members: [NodeID]
    private var ledgers: [LedgerState]
    private var random = SeededGenerator(seed: 1)
    private var disk: RestoredState

    init(_ scene: Scene) {
        (node, now, carrier) = (scene.node, scene.now, scene.carrier)
        (members, ledgers) = (scene.members, scene.ledgers)
        disk = RestoredState(ledgerEntries: node.durableLedgerEntries)
    }

    mutating func play(_ step: UInt8, by member: Int, _ text: [UInt8]) {
        switch step % 12 {
        case 0:
            let record = MachineRecord(
                hostname: hostname(from: text),
                ipv4: text.first.map(address),
                priority: ClaimPriority(rawValue: (text.last ?? 0) % 4) ?? .requested, endpoints: []
            )
            write(MachineRecord.bucket, MachineRecord.key, record.encode(), by: member)
        case 1:
            let (key, value) = halves(of: text)
            write(LedgerBucket.names, String(decoding: key, as: UTF8.self), value, by: member)
        case 2:
            let buckets = [
                LedgerBucket.members, LedgerBucket.cluster, LedgerBucket.policy,
                MachineRecord.bucket, "users",
            ]
            let (key, value) = halves(of: Array(text.dropFirst()))
            write(
                buckets[Int(text.first ?? 0) % buckets.count], String(decoding: key, as: UTF8.self),
                value, by: member)
        case 3:
            let kinds = ControlFrame.Kind.allCases
            let kind = kinds[Int(text.first ?? 0) % kinds.count]
            hear(ControlFrame(kind: kind, body: Array(text.dropFirst())).encode())
        case 4:
            pass(.milliseconds(Int64(text.first ?? 1) * 200))
        case 5:
            restart()
        case 6:
            // The name that somebody else has now, which then needs another one.
            let other = members[Int(text.first ?? 0) % Scene.crowd]
            guard let name = node.hostnames[other] else { return }
            write(
                MachineRecord.bucket, MachineRecord.key,
                MachineRecord(hostname: name, ipv4: nil, priority: .requested, endpoints: [])
                    .encode(),
                by: member)
        case 8:
            write(
                MachineFacts.bucket, MachineFacts.key, text, by: member < 8 ? Scene.crowd : member)
        case 9:
            // docs/protocols/ledger.md: four guests, or where they are.
            let number = (text.first ?? 0) % 5
            let key = number == 0 ? "served" : String(repeating: "0\(number)", count: 32)
            write("guest", key, Array(text.dropFirst()), by: member < 8 ? Scene.crowd : member)
        case 10:
            claimTunnelKey(as: member)
        case 11:
            report()
        default:
            let source = SocketAddress(ip: .v4(0xC0A8_0002), port: UInt16(member) + 1_024)
            hear(.datagram(text, from: source))
        }
    }

    /// Does what the runtime and the API do with a node, and looks at what the others have.
    func report() {
        _ = (node.status(at: now.boot), node.guestStatus(at: now.boot), node.warnings)
        let forwarding = node.forwarding
        precondition(Set(forwarding.map(\.key)).count == forwarding.count, "a key has two holders")
        let before = Scene.shared.node
        precondition(node.ipv4 == before.ipv4, "a server lost its address")
        for (id, member) in node.members where member.state == .alive {
            precondition(member.ipv4 == before.members[id]?.ipv4, "a member lost its address")
        }
    }

    /// One of those that the three machines have, or another of the plan.
    private func address(_ choice: UInt8) -> IPAddress {
        let before = Scene.shared.node
        let taken = ([before.ipv4] + before.members.values.map(\.ipv4)).compactMap { $0 }.sorted()
        return choice < 128 ? taken[Int(choice) % taken.count] : .v4(0x0A01_0000 + UInt32(choice))
    }

    /// Shows a later certificate, which names the tunnel key of another machine.
    private mutating func claimTunnelKey(as member: Int) {
        let token = node.configuration.token
        guard let issuer = token.issuer(for: .member),
            let certificate = try? MembershipCertificate.issue(
                nodeID: members[member], staticKey: carrier, roles: .member, serial: 2,
                meshID: token.meshID, delegation: issuer.delegation, issuerKey: issuer.key)
        else { preconditionFailure("the token issues certificates") }
        write(LedgerBucket.members, LedgerBucket.certificateKey, certificate.encode(), by: member)
    }

    /// What a machine does at its next start with all that it stored.
    mutating func restart() {
        var actions: [NodeAction] = []
        node = Node(
            configuration: node.configuration, restored: disk, seed: random.bytes32(), at: now,
            into: &actions)
        carryOut(actions)
        pass(.milliseconds(100))
    }

    private mutating func pass(_ time: Duration) {
        now.boot = now.boot + time
        hear(.timeout)
    }

    private mutating func hear(_ frame: [UInt8]) { hear(.controlFrame(frame, from: carrier)) }

    private mutating func hear(_ input: NodeInput) {
        var actions: [NodeAction] = []
        node.receive(input, at: now, into: &actions)
        carryOut(actions)
    }

    private mutating func carryOut(_ actions: [NodeAction]) {
        precondition(actions.count <= Self.actionLimit, "\(actions.count) actions for one input")
        precondition(node.members.count <= 2 + Scene.crowd, "a member named members")
        for case .persist(let record) in actions {
            switch record {
            case .founding(let bytes): disk.founding = bytes
            case .leases(let bytes): disk.leases = bytes
            case .leaseVoters(let bytes): disk.leaseVoters = bytes
            case .ledgerEntry(let bytes): disk.ledgerEntries.append(bytes)
            case .ledgerShrank: disk.ledgerEntries = node.durableLedgerEntries
            case .peerCache(let bytes): disk.peerCache = bytes
            case .dhtContacts(let bytes): disk.dhtContacts = bytes
            case .certificate, .timestamp: break
            }
        }
    }

    // MARK: - The ledger

    private func halves(of text: [UInt8]) -> (key: [UInt8], value: [UInt8]) {
        guard let count = text.first else { return ([], []) }
        let rest = text.dropFirst()
        return (Array(rest.prefix(Int(count))), Array(rest.dropFirst(Int(count))))
    }

    private func hostname(from text: [UInt8]) -> String {
        let letters = text.filter { (97...122).contains($0) }.prefix(63)
        return letters.isEmpty ? "node" : String(decoding: letters, as: UTF8.self)
    }

    private mutating func write(
        _ bucket: String, _ key: String, _ value: [UInt8], by member: Int
    ) {
        let frames = Self.write(bucket, key, value, to: &ledgers[member], at: now, &random)
        for frame in frames { hear(frame) }
    }

    /// Signs an entry and wraps it up as it goes from member to member; nothing when it breaks a bound.
    fileprivate static func write(
        _ bucket: String, _ key: String, _ value: [UInt8], to ledger: inout LedgerState,
        at now: Now, _ random: inout SeededGenerator
    ) -> [[UInt8]] {
        var actions: [LedgerAction] = []
        _ = try? ledger.put(
            bucket: bucket, key: key, value: value, at: now.boot, random: &random, into: &actions)
        return actions.compactMap { action in
            guard case .persist(let entry) = action else { return nil }
            var writer = ByteWriter()
            // docs/protocols/ledger.md
            writer.write(UInt8(6))
            writer.write(long: entry.encode())
            return ControlFrame(kind: .ledger, body: writer.bytes).encode()
        }
    }
}
