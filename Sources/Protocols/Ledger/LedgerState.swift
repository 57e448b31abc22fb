import Cryptography
import MeshBase

/// The replicated map. Every node can always write its own entries, and connected nodes converge.
///
/// 1. A local `put` or `delete` signs the next version, persists it and pushes it as a rumor.
/// 2. `receive` handles rumors and responses. A valid, newer entry replaces the stored one.
/// 3. Each new peer gets a digest, and so does one random peer every 10 s to 15 min. Differences
///    are found by comparing hashes of owner ranges, then of owners, then of entries.
///
/// An owner's entries are accepted only while the ledger has its valid certificate, which is its
/// first entry. None of this depends on clocks.
package struct LedgerState: Sendable {
    package let local: NodeID
    var configuration: LedgerConfiguration

    var owners: [NodeID: OwnerRecord] = [:]
    /// The keys of `owners`, sorted.
    var order: [NodeID] = []
    package internal(set) var entryCount = 0
    /// Encoded bytes of all entries, and of those in users' buckets.
    package internal(set) var byteCount = 0
    package internal(set) var userByteCount = 0
    /// The highest version that this node is known to have used.
    package internal(set) var counter: OwnerVersion = 0
    /// This node's tombstones up to this version have been evicted.
    var prunedVersion: OwnerVersion = 0
    /// Keys written in this run. They override writes from previous runs.
    var writtenThisRun: Set<LedgerKey> = []

    /// Owners seen alive since this node started.
    var seenAlive: Set<NodeID> = []
    /// Nodes that peers report as alive but whose certificate has not arrived, oldest first.
    var reportedAlive: [NodeID] = []
    /// Owners that are gone; see LedgerState+Forgetting.swift.
    var forgotten: [NodeID: ForgottenOwner] = [:]
    /// From the latest `forgotten` message.
    var forgottenByPeers: [NodeID] = []

    var peers: [NodeID: LedgerPeer] = [:]
    var pulls: [Bytes32: Pull] = [:]
    /// By owner handle.
    var ownerRequests: [UInt64: OwnerRequest] = [:]
    /// Rumors still to be offered to peers that missed them, oldest first.
    var pendingOffers: [PendingOffer] = []
    var pacing = SyncPacing()
    var nextAntiEntropy: BootInstant?
    var lastChange: BootInstant
    var cachedRoot: Bytes32?
    /// The items of the last digest, which stay valid while the root hash is the same.
    var cachedDigest: (root: Bytes32?, items: [DigestItem]) = (nil, [])

    /// The number of entries on disk that failed verification and were skipped.
    package private(set) var discardedAtRestore = 0

    /// - Parameter restored: The entries on disk, in any order. They are validated like received
    ///   entries.
    package init(
        configuration: LedgerConfiguration, restored: [LedgerEntry] = [], at now: BootInstant
    ) {
        self.configuration = configuration
        local = configuration.signer.publicKey
        lastChange = now
        let certificates = restored.filter(\.id.isCertificate)
        for entry in certificates + restored.filter({ !$0.id.isCertificate }) {
            if case .rejected = restore(entry) { discardedAtRestore += 1 }
        }
    }
}

extension LedgerState {
    /// Creates another node's ledger with the same entries, so that large simulations verify
    /// signatures only once.
    package init(
        copying other: LedgerState, as configuration: LedgerConfiguration, at now: BootInstant
    ) {
        self.init(configuration: configuration, at: now)
        (owners, order, entryCount) = (other.owners, other.order, other.entryCount)
        (byteCount, userByteCount) = (other.byteCount, other.userByteCount)
        counter = version(of: local)
    }
}

// MARK: - Reading

extension LedgerState {
    /// The live entries of `bucket`, sorted by key, then by owner.
    package func entries(bucket: String) -> [LedgerEntry] {
        var found: [LedgerEntry] = []
        for record in owners.values {
            for stored in record.entries
            where stored.entry.bucket == bucket && !stored.entry.isTombstone {
                found.append(stored.entry)
            }
        }
        return found.sorted { $0.id < $1.id }
    }

