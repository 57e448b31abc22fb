import Cryptography
import MeshBase

/// The initial configuration of a ``LedgerState``.
package struct LedgerConfiguration: Sendable {
    /// 16 bytes; part of every signature.
    package var meshID: [UInt8]
    /// The local node's key. The ledger also uses it to re-sign a value when an entry from a
    /// previous run supersedes it.
    package var signer: SigningKey
    /// Verifies an encoded membership certificate and returns its subject. Must be pure.
    package var certificateVerifier: @Sendable ([UInt8]) -> NodeID?
    /// The public admin key, which owns the policy entries. It needs no certificate and writes
    /// nothing else.
    package var root: NodeID?
    /// Whether a policy entry with this key and value can be stored and forwarded. Must be pure.
    package var policyVerifier: @Sendable (String, [UInt8]) -> Bool
    /// The SHA-256 hashes of the only policy entries that count, once `root` is no longer the
    /// mesh's owner.
    package var keptPolicies: Set<Bytes32>?
    /// SHA-256 hashes of entries to reject from any source.
    package var quarantine: Set<Bytes32> = []

    package init(
        meshID: [UInt8], signer: SigningKey,
        certificateVerifier: @escaping @Sendable ([UInt8]) -> NodeID?, root: NodeID? = nil,
        policyVerifier: @escaping @Sendable (String, [UInt8]) -> Bool = { _, _ in false }
    ) {
        precondition(meshID.count == 16, "a mesh id has 16 bytes")
        self.meshID = meshID
        self.signer = signer
        self.certificateVerifier = certificateVerifier
        self.root = root
        self.policyVerifier = policyVerifier
    }
}

/// To be performed in order: what is persisted before a send must be durable before that send.
package enum LedgerAction: Hashable, Sendable {
    /// Write the entry to disk, replacing any with the same ID.
    case persist(LedgerEntry)
    /// Remove the entry from disk. It was evicted without a tombstone.
    case erase(LedgerKey)
    case send(to: NodeID, [UInt8])
    /// A new write or tombstone took effect.
    case changed(LedgerEntry)
    case dropped(LedgerDropReason)
}

package typealias LedgerContext = CoreContext<BootInstant, LedgerAction>

package enum LedgerDropReason: Hashable, Sendable {
    /// From a node that is not connected.
    case stranger
    case malformed(DecodingFailure)
    /// The owner has no valid certificate here.
    case noCertificate
    /// A certificate that does not verify, names another node, or is a tombstone.
    case certificate
    /// The bucket's policy does not allow this write.
    case policy
    case signature
    /// The entry crashed a previous run of this node.
    case quarantine
    /// The certificate of an owner that is gone.
    case forgotten
    /// The owner exceeded its write rate. Anti-entropy delivers the latest write later.
    case rate
    /// The owner's quota is full of higher-ranked entries.
    case ownerFull
    case ledgerFull
    /// Too many pulls are in progress.
    case busy
    /// A chunk that was not requested or is invalid.
    case unexpected
}

/// Why a local write was rejected.
package enum LedgerWriteError: Error, Hashable, Sendable {
    /// 1 to 32 bytes, no control characters.
    case bucket
    /// 1 to 128 bytes, no control characters.
    case key
    /// At most 4,096 bytes.
    case value
    /// This node's certificate must be its first entry, and must be valid.
    case certificate
    /// This node cannot write to the bucket, or the value exceeds the bucket's limit.
    case policy
    /// 64 entries or 64 KiB are in use.
    case ownerFull
    case ledgerFull
    /// The owner's version counter is exhausted.
    case versionsExhausted
}

