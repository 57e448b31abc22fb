import Bootstrap
import Cryptography
import Leases
import Ledger
import Membership
import MeshBase
import MeshNode
import Voting

/// Generates the attacks of a non-voting member with a valid certificate: signed bootstrap messages
/// of every kind and lease requests with maximal ballots, a flood of signed entries, entries forged
/// for other owners, a certificate altered to claim the voter role, replayed frames, and garbage.
///
/// It only builds frames, so the simulator and a real process can send the same ones.
package struct MaliciousMember {
    package let id: NodeID
    private let meshID: [UInt8]
    private let policyHash: Bytes32
    private let signer: NodeKeySigner
    private var ledger: LedgerState
    private var random: SeededGenerator
    /// This member's certificate, altered to claim the voter role.
    private let votersCertificate: [UInt8]
    private var round = 0
    /// Frames from other members, for replaying.
    private var heard: [ControlFrame] = []
    package private(set) var said = 0
    /// The number of entries forged for other owners.
    package private(set) var forged = 0
    /// The number of replayed frames.
    package private(set) var replayed = 0

    /// Higher than any honest owner's version.
    package static let forgedVersion = OwnerVersion(1) << 40
    /// Large enough to retain grants and votes for a while.
    private static let heardLimit = 256

    /// - Parameter configuration: The configuration of the member whose keys to use. Its token must
    ///   have a policy.
    package init(
        _ configuration: NodeParameters, seed: UInt64, at now: BootInstant
    ) throws {
        let identity = configuration.identity
        let own = identity.node
        id = own
        meshID = configuration.token.meshID
        guard let policy = configuration.token.policy else { throw MissingPolicy() }
        policyHash = policy.hash
        signer = NodeKeySigner(identity.signingKey)
        random = SeededGenerator(seed: seed)
        ledger = LedgerState(
            configuration: LedgerConfiguration(meshID: meshID, signer: identity.signingKey) { _ in
                own
            }, restored: [], at: now)
        // The roles follow the layout byte, node ID, static key and address. The highest serial
        // wins.
        let certificate = configuration.certificate.encode()
        var forged = certificate
        forged[81] = MembershipRoles([.member, .voter]).rawValue
        forged[89] = 0xFF
        votersCertificate = forged
        var actions: [LedgerAction] = []
        try withCoreContext(at: now, random: &random, into: &actions) {
            try ledger.put(bucket: "members", key: "certificate", value: certificate, &$0)
        }
    }

    package struct MissingPolicy: Error {}

    /// Stores another member's frame for ``round(entries:at:)`` to replay.
    package mutating func receive(_ frame: ControlFrame) {
        if heard.count == Self.heardLimit {
            heard.remove(at: Int(random.next() % UInt64(heard.count)))
        }
        heard.append(frame)
    }

    /// Returns one round of frames for one victim.
    ///
    /// - Parameter entries: The ledger entries that this member knows.
    package mutating func round(entries: [LedgerEntry], at now: BootInstant) -> [ControlFrame] {
        round += 1
        var frames: [ControlFrame] = []
        bootstrapMessages(into: &frames)
        leaseRequests(into: &frames)
        forgeEntry(of: entries, into: &frames)
        writeEntries(at: now, into: &frames)
        for _ in 0..<min(4, heard.count) {
            frames.append(heard[Int(random.next() % UInt64(heard.count))])
            replayed += 1
        }
        for kind in ControlFrame.Kind.allCases {
            frames.append(frame(kind, random.bytes(Int(random.next() % 300))))
        }
        said += frames.count
        return frames
    }

    private mutating func bootstrapMessages(into frames: inout [ControlFrame]) {
        let bodies: [BootstrapMessage.Body] = [
            .prepare(.claim, highBallot), .prepare(.outcome, highBallot),
            .promise(.claim, highBallot, accepted: nil),
            .accept(highBallot, .claim(Claim(owner: id))),
            .refusal(.claim, highBallot, .promisedHigher(highBallot)),
            .refusal(.outcome, highBallot, .held),
            .accepted(.claim, highBallot, valueHash: .zero, vote: random.bytes(64)),
            .hold(nonce: random.next(), milliseconds: .max), .holdGrant(nonce: random.next()),
            .holdRefusal(nonce: random.next()),
        ]
        for body in bodies {
            let generation = UInt32(random.next() % 3)
            let message = BootstrapMessage(
                policyHash: policyHash, generation: generation, body: body)
            frames.append(frame(.bootstrapping, message.encode(meshID: meshID, signer: signer)))
        }
    }

    /// Tries to exhaust the ballots and fencing numbers of the lease `job`, and to store a vote for
    /// another lease.
    private func leaseRequests(into frames: inout [ControlFrame]) {
        let ballot = Ballot(round: UInt32(round), node: id)
        let last = LeaseState(number: LeaseState.numberLimit, holder: nil)
        let bodies: [LeaseMessage.Body] = [
            .prepare(.lease("job"), highBallot), .prepare(.voters, highBallot),
            .accept(.lease("job"), ballot, .lease(last)), .prepare(.lease("junk"), ballot),
        ]
        // With three servers the voters change twice.
        for epoch: UInt32 in 1...3 {
            let messages = bodies.map { LeaseMessage(generation: 1, epoch: epoch, body: $0) }
            frames += messages.map { frame(.lease, $0.encode()) }
        }
    }

    /// Forges a newer version of another owner's entry, signed with this member's key.
    private mutating func forgeEntry(
        of entries: [LedgerEntry], into frames: inout [ControlFrame]
    ) {
        let others = entries.filter { $0.owner != id }
        guard let entry = others.randomElement(using: &random) else { return }
        var bytes = entry.encode()
        // The version follows the layout byte, flags, two names and owner
        // (docs/development/protocols/ledger.md).
        let position = 4 + entry.bucket.utf8.count + entry.key.utf8.count + 32
        for (index, shift) in stride(from: UInt64(56), through: 0, by: -8).enumerated() {
            bytes[position + index] = UInt8(truncatingIfNeeded: Self.forgedVersion >> shift)
        }
        bytes.replaceSubrange((bytes.count - 64)..., with: sign(bytes.dropLast(64)))
        forged += 1
        frames.append(rumor(bytes))
    }

    /// Publishes many large entries, and the altered certificate.
    private mutating func writeEntries(at now: BootInstant, into frames: inout [ControlFrame]) {
        var actions: [LedgerAction] = []
        if round.isMultiple(of: 40) {
            _ = try? withCoreContext(at: now, random: &random, into: &actions) {
                try ledger.put(bucket: "members", key: "certificate", value: votersCertificate, &$0)
            }
        }
        let junk = random.bytes(900)
        _ = try? withCoreContext(at: now, random: &random, into: &actions) {
            try ledger.put(bucket: "users", key: "junk \(round % 60)", value: junk, &$0)
        }
        for case .persist(let entry) in actions { frames.append(rumor(entry.encode())) }
    }

    private func sign(_ fields: ArraySlice<UInt8>) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(shortText: "edgevpn-swift ledger entry 1")
        writer.write(raw: meshID)
        writer.write(raw: Array(fields))
        return signer.sign(writer.bytes)
    }

    private func rumor(_ entry: [UInt8]) -> ControlFrame {
        var writer = ByteWriter()
        // docs/development/protocols/ledger.md
        writer.write(UInt8(6))
        writer.write(long: entry)
        return frame(.ledger, writer.bytes)
    }

    private func frame(_ kind: ControlFrame.Kind, _ body: [UInt8]) -> ControlFrame {
        ControlFrame(kind: kind, requestID: UInt32(truncatingIfNeeded: said), body: body)
    }

    private var highBallot: Ballot {
        Ballot(round: Ballot.roundLimit - UInt32(round % 1_000), node: id)
    }
}
