import Cryptography
import MeshBase

/// Seals and opens the messages between members (docs/development/protocols/envelope.md), and tells fresh ones
/// from recordings.
///
/// A member that started anew and a recording of what it said before look the same. So a message of
/// another boot than the present one of a member changes nothing. It causes a challenge: a ping whose
/// answer only the member can seal. The boot that answers is the present one from then on.
struct MemberMessages {
    private struct Peer {
        let staticKey: StaticPublicKey
        /// Agreed at the first message, since most members of a large mesh never exchange one.
        var key: SecretBytes?
        var replay = MemberReplayFilter()
        var challenge: Challenge?
        /// It sealed a message under its tunnel key; a certificate alone does not say that it has it.
        var provesKey = false
    }

    private struct Challenge {
        let id: UInt64
        let sentAt: BootInstant

        /// A flood of recordings from many addresses causes no new challenge while the answer to the
        /// first is under way.
        static let lifetime = Duration.seconds(10)
    }

    /// An authentic message that may be a recording.
    struct Opened {
        let sender: NodeID
        let body: [UInt8]
        let bootNonce: UInt64
        fileprivate let counter: UInt64
    }

    private var peers: [NodeID: Peer] = [:]
    /// By the first bytes of the id, which a message carries.
    private var hints: [UInt64: NodeID] = [:]
    private(set) var counter: UInt64 = 0

    // MARK: - Members

    mutating func add(_ credential: PeerCredential) {
        peers[credential.node] = Peer(staticKey: credential.staticKey)
        hints[credential.node.bytes.prefix64] = credential.node
    }

    mutating func remove(_ node: NodeID) {
        peers[node] = nil
        hints[node.bytes.prefix64] = nil
    }

    func provesKey(_ node: NodeID) -> Bool { peers[node]?.provesKey == true }

    /// Whether messages can be sealed for the member: a certificate may hold a bad key.
    mutating func hasKey(
        with node: NodeID, _ configuration: PathConfiguration
    ) -> Bool {
        key(with: node, configuration) != nil
    }

    private mutating func key(
        with node: NodeID, _ configuration: PathConfiguration
    ) -> SecretBytes? {
        guard let peer = peers[node] else { return nil }
        if let key = peer.key { return key }
        let key = configuration.pairKey(with: peer.staticKey)
        peers[node]?.key = key
        return key
    }

    // MARK: - Sealing and opening

    /// The datagram with `body`; `nil` for a member with a bad key.
    mutating func seal(
        _ body: [UInt8], for node: NodeID, _ configuration: PathConfiguration,
        random: inout SeededGenerator
    ) -> [UInt8]? {
        guard let key = key(with: node, configuration) else { return nil }
        counter += 1
        var writer = ByteWriter(capacity: body.count + 16)
        writer.write(configuration.bootNonce)
        writer.write(counter)
        writer.write(raw: body)
        return configuration.keys.sealMember(
            writer.bytes, from: configuration.node, pairKey: key, random: &random)
    }

    mutating func open(
        _ datagram: [UInt8], _ configuration: PathConfiguration
    ) throws(PathDropReason) -> Opened {
        guard let hint = configuration.keys.senderHint(datagram), let sender = hints[hint],
            let key = key(with: sender, configuration),
            let plaintext = configuration.keys.openMember(datagram, pairKey: key)
        else { throw .unauthenticated }
        var reader = ByteReader(plaintext)
        guard let bootNonce = try? reader.readUInt64(), let counter = try? reader.readUInt64()
        else { throw .malformed }
        return Opened(
            sender: sender, body: reader.readRest(), bootNonce: bootNonce, counter: counter)
    }

    // MARK: - Freshness

    /// Whether the message comes from the present boot of its sender, or from the first that is heard.
    func isFromPresentBoot(_ message: Opened) -> Bool {
        peers[message.sender]?.replay.isPresent(message.bootNonce) == true
    }

