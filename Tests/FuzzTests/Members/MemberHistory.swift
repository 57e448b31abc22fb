import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// Fuzzes one node of a bootstrapped mesh with writes, claims and messages from 16 members,
/// interleaved with time steps and restarts. Every write is validly signed, so it reaches the logic
/// behind the decoders.
///
/// A step is a kind byte, a member byte, a length byte and a payload. The node must keep running,
/// restart from its stored state, stay within its limits, and preserve the addresses and tunnel
/// keys of live members.
package func fuzzHistory(_ input: [UInt8]) {
    var history = MemberHistory(FuzzFixture.shared)
    var rest = input[...]
    var steps = 0
    while let step = rest.popFirst(), let member = rest.popFirst(), let count = rest.popFirst(),
        steps < MemberHistory.stepLimit
    {
        let text = Array(rest.prefix(Int(count)))
        rest = rest.dropFirst(Int(count))
        history.play(step, by: Int(member) % FuzzFixture.crowd, text)
        steps += 1
    }
    history.report()
    history.machine.restart()
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_histories")
package func fuzzOneHistory(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzHistory(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

struct MemberHistory {
    /// Most steps cost a signature, and longer sequences find nothing new.
    static let stepLimit = 48

    var machine: Machine
    private let carrier: StaticPublicKey
    private let members: [NodeID]
    private var ledgers: [LedgerState]
    private var random = SeededGenerator(seed: 1)

    private var node: Node { machine.node }
    private var now: Now { machine.now }

    init(_ scene: FuzzFixture) {
        (carrier, members, ledgers) = (scene.carrier, scene.members, scene.ledgers)
        let disk = RestoredState(ledgerEntries: Array(scene.node.records.ledger.encodedEntries))
        machine = Machine(scene.node, disk: disk, at: scene.now)
    }

    mutating func play(_ step: UInt8, by member: Int, _ text: [UInt8]) {
        switch step % 15 {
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
            receive(ControlFrame(kind: kind, body: Array(text.dropFirst())).encode())
        case 4:
            machine.pass(.milliseconds(Int64(text.first ?? 1) * 200))
        case 5:
            machine.restart()
        case 6:
            takeName(of: Int(text.first ?? 0) % FuzzFixture.crowd, by: member)
        case 8:
            write(
                MachineFacts.bucket, MachineFacts.key, text,
                by: member < 8 ? FuzzFixture.crowd : member)
        case 9:
            // Four guest entries and their location; see docs/development/protocols/ledger.md.
            let number = (text.first ?? 0) % 5
            let key = number == 0 ? "served" : String(repeating: "0\(number)", count: 32)
            write(
                "guest", key, Array(text.dropFirst()), by: member < 8 ? FuzzFixture.crowd : member)
        case 10:
            claimTunnelKey(as: member)
        case 11:
            report()
        case 12:
            for taker in 0..<FuzzFixture.crowd where taker != member {
                takeName(of: member, by: taker)
                machine.pass(.milliseconds(200))
            }
        case 13:
            arrive(FuzzFixture.shared.impostor)
        case 14:
            let latecomer = FuzzFixture.shared.latecomer
            arrive(latecomer)
            precondition(node.members[latecomer.node] != nil, "a tunnel key is kept from its owner")
        default:
            let source = SocketAddress(ip: .v4(0xC0A8_0002), port: UInt16(member) + 1_024)
            machine.receive(.datagram(text, from: source))
        }
        precondition(node.members.count <= 3 + FuzzFixture.crowd, "a member named members")
    }

    /// Reads the node as the runtime and the API do, and checks members' keys and addresses.
    func report() {
        machine.report()
        let forwarding = node.forwarding
        precondition(Set(forwarding.map(\.key)).count == forwarding.count, "a key has two holders")
        let before = FuzzFixture.shared.node
        precondition(node.ipv4 == before.ipv4, "a server lost its address")
        for (id, member) in node.members where member.state == .alive {
            precondition(member.ipv4 == before.members[id]?.ipv4, "a member lost its address")
        }
    }

    /// Returns an address of one of the three nodes, or another one in the address range.
    private func address(_ choice: UInt8) -> IPAddress {
        let before = FuzzFixture.shared.node
        let taken = ([before.ipv4] + before.members.values.map(\.ipv4)).compactMap { $0 }.sorted()
        return choice < 128 ? taken[Int(choice) % taken.count] : .v4(0x0A01_0000 + UInt32(choice))
    }

    /// Claims another member's current hostname, forcing that member to get a new one.
    private mutating func takeName(of other: Int, by member: Int) {
        guard let name = node.hostnames[members[other]] else { return }
        let record = MachineRecord(hostname: name, ipv4: nil, priority: .requested, endpoints: [])
        write(MachineRecord.bucket, MachineRecord.key, record.encode(), by: member)
    }

    /// Starts a peer that sends a hello and then a ping under its tunnel key.
    private mutating func arrive(_ configuration: PathConfiguration) {
        var configuration = configuration
        configuration.bootNonce = random.next()
        var paths = PathFinder(configuration: configuration)
        let here = SocketAddress(ip: .v4(0xC0A8_0001), port: 7_000)
        let there = SocketAddress(ip: .v4(0xC0A8_0009), port: 7_000)
        var said: [PathAction] = []
        machine.pass(.milliseconds(100))
        paths.addCandidate(here, source: .configured, at: now.boot)
        withCoreContext(at: now.boot, random: &random, into: &said) { paths.timeout(&$0) }
        for _ in 0..<3 {
            var answers: [NodeAction] = []
            for case .send(let datagram, here) in said {
                answers += machine.receive(.datagram(datagram, from: there))
            }
            said = []
            for case .send(let datagram, there) in answers {
                withCoreContext(at: now.boot, random: &random, into: &said) {
                    paths.receive(datagram, from: here, &$0)
                }
            }
            let target = node.configuration.identity.node
            withCoreContext(at: .zero, random: &random, into: &said) {
                paths.send(PathMessage.ping(id: 1).encode(), to: target, &$0)
            }
        }
    }

    /// Publishes a newer certificate that claims another node's tunnel key.
    private mutating func claimTunnelKey(as member: Int) {
        let certificate = FuzzFixture.certificate(
            of: members[member], tunnelKey: carrier, isRenewed: true, node.configuration.token)
        write(LedgerBucket.members, LedgerBucket.certificateKey, certificate.encode(), by: member)
    }

    private mutating func receive(_ frame: [UInt8]) {
        machine.receive(.controlFrame(frame, from: carrier))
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
        let now = now
        let frames = Self.write(bucket, key, value, to: &ledgers[member], at: now, &random)
        for frame in frames { receive(frame) }
    }

    /// Signs an entry and returns its replication frames, or none if the entry exceeds a limit.
    static func write(
        _ bucket: String, _ key: String, _ value: [UInt8], to ledger: inout LedgerState,
        at now: Now, _ random: inout SeededGenerator
    ) -> [[UInt8]] {
        var actions: [LedgerAction] = []
        _ = try? withCoreContext(at: now.boot, random: &random, into: &actions) {
            try ledger.put(bucket: bucket, key: key, value: value, &$0)
        }
        return actions.compactMap { action in
            guard case .persist(let entry) = action else { return nil }
            var writer = ByteWriter()
            // docs/development/protocols/ledger.md
            writer.write(UInt8(6))
            writer.write(long: entry.encode())
            return ControlFrame(kind: .ledger, body: writer.bytes).encode()
        }
    }
}