/// Hard limits of the ledger.
package enum LedgerLimits {
    /// Fits a control frame.
    package static let messageBytes = 1_200
    /// An owner typically has six. Its summary must fit in one message.
    package static let entriesPerOwner = 64
    package static let bytesPerOwner = 65_536
    /// About 1,000 machines with 20 entries each.
    package static let entries = 20_000
    /// The total encoded size. With 12 bytes of framing per entry, it fits in the 4 MiB file. The
    /// certificates and records of 1,000 machines use a quarter of it.
    package static let bytes = 3 << 20
    /// The share for user buckets, so that user data can never keep a machine from joining.
    package static let userBytes = 3 << 19
    /// Twice the members that a node admits.
    static let seenAliveOwners = 8_192
    /// More owners with a certificate and a record than fit in the ledger.
    static let forgottenOwners = 8_192
    /// More than the number of nodes that can join between a rumor and the certificate's arrival.
    static let reportedAliveOwners = 64
    /// The limit on policy entries, whose summary must also fit in one message.
    package static let rootEntries = 128
    package static let rootBytes = 1 << 18
    /// More sessions than a node keeps.
    package static let peers = 1_024
    /// One write per owner every 1.2 s, or 50 per minute.
    static let writeInterval: Duration = .milliseconds(1_200)
    /// The initial sync delivers all of an owner's entries at once, and again after a restart.
    static let writeBurst = 2 * (entriesPerOwner + 1)
    /// The response rate per peer: 240 messages/s, 288 kB/s.
    static let answerInterval: Duration = .microseconds(4_167)
    static let answerBurst = 48
    /// The maximum number of responses to one message.
    static let answersPerMessage = 24
    /// Owners in one listing: 776 bytes.
    static let listedOwners = 48
    /// Fingerprints that replace a longer listing: 544 bytes.
    static let splits = 32
    /// Up to this many owners, a ledger is not paced and pushes owners unrequested, for the lowest
    /// latency.
    static let smallLedgerOwners = 9
    /// The typical entries of this many owners fit in one response.
    static let ownersPerRequest = 32
    /// Owners being requested. Any excess may be requested from several peers.
    static let ownerRequests = 1_024
    /// After this many requests for an owner, it is requested from every peer that has it.
    static let exclusiveRequests = 3
    /// Peers that get a rumor at once.
    static let rumorFanout = 3
    /// Peers that get an offer shortly afterward. This covers all peers of a typical node.
    static let offerFanout = 16
    /// The limit on pending offers. Any excess spreads through digests.
    static let pendingOffers = 128
    /// Entries being assembled: 128 * 4.4 KB.
    static let pulls = 128
    /// The limit per peer, so that a peer that offers entries it lacks stalls only its own pulls.
    static let pullsPerPeer = 32
    static let chunkBytes = 1_000
    static let pullAttempts = 5
}

/// The ledger's timers.
enum LedgerTiming {
    static let antiEntropy: Duration = .seconds(10)
    /// An idle ledger waits for half of the time since its last change, within this range. Each round
    /// may need a handshake.
    static let idleAntiEntropy: ClosedRange<Duration> = .seconds(30)...(.seconds(900))
    /// The ledger is idle after this long without a change.
    static let idleAfter: Duration = .seconds(60)
    /// The initial retry interval for digests. It doubles with each retry.
    static let firstRetry: Duration = .seconds(1)
    static let longestRetry: Duration = .seconds(10)
    /// Digests sent to an unresponsive peer before waiting for the next anti-entropy round.
    static let unansweredDigests = 5
    /// The delay before a sync resumes after a truncated response.
    static let continuation: Duration = .milliseconds(100)
    /// Batches the entries from one sync before other peers are notified.
    static let digestDelay: Duration = .milliseconds(200)
    /// The delay from a rumor to its first offer. Most peers have the entry by then.
    static let offerDelay: Duration = .milliseconds(250)
    /// The number of times an entry is offered. The delay doubles each time.
    static let offers = 3
    /// A peer that got our complete listing this recently is sending what we lack.
    static let listingValidity: Duration = .seconds(2)
    /// How long a requested owner is not requested from another peer.
    static let ownerRequestTimeout: Duration = .seconds(2)
    static let pullRetry: Duration = .milliseconds(500)
    /// The time allowed for the first source to respond before a second one is tried.
    static let pullTimeout: Duration = .milliseconds(150)
}
