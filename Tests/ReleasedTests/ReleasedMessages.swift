import Bootstrap
import ClusterModel
import Cryptography
import Leases
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import Voting

/// A wire message, as the current code encodes and decodes it.
struct ReleasedMessage: Sendable {
    let name: String
    let encoded: [UInt8]
    /// Whether `bytes` decode to the same value.
    let isRead: @Sendable (_ bytes: [UInt8]) -> Bool
    /// Whether a later release may append fields.
    let isExtensible: Bool

    init<Value: Equatable & Sendable>(
        _ name: String, _ value: Value, encoded: [UInt8], isExtensible: Bool,
        _ decode: @escaping @Sendable ([UInt8]) throws -> Value
    ) {
        self.name = name
        self.encoded = encoded
        self.isExtensible = isExtensible
        isRead = { (try? decode($0)) == value }
    }
}

/// One message of each kind. Every field has a distinct value, so that swapped fields are detected.
enum ReleasedMessages {
    static let all = frames + facts + joins + bootstraps + leases + ledgers + livenesses + probes

    static func node(_ number: UInt64) -> NodeID {
        NodeID(Bytes32(word0: number, word1: number + 1, word2: number + 2, word3: number + 3))
    }

    private static let key = SigningKey(
        seed: SecretBytes(Bytes32(word0: 5, word1: 6, word2: 7, word3: 8)))
    private static let meshID = [UInt8](16..<32)
    private static let ballot = Ballot(round: 0x0102_0304, node: node(0x11))
    private static let later = Ballot(round: 0x0506_0708, node: node(0x22))
    private static let hash = Bytes32(word0: 0x33, word1: 0x34, word2: 0x35, word3: 0x36)
    private static let cluster = ClusterIdentity(generation: 0x0A0B_0C0D, caHash: hash)
    private static let ipv4 = SocketAddress(ip: .v4(0xC0A8_0107), port: 0x1234)
    private static let ipv6 = SocketAddress(ip: .v6(0xFD00_1122_3344_5566, 0x7788), port: 0x5678)

    private static var frames: [ReleasedMessage] {
        // The release left kind 7 unused.
        ControlFrame.Kind.allCases.filter { $0.rawValue <= 8 && $0.rawValue != 7 }.map { kind in
            let frame = ControlFrame(kind: kind, requestID: 0xDEAD_BEEF, body: [1, 2, 3])
            let name = kind == .bootstrapping ? "founding" : "\(kind)"
            return ReleasedMessage(
                "frame \(name)", frame, encoded: frame.encode(), isExtensible: false
            ) { try ControlFrame(decoding: $0) }
        }
    }

    private static var facts: [ReleasedMessage] {
        let machine = MachineRecord(
            hostname: "alpha", ipv4: .v4(0x0A01_0203), priority: .promised, endpoints: [ipv4, ipv6])
        let role = RoleFact(cluster: cluster, role: .agent, isReady: true, name: "alpha-1")
        let members = MemberListFact(
            cluster: cluster,
            members: [
                DatastoreMember(
                    id: 0x0102_0304_0506_0708, name: "alpha-1", ipv4: .v4(0x0A01_0203),
                    isStarted: true, isLearner: false),
                DatastoreMember(id: 9, name: "", ipv4: nil, isStarted: false, isLearner: true),
            ])
        var withdrawn = RevocationList()
        withdrawn.revoke(node(1), throughSerial: 0x77)
        withdrawn.withdraw(issuer: node(2))
        withdrawn.raiseMinimumEpoch(to: 0x88)
        let entry = LedgerEntry.policy(key: "word", value: [1, 2], meshID: meshID, rootKey: key)
        return [
            ReleasedMessage(
                "machine record", machine, encoded: machine.encode(), isExtensible: true
            ) {
                try MachineRecord(decoding: $0)
            },
            ReleasedMessage("role", role, encoded: role.encoded, isExtensible: true) {
                try RoleFact(decoding: $0)
            },
            ReleasedMessage("members", members, encoded: members.encoded, isExtensible: true) {
                try MemberListFact(decoding: $0)
            },
            ReleasedMessage(
                "withdrawal", withdrawn, encoded: withdrawn.encode(), isExtensible: true
            ) {
                try RevocationList(decoding: $0)
            },
            ReleasedMessage("ledger entry", entry, encoded: entry.encode(), isExtensible: false) {
                try LedgerEntry(decoding: $0)
            },
        ]
    }

