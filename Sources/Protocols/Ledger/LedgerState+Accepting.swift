import Cryptography
import MeshBase

/// The result of processing a received entry.
enum AcceptResult: Hashable {
    case accepted
    /// Already known, or older than the stored entry.
    case stale
    case rejected(LedgerDropReason)
}

extension LedgerState {
    /// Validates an entry, cheapest checks first, and stores it. State changes only if the result
    /// is `.accepted`.
    mutating func accept(_ entry: LedgerEntry, _ context: inout LedgerContext) -> AcceptResult {
        let stored = StoredEntry(entry)
        if let current = held(entry.id), !stored.supersedes(current) { return .stale }
        let writes = owners[entry.owner]?.writes ?? RateLimit()
        guard
            writes.allows(
                at: context.now, interval: LedgerLimits.writeInterval,
                burst: LedgerLimits.writeBurst)
        else { return .rejected(.rate) }
        if let reason = objection(to: stored) { return .rejected(reason) }
        if entry.owner == local {
            return acceptOwn(stored, &context)
        }
        let surplus = surplus(with: stored)
        guard !surplus.contains(where: { $0.hash == stored.hash }) else {
            return .rejected(.ownerFull)
        }
        apply(stored, evicting: surplus, at: context.now, into: &context.actions)
        owners[entry.owner]?.writes.charge(at: context.now, interval: LedgerLimits.writeInterval)
        return .accepted
    }

    /// Stores the valid ones among other owners' entries from a backup. Peers learn of them by
    /// comparing digests.
    package mutating func merge(_ entries: [LedgerEntry], _ context: inout LedgerContext) {
        for entry in entries where entry.owner != local {
            _ = restore(entry, at: context.now, into: &context.actions)
        }
        scheduleDigests(except: local, at: context.now, random: &context.random)
    }

    /// Loads an entry from disk, without rate limiting or gossip.
    mutating func restore(_ entry: LedgerEntry) -> AcceptResult {
        var unused: [LedgerAction] = []
        return restore(entry, at: lastChange, into: &unused)
    }

    private mutating func restore(
        _ entry: LedgerEntry, at now: BootInstant, into actions: inout [LedgerAction]
    ) -> AcceptResult {
        let stored = StoredEntry(entry)
        if let current = held(entry.id), !stored.supersedes(current) { return .stale }
        if let reason = objection(to: stored) { return .rejected(reason) }
        let surplus = surplus(with: stored)
        guard !surplus.contains(where: { $0.hash == stored.hash }) else {
            return .rejected(.ownerFull)
        }
        apply(stored, evicting: surplus, at: now, into: &actions)
        return .accepted
    }

    private func objection(to stored: StoredEntry) -> LedgerDropReason? {
        let entry = stored.entry
        guard !configuration.quarantine.contains(stored.hash) else { return .quarantine }
        guard !rejectsAsForgotten(entry) else { return .forgotten }
        guard entry.id.isAllowed(valueCount: entry.contentCount, root: configuration.root) else {
            return .policy
        }
        if entry.owner == configuration.root {
            // Policy is append-only.
            guard !entry.isTombstone, configuration.policyVerifier(entry.key, entry.value),
                configuration.keptPolicies?.contains(stored.hash) ?? true
            else { return .policy }
        } else if entry.id.isCertificate {
            guard !entry.isTombstone, configuration.certificateVerifier(entry.value) == entry.owner
            else { return .certificate }
        } else if held(.certificate(of: entry.owner)) == nil {
            return .noCertificate
        }
        guard ownersToEvict(toFit: entry) != nil else { return .ledgerFull }
        return entry.isSigned(meshID: configuration.meshID) ? nil : .signature
    }

    /// Handles a newer entry that this node wrote in a previous run, and advances the counter past
    /// it. If this run wrote the same key, that value is rewritten with a higher version. Otherwise
    /// the entry is adopted.
    private mutating func acceptOwn(_ stored: StoredEntry, _ context: inout LedgerContext)
        -> AcceptResult
    {
        let entry = stored.entry
        var wanted: [UInt8]??
        if writtenThisRun.contains(entry.id) {
            wanted = .some(held(entry.id).flatMap { $0.entry.isTombstone ? nil : $0.entry.value })
        } else if held(entry.id) == nil, entry.version <= prunedVersion {
            wanted = .some(nil)
        }
        let surplus = surplus(with: stored)
        guard surplus.allSatisfy({ $0.entry.isTombstone && $0.hash != stored.hash }) else {
            return .rejected(.ownerFull)
        }
        counter = max(counter, entry.version)
        // Rate-limit this, or a clone of this machine would cause an endless write loop.
        owners[local]?.writes.charge(at: context.now, interval: LedgerLimits.writeInterval)
        if let wanted {
            do throws(LedgerWriteError) {
                try write(entry.id, value: wanted, &context)
                return .accepted
            } catch {
                return .stale
            }
        }
        apply(stored, evicting: surplus, at: context.now, into: &context.actions)
        return .accepted
    }