    /// The live entry with this id.
    package func entry(bucket: String, key: String, owner: NodeID) -> LedgerEntry? {
        let id = LedgerKey(bucket: bucket, key: key, owner: owner)
        guard let entry = held(id)?.entry, !entry.isTombstone else { return nil }
        return entry
    }

    /// Returns the certificate of `owner`. Every owner except the admin key has one.
    package func certificate(of owner: NodeID) -> [UInt8]? {
        held(.certificate(of: owner))?.entry.value
    }

    /// Every entry, tombstones included, sorted by owner, then by id.
    package var allEntries: [LedgerEntry] {
        order.flatMap { owners[$0]?.entries.map(\.entry) ?? [] }
    }

    /// The encodings of ``allEntries``, generated lazily because they total megabytes.
    package var encodedEntries: some Sequence<[UInt8]> {
        order.lazy.flatMap { [owners] in owners[$0]?.entries ?? [] }.map { $0.entry.encode() }
    }

    /// Sorted.
    package var knownOwners: [NodeID] { order }

    /// Equal on two nodes exactly when they hold the same entries.
    package var digest: Bytes32 { digest(of: order[...]) }

    func held(_ id: LedgerKey) -> StoredEntry? {
        owners[id.owner]?[id]
    }
}

// MARK: - Writing

extension LedgerState {
    /// Writes an entry owned by this node. Writing an unchanged value is a no-op.
    @discardableResult
    package mutating func put(
        bucket: String, key: String, value: [UInt8], _ context: inout LedgerContext
    ) throws(LedgerWriteError) -> LedgerEntry {
        guard LedgerEntry.isName(bucket, limit: LedgerEntry.bucketLimit) else { throw .bucket }
        guard LedgerEntry.isName(key, limit: LedgerEntry.keyLimit) else { throw .key }
        guard value.count <= LedgerEntry.valueLimit else { throw .value }
        let id = LedgerKey(bucket: bucket, key: key, owner: local)
        guard id.isAllowed(valueCount: value.count, root: configuration.root) else {
            throw .policy
        }
        if id.isCertificate {
            guard configuration.certificateVerifier(value) == local else { throw .certificate }
        } else {
            guard held(.certificate(of: local)) != nil else { throw .certificate }
        }
        if let current = held(id)?.entry, !current.isTombstone, current.value == value {
            writtenThisRun.insert(id)
            return current
        }
        return try write(id, value: value, &context)
    }

    /// Replaces this node's entry with a tombstone, if the entry exists. The certificate cannot be
    /// deleted.
    package mutating func delete(bucket: String, key: String, _ context: inout LedgerContext)
        throws(LedgerWriteError)
    {
        let id = LedgerKey(bucket: bucket, key: key, owner: local)
        guard !id.isCertificate else { throw .certificate }
        guard let current = held(id)?.entry, !current.isTombstone else { return }
        try write(id, value: nil, &context)
    }

    @discardableResult
    mutating func write(_ id: LedgerKey, value: [UInt8]?, _ context: inout LedgerContext)
        throws(LedgerWriteError) -> LedgerEntry
    {
        guard counter < .max else { throw .versionsExhausted }
        let stored = StoredEntry(
            LedgerEntry(
                signing: id, version: counter + 1, value: value, meshID: configuration.meshID,
                with: configuration.signer))
        guard ownersToEvict(toFit: stored.entry) != nil else { throw .ledgerFull }
        let surplus = surplus(with: stored)
        guard surplus.allSatisfy(\.entry.isTombstone),
            !surplus.contains(where: { $0.hash == stored.hash })
        else { throw .ownerFull }
        writtenThisRun.insert(id)
        for tombstone in surplus {
            prunedVersion = max(prunedVersion, tombstone.entry.version)
        }
        apply(stored, evicting: surplus, at: context.now, into: &context.actions)
        pushRumor(stored, except: nil, &context)
        return stored.entry
    }
}