    private static var joins: [ReleasedMessage] {
        let nonce = [UInt8](0..<16)
        let messages: [(String, JoinMessage)] = [
            (
                "request",
                .request(
                    JoinRequest(
                        nonce: nonce, cluster: cluster, preference: .agent, replaces: 0x99,
                        signingRequest: [4, 5, 6]))
            ),
            (
                "part",
                .part(GrantPart(nonce: nonce, role: .server, index: 1, count: 3, bytes: [7, 8]))
            ),
            ("wait", .wait(nonce: nonce, .unhealthy)),
            ("refusal", .refusal(nonce: nonce, .badRequest)),
            ("confirm", .confirm(nonce: nonce, memberID: 0x0102_0304)),
            ("leave", .leave(nonce: nonce)), ("left", .left(nonce: nonce)),
        ]
        return messages.map { name, message in
            ReleasedMessage("join \(name)", message, encoded: message.encoded, isExtensible: true) {
                try JoinMessage(decoding: $0)
            }
        }
    }

    private static var bootstraps: [ReleasedMessage] {
        let claim = RegisterValue.claim(Claim(owner: node(0x44)))
        let ready = RegisterValue.outcome(
            .ready(owner: node(0x44), caHash: hash, facts: [1, 32] + hash.bytes))
        let abandoned = RegisterValue.outcome(.abandoned(by: node(0x55)))
        let status = BootstrapMessage.Body.status(
            PeerStatus(
                votes: true, mayFound: false, hasLocalData: true, knowsClaim: false,
                knowsOutcome: true))
        let votes = [Vote(voter: node(0x66), signature: [UInt8](64..<128))]
        let signer = NodeKeySigner(key)
        let reset = BootstrapReset(
            generation: 0x0102, meshID: meshID, policyHash: hash, sign: signer.sign)
        let bodies: [(String, BootstrapMessage.Body)] = [
            ("status", status), ("prepare", .prepare(.outcome, ballot)),
            (
                "promise",
                .promise(
                    .outcome, ballot, accepted: AcceptedValue(ballot: later, value: abandoned))
            ),
            ("accept claim", .accept(ballot, claim)), ("accept ready", .accept(ballot, ready)),
            (
                "accepted",
                .accepted(.claim, ballot, valueHash: hash, vote: [UInt8](128..<192))
            ),
            ("refusal", .refusal(.claim, ballot, .promisedHigher(later))),
            ("refusal held", .refusal(.outcome, ballot, .held)),
            ("hold", .hold(nonce: 0x0102_0304_0506_0708, milliseconds: 0x0A0B)),
            ("hold grant", .holdGrant(nonce: 0x1112)),
            ("hold refusal", .holdRefusal(nonce: 0x1314)),
            (
                "votes",
                .votes(VoteStatement(generation: 0x0203, ballot: ballot, value: claim), votes)
            ),
            ("reset", .reset(reset)),
        ]
        return bodies.map { name, body in
            let message = BootstrapMessage(policyHash: hash, generation: 0x0708, body: body)
            return ReleasedMessage(
                "founding \(name)", message,
                encoded: message.encode(meshID: meshID, signer: signer),
                isExtensible: name == "status"
            ) { try BootstrapMessage(decoding: $0) }
        }
    }

    private static var leases: [ReleasedMessage] {
        let state = LeaseState(
            number: 0x0102_0304, holder: LeaseHolder(node: node(0x77), session: 0x0506))
        let free = LeaseState(number: 0x0708, holder: nil)
        let next = [node(0x10), node(0x20)]
        let mark = LeaseMessage.Mark(epoch: 0x21, ballot: later)
        let link = CertifiedVoters(
            epoch: 0x22, members: next, ballot: ballot,
            votes: [Vote(voter: node(0x10), signature: [UInt8](32..<96))])
        let bodies: [(String, LeaseMessage.Body, Bool)] = [
            ("look", .query("backup"), true), ("seen", .seen("backup", state, isFree: true), true),
            ("prepare", .prepare(.lease("backup"), ballot), false),
            ("prepare voters", .prepare(.voters, ballot), false),
            (
                "promise", .promise(.lease("backup"), ballot, accepted: mark, .lease(state)), false
            ),
            ("accept", .accept(.lease("backup"), ballot, .lease(free)), false),
            ("accept voters", .accept(.voters, ballot, .voters(next)), false),
            ("accepted", .accepted(.voters, ballot, vote: [UInt8](0..<64)), false),
            ("refusal", .refusal(.lease("backup"), ballot, .promisedHigher(later)), false),
            ("refusal held", .refusal(.lease("backup"), ballot, .held), false),
            ("refusal unsettled", .refusal(.voters, ballot, .unsettled("job")), false),
            ("refusal full", .refusal(.lease("backup"), ballot, .full), false),
            ("settled", .settled("backup", ballot), false),
            ("hold", .hold("backup", number: 0x31, nonce: 0x32, milliseconds: 0x33), false),
            ("hold grant", .holdGrant("backup", nonce: 0x34), false),
            ("hold refusal", .holdRefusal("backup", nonce: 0x35), false),
            ("voters", .voters(link), false), ("want", .want, true),
        ]
        return bodies.map { name, body, isExtensible in
            let message = LeaseMessage(generation: 0x0203, epoch: 0x0405, body: body)
            return ReleasedMessage(
                "lease \(name)", message, encoded: message.encode(), isExtensible: isExtensible
            ) { try LeaseMessage(decoding: $0) }
        }
    }

