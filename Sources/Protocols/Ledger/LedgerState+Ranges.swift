import Cryptography
import MeshBase

extension LedgerState {
    /// The owners with handles in `interval`, as positions in `order`.
    private func positions(in interval: ClosedRange<UInt64>) -> Range<Int> {
        let start = order.partitioningIndex { $0.bytes.prefix64 >= interval.lowerBound }
        let end = order.partitioningIndex { $0.bytes.prefix64 > interval.upperBound }
        return start..<end
    }

    /// Returns the owners in `interval` by handle. Owners with the same handle (a collision takes
    /// 2^32 keys) are merged, so that a listing has one digest per handle.
    func groups(in interval: ClosedRange<UInt64>) -> [OwnerDigest] {
        var result: [OwnerDigest] = []
        for owner in order[positions(in: interval)] {
            let handle = owner.bytes.prefix64
            let digest = owners[owner]?.digest.prefix64 ?? 0
            if let last = result.last, last.handle == handle {
                var writer = ByteWriter(capacity: 16)
                writer.write(last.digest)
                writer.write(digest)
                result.removeLast()
                let combined = sha256(writer.bytes).prefix64
                result.append(OwnerDigest(handle: handle, digest: combined))
            } else {
                result.append(OwnerDigest(handle: handle, digest: digest))
            }
        }
        return result
    }

    func ownersSharing(_ handle: UInt64) -> ArraySlice<NodeID> {
        order[positions(in: handle...handle)]
    }

    func fingerprint(of interval: ClosedRange<UInt64>) -> UInt64 {
        digest(of: order[positions(in: interval)]).prefix64
    }

    /// Hashes the owners with the digests of their entries.
    func digest(of sorted: ArraySlice<NodeID>) -> Bytes32 {
        var writer = ByteWriter(capacity: sorted.count * 64)
        for owner in sorted {
            writer.write(owner)
            writer.write(owners[owner]?.digest ?? .zero)
        }
        return sha256(writer.bytes)
    }

    /// The entries of `owner` in the order in which they are sent: the certificate first, so that
    /// one exchange suffices, then by version.
    func ranked(_ owner: NodeID) -> [StoredEntry] {
        owners[owner]?.entries.sorted { first, second in
            if first.entry.id.isCertificate != second.entry.id.isCertificate {
                return first.entry.id.isCertificate
            }
            return second.supersedes(first)
        } ?? []
    }
}

// MARK: - Output

extension LedgerState {
    /// Sends one response message if the peer's rate limit allows it.
    @discardableResult
    mutating func reply(_ message: LedgerMessage, to node: NodeID, _ context: inout LedgerContext)
        -> Bool
    {
        guard canRespond(node, at: context.now) else { return false }
        peers[node]?.answers.charge(at: context.now, interval: LedgerLimits.answerInterval)
        context.act(.send(to: node, message.encode()))
        return true
    }

    func canRespond(_ node: NodeID, at now: BootInstant) -> Bool {
        peers[node]?.answers.allows(
            at: now, interval: LedgerLimits.answerInterval, burst: LedgerLimits.answerBurst)
            ?? false
    }

    /// Sends response messages in order. If they exceed the budget, the rest wait for the next
    /// digest, which is scheduled early.
    mutating func answer(
        _ messages: [LedgerMessage], to node: NodeID, _ context: inout LedgerContext
    ) {
        for (index, message) in messages.enumerated() {
            if index == LedgerLimits.answersPerMessage
                || !reply(message, to: node, &context)
            {
                return scheduleSync(with: node, to: context.now + LedgerTiming.continuation)
            }
        }
    }

    /// Packs all entries of `owners`, reading only as many owners as fit in one response.
    func pack(entriesOf owners: [NodeID]) -> [LedgerMessage] {
        pack(owners.lazy.flatMap { self.ranked($0) }, isRumor: false)
    }

    /// Packs entries into messages in order, with large entries as offers. Stops once the limit for
    /// one response is exceeded.
    func pack(_ entries: some Sequence<StoredEntry>, isRumor: Bool) -> [LedgerMessage] {
        var messages: [LedgerMessage] = []
        var batch: [LedgerEntry] = []
        var offered: [EntryReference] = []
        var size = 1
        func flushBatch() {
            if !batch.isEmpty { messages.append(isRumor ? .rumor(batch) : .answer(batch)) }
            batch = []
            size = 1
        }
        func flushOffers() {
            if !offered.isEmpty { messages.append(.offer(offered, isRumor: isRumor)) }
            offered = []
        }
        for stored in entries {
            let count = stored.entry.encodedCount + 2
            if count + 1 > LedgerLimits.messageBytes {
                offered.append(EntryReference(stored))
                if offered.count == LedgerMessage.offersPerMessage { flushOffers() }
            } else {
                if size + count > LedgerLimits.messageBytes { flushBatch() }
                batch.append(stored.entry)
                size += count
            }
            if messages.count > LedgerLimits.answersPerMessage { return messages }
        }
        flushBatch()
        flushOffers()
        return messages
    }
}
