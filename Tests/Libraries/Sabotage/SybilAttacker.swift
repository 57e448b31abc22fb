import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress

/// A Sybil attack by a token holder: hundreds of fake machines with valid certificates, which claim
/// the hostnames, addresses and tunnel keys of real ones.
///
/// Like ``MaliciousMember``, it only builds frames and sends nothing.
package struct SybilAttacker {
    private let token: NetworkToken
    private let count: Int
    private let publishes: Bool
    private var random: SeededGenerator
    /// All frames generated so far, for replaying.
    private var said: [[ControlFrame]] = []
    /// The ledgers of the fake machines that publish.
    private var ledgers: [LedgerState] = []

    private typealias Entry = (bucket: String, key: String, value: [UInt8])

    /// - Parameters:
    ///   - count: The number of fake machines. After that, existing ones send again.
    ///   - publishes: Whether each also keeps publishing the entries that are most expensive per
    ///     byte.
    package init(token: NetworkToken, count: Int, publishes: Bool, seed: UInt64) {
        self.token = token
        self.count = count
        self.publishes = publishes
        random = SeededGenerator(seed: seed)
    }

    /// The number of fake machines so far.
    package var fakeMachineCount: Int { said.count }

    /// Returns the frames of one more fake machine.
    ///
    /// - Parameter entries: The ledger entries from which to choose a victim.
    package mutating func round(
        entries: [LedgerEntry], at now: BootInstant
    ) throws -> [ControlFrame] {
        guard said.count < count else {
            return publishes ? try republish(at: now) : said.randomElement(using: &random) ?? []
        }
        let machines = entries.filter { $0.bucket == MachineRecord.bucket && !$0.isTombstone }
        guard let victim = machines.randomElement(using: &random),
            let record = try? MachineRecord(decoding: victim.value)
        else { return [] }
        let key = SigningKey(seed: SecretBytes(random.bytes32()))
        guard let issuer = token.issuer(for: .member, of: key) else { return [] }
        let own = StaticPrivateKey(SecretBytes(random.bytes32())).publicKey
        let others = entries.first { $0.id.isCertificate && $0.owner == victim.owner }
            .flatMap { try? MembershipCertificate(decoding: $0.value) }?.staticKey
        let certificate = try MembershipCertificate.issue(
            nodeID: key.publicKey, staticKey: said.count.isMultiple(of: 2) ? others ?? own : own,
            roles: .member, serial: 1, meshID: token.meshID, delegation: issuer.delegation,
            issuerKey: issuer.key)
        var ledger = LedgerState(
            configuration: LedgerConfiguration(
                meshID: token.meshID, signer: key, certificateVerifier: { _ in key.publicKey }),
            at: now)
        let claim = MachineRecord(
            hostname: record.hostname, ipv4: record.ipv4, priority: .used, endpoints: [])
        let frames = try write(
            [
                (LedgerBucket.members, LedgerBucket.certificateKey, certificate.encode()),
                (MachineRecord.bucket, MachineRecord.key, claim.encode()),
            ] + (publishes ? costlyEntries(of: said.count) : []), to: &ledger, at: now)
        said.append(frames)
        if publishes { ledgers.append(ledger) }
        return frames
    }

    private mutating func republish(at now: BootInstant) throws -> [ControlFrame] {
        let number = Int.random(in: ledgers.indices, using: &random)
        var ledger = ledgers[number]
        defer { ledgers[number] = ledger }
        return try write(costlyEntries(of: number), to: &ledger, at: now)
    }

    private mutating func write(
        _ entries: [Entry], to ledger: inout LedgerState, at now: BootInstant
    ) throws -> [ControlFrame] {
        var actions: [LedgerAction] = []
        for (bucket, key, value) in entries {
            try withCoreContext(at: now, random: &random, into: &actions) {
                try ledger.put(bucket: bucket, key: key, value: value, &$0)
            }
        }
        return actions.compactMap { action in
            guard case .persist(let entry) = action else { return nil }
            var writer = ByteWriter()
            // docs/development/protocols/ledger.md
            writer.write(UInt8(6))
            writer.write(long: entry.encode())
            return ControlFrame(kind: .ledger, body: writer.bytes)
        }
    }

    /// Returns expensive entries that differ each time: many short records, many short strings, a
    /// long pattern, a deeply nested name, and facts with unknown tags.
    private mutating func costlyEntries(of number: Int) -> [Entry] {
        let own = "p\(number)"
        let mark = UInt8.random(in: 100...255, using: &random)
        let records = [
            (own, (0..<63).map { "TXT \($0)\n" }.joined() + "TXT \(mark)"),
            ("t." + own, "TXT \(mark)" + String(repeating: " a", count: 200)),
            ("/\(own)[a-z]{240}/", "TXT \(mark)"),
            (String(repeating: "a.", count: 60) + own, "TXT \(mark)"),
        ]
        let facts: [UInt8] = (UInt8(128)...255).flatMap { tag -> [UInt8] in [tag, 0, 1, mark] }
        return records.map { (LedgerBucket.names, $0, Array($1.utf8)) }
            + [(MachineFacts.bucket, MachineFacts.key, facts)]
    }
}