    /// Whether this is the present boot of the member.
    func isPresent(_ bootNonce: UInt64, of node: NodeID) -> Bool {
        peers[node]?.replay.isPresent(bootNonce) == true
    }

    /// Whether this boot of the member was the present one until another one replaced it.
    func wasReplaced(_ bootNonce: UInt64, of node: NodeID) -> Bool {
        peers[node]?.replay.replaced.contains(bootNonce) == true
    }

    /// Whether this boot of the member is the present one, or was lately.
    func hasAccepted(_ bootNonce: UInt64, of node: NodeID) -> Bool {
        peers[node]?.replay.bootNonce == bootNonce || wasReplaced(bootNonce, of: node)
    }

    /// Makes this boot of the member the present one: it answered something fresh.
    mutating func acceptBoot(_ bootNonce: UInt64, of node: NodeID) {
        guard peers[node]?.replay.bootNonce != bootNonce else { return }
        peers[node]?.replay.begin(bootNonce: bootNonce)
    }

    /// Accepts a message once. One of another boot makes that the present one: the caller has seen that
    /// it answers something fresh.
    ///
    /// - Returns: whether it is the newest of its sender so far, and whether it is the first that proves
    ///   the sender's key.
    mutating func accept(
        _ message: Opened
    ) throws(PathDropReason) -> (isNewest: Bool, provesKey: Bool) {
        guard let peer = peers[message.sender] else { throw .unauthenticated }
        var replay = peer.replay
        if !replay.isPresent(message.bootNonce) { replay.begin(bootNonce: message.bootNonce) }
        guard
            let isNewest = replay.accept(
                bootNonce: message.bootNonce, counter: message.counter)
        else { throw .replayed }
        peers[message.sender]?.replay = replay
        peers[message.sender]?.provesKey = true
        return (isNewest, !peer.provesKey)
    }

    /// The id of a ping that only the living member can answer: the one under way, or a new one.
    mutating func challenge(
        _ node: NodeID, at now: BootInstant, random: inout SeededGenerator
    ) -> UInt64 {
        let present = peers[node]?.challenge.flatMap {
            now - $0.sentAt < Challenge.lifetime ? $0 : nil
        }
        let challenge = present ?? Challenge(id: random.next(), sentAt: now)
        peers[node]?.challenge = challenge
        return challenge.id
    }

    func isChallenge(_ id: UInt64, of node: NodeID) -> Bool { peers[node]?.challenge?.id == id }

    mutating func endChallenge(of node: NodeID) { peers[node]?.challenge = nil }

    func fingerprint(into hash: inout Fingerprint) {
        hash.mix(counter)
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) {
            hash.mix(node)
            hash.mix(peer.replay.highest)
            hash.mix(peer.replay.bootNonce)
        }
    }
}

/// Refuses messages that were seen before: a 64-message window of one boot of the sender.
private struct MemberReplayFilter {
    /// 0 before the first message.
    private(set) var bootNonce: UInt64 = 0
    private(set) var highest: UInt64 = 0
    private var window: UInt64 = 0
    /// The last boots before the present one: enough to notice four twins that take turns.
    private(set) var replaced: [UInt64] = []

    func isPresent(_ nonce: UInt64) -> Bool { bootNonce == 0 || nonce == bootNonce }

    mutating func begin(bootNonce nonce: UInt64) {
        if bootNonce != 0 {
            replaced = Array((replaced.filter { $0 != nonce } + [bootNonce]).suffix(3))
        }
        (bootNonce, highest, window) = (nonce, 0, 0)
    }

    /// Whether the message is the newest so far; `nil` for a replay.
    mutating func accept(bootNonce nonce: UInt64, counter: UInt64) -> Bool? {
        guard counter > 0, isPresent(nonce) else { return nil }
        bootNonce = nonce
        if counter > highest {
            let shift = counter - highest
            window = shift >= 64 ? 1 : window << shift | 1
            highest = counter
            return true
        }
        let age = highest - counter
        guard age < 64, window & 1 << age == 0 else { return nil }
        window |= 1 << age
        return false
    }
}