    /// Stores the entry. It is persisted first, so that no peer sees a write that a crash could
    /// undo.
    mutating func apply(
        _ stored: StoredEntry, evicting surplus: [StoredEntry], at now: BootInstant,
        into actions: inout [LedgerAction]
    ) {
        let owner = stored.entry.owner
        noteReturn(in: stored.entry)
        for unseen in ownersToEvict(toFit: stored.entry) ?? [] {
            forget(unseen, into: &actions)
        }
        if owners[owner] == nil {
            let index = order.firstIndex { owner < $0 } ?? order.count
            order.insert(owner, at: index)
        }
        var record = owners.removeValue(forKey: owner) ?? OwnerRecord()
        actions.append(.persist(stored.entry))
        if let previous = record.update(with: stored) {
            count(previous.entry, -1, in: &record)
        }
        count(stored.entry, 1, in: &record)
        for evicted in surplus {
            record.remove(evicted.entry.id)
            count(evicted.entry, -1, in: &record)
            actions.append(.erase(evicted.entry.id))
        }
        record.refreshDigest()
        owners[owner] = record
        if owner == local { counter = max(counter, stored.entry.version) }
        cachedRoot = nil
        lastChange = now
        nextAntiEntropy = nextAntiEntropy.map { min($0, now + LedgerTiming.antiEntropy) }
        actions.append(.changed(stored.entry))
    }

    /// Returns the entries to evict so that the owner stays within its quota after `candidate` is
    /// added.
    ///
    /// The certificate is always kept. Live entries rank above tombstones, and newer versions above
    /// older ones. The rank is independent of arrival order, so nodes that saw the same writes keep
    /// the same entries.
    func surplus(with candidate: StoredEntry) -> [StoredEntry] {
        guard !candidate.entry.id.isCertificate else { return [] }
        let record = owners[candidate.entry.owner] ?? OwnerRecord()
        let replaced = record[candidate.entry.id]?.entry
        let certificate = record[.certificate(of: candidate.entry.owner)]?.entry
        let count = record.entries.count - (replaced == nil ? 0 : 1) + 1
        let bytes =
            record.byteCount - (replaced?.encodedCount ?? 0) + candidate.entry.encodedCount
        let exempt = certificate?.encodedCount ?? 0
        let isRoot = candidate.entry.owner == configuration.root
        let entryLimit = isRoot ? LedgerLimits.rootEntries : LedgerLimits.entriesPerOwner
        let byteLimit = isRoot ? LedgerLimits.rootBytes : LedgerLimits.bytesPerOwner
        if count - (certificate == nil ? 0 : 1) <= entryLimit, bytes - exempt <= byteLimit {
            return []
        }
        var ranked = record.entries.filter {
            $0.entry.id != candidate.entry.id && !$0.entry.id.isCertificate
        }
        ranked.append(candidate)
        ranked.sort { first, second in
            if first.entry.isTombstone != second.entry.isTombstone {
                return second.entry.isTombstone
            }
            return first.supersedes(second)
        }
        var keptBytes = 0
        let kept = ranked.prefix(entryLimit).prefix {
            keptBytes += $0.entry.encodedCount
            return keptBytes <= byteLimit
        }
        return Array(ranked.dropFirst(kept.count))
    }

    /// Replaces the certificate verifier, for example after a revocation, and removes every owner
    /// that it rejects. Emits `.erase` for each removed entry.
    ///
    /// - Parameter recheck: a cheaper form of `verifier` for certificates that were verified before.
    package mutating func reverify(
        with verifier: @escaping @Sendable ([UInt8]) -> NodeID?,
        recheck: (([UInt8]) -> NodeID?)? = nil, _ context: inout LedgerContext
    ) {
        let recheck = recheck ?? verifier
        configuration.certificateVerifier = verifier
        for owner in order where owner != configuration.root {
            guard certificate(of: owner).flatMap(recheck) != owner else { continue }
            forget(owner, into: &context.actions)
        }
    }

    /// Sets ``LedgerConfiguration/keptPolicies``, and removes the policy entries that it omits.
    package mutating func keepPolicies(_ kept: Set<Bytes32>?, into actions: inout [LedgerAction]) {
        configuration.keptPolicies = kept
        guard let kept, let root = configuration.root, var record = owners[root] else { return }
        let omitted = record.entries.filter { !kept.contains($0.hash) }
        guard omitted.count < record.entries.count else { return forget(root, into: &actions) }
        for stored in omitted {
            record.remove(stored.entry.id)
            count(stored.entry, -1, in: &record)
            actions.append(.erase(stored.entry.id))
        }
        record.refreshDigest()
        owners[root] = record
        cachedRoot = nil
    }
}