    private static var ledgers: [ReleasedMessage] {
        let entry = LedgerEntry.policy(key: "word", value: [1, 2], meshID: meshID, rootKey: key)
        let items = [
            DigestItem(upperBound: 0x10, content: .skip),
            DigestItem(upperBound: 0x20, content: .fingerprint(0x21)),
            DigestItem(
                upperBound: 0x30, content: .listing([OwnerDigest(handle: 0x25, digest: 0x26)])),
        ]
        let messages: [(String, LedgerMessage, Bool)] = [
            ("digest", .digest(root: 0x0102, items: items), false),
            ("same", .same(root: 0x0304), true), ("want owners", .wantOwners([1, 2]), false),
            ("summary", .summary(owner: node(3), hashes: [4, 5]), false),
            ("want entries", .wantEntries(owner: node(6), hashes: [7]), false),
            ("rumor", .rumor([entry]), false), ("answer", .answer([entry]), false),
            (
                "offer",
                .offer([EntryReference(owner: node(8), hash: hash, size: 0x0910)], isRumor: true),
                false
            ),
            ("pull", .pull(owner: node(9), hash: hash, chunks: 5), true),
            ("chunk", .chunk(hash: hash, index: 2, bytes: [3, 4]), false),
        ]
        return messages.map { name, message, isExtensible in
            ReleasedMessage(
                "ledger \(name)", message, encoded: message.encode(), isExtensible: isExtensible
            ) { try LedgerMessage(decoding: $0) }
        }
    }

    private static var livenesses: [ReleasedMessage] {
        let sender = node(0x91)
        let rumors = [MemberState.alive, .suspect, .dead, .left].enumerated().map { index, state in
            Rumor(
                state: state, subject: node(UInt64(index) + 0x40), incarnation: 0x0102,
                accuser: state == .suspect ? node(0x92) : sender)
        }
        let kinds: [(String, SwimMessage.Kind)] = [
            ("ping", .ping(sequence: 0x0102)), ("ack", .ack(sequence: 0x0304)),
            ("nack", .nack(sequence: 0x0506)),
            ("ping request", .pingRequest(sequence: 0x0708, target: node(0x93))),
            ("gossip", .gossip),
        ]
        return kinds.map { name, kind in
            var message = SwimMessage(kind: kind, incarnation: 0x1112_1314)
            message.rumors = rumors
            return ReleasedMessage(
                "liveness \(name)", message, encoded: message.encode(), isExtensible: true
            ) { try SwimMessage(decoding: $0, sender: sender) }
        }
    }

    private static var probes: [ReleasedMessage] {
        let request = PathMessage.PunchRequest(
            isAnswer: false, hasOpened: true, portStep: -2, candidates: [ipv4, ipv6])
        let messages: [(String, PathMessage)] = [
            ("ping", .ping(id: 0x0102)), ("pong", .pong(id: 0x0304, observed: ipv6)),
            ("call", .punchRequest(request)), ("open relay", .openRelay(to: node(1))),
            ("relay opened", .relayOpened(to: node(2), channel: 0x0506)),
            ("relay refused", .relayRefused(to: node(3))),
            ("many ports", .portGuessing(.ready, ipv4)),
        ]
        return messages.map { name, message in
            ReleasedMessage("path \(name)", message, encoded: message.encode(), isExtensible: true)
            {
                try PathMessage(decoding: $0)
            }
        }
    }
}
