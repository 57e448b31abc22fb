import Cryptography
import MeshBase

/// An offered entry that is being fetched.
struct Pull: Sendable {
    let entry: EntryReference
    /// The peer that it is requested from, and whose pull quota it uses.
    var source: NodeID
    let isRumor: Bool
    var chunks: [[UInt8]?]
    var askedAt: BootInstant
    var attempts = 1

    var retryAt: BootInstant { askedAt + LedgerTiming.pullRetry }

    var missing: UInt8 {
        chunks.enumerated().reduce(0) { $1.element == nil ? $0 | 1 << UInt8($1.offset) : $0 }
    }
}

extension LedgerState {
    /// Requests all chunks of each offered entry that is missing locally.
    mutating func beginPulls(
        _ offered: [EntryReference], isRumor: Bool, from sender: NodeID,
        _ context: inout LedgerContext
    ) {
        for entry in offered {
            noteHolder(sender, of: entry.hash)
            guard !holds(entry) else { continue }
            if pulls[entry.hash] != nil {
                requestFromAlternate(sender, for: entry.hash, &context)
                continue
            }
            guard pulls.count < LedgerLimits.pulls,
                pulls.values.count(where: { $0.source == sender }) < LedgerLimits.pullsPerPeer
            else { return context.act(.dropped(.busy)) }
            let pull = Pull(
                entry: entry, source: sender, isRumor: isRumor,
                chunks: Array(repeating: nil, count: entry.chunkCount), askedAt: context.now)
            pulls[entry.hash] = pull
            request(pull, from: sender, &context)
        }
    }

    private func holds(_ entry: EntryReference) -> Bool {
        owners[entry.owner]?.entries.contains { $0.hash == entry.hash } ?? false
    }

    /// Requests a pending entry from another peer that offered it. A single chunk is verified by
    /// its hash, so any peer can send it. Multiple chunks must come from one source, so changing
    /// the source restarts the pull.
    private mutating func requestFromAlternate(
        _ node: NodeID, for hash: Bytes32, _ context: inout LedgerContext
    ) {
        guard var pull = pulls[hash], pull.source != node,
            context.now - pull.askedAt >= LedgerTiming.pullTimeout
        else { return }
        if pull.entry.chunkCount > 1 {
            guard pull.attempts > 1 else { return }
            pull.source = node
            pull.chunks = pull.chunks.map { _ in nil }
        }
        pull.askedAt = context.now
        pulls[hash] = pull
        request(pull, from: node, &context)
    }

    mutating func retryPulls(_ context: inout LedgerContext) {
        for hash in pulls.keys.sorted() {
            guard var pull = pulls[hash], pull.retryAt <= context.now else { continue }
            guard pull.attempts < LedgerLimits.pullAttempts else {
                pulls[hash] = nil
                continue
            }
            pull.attempts += 1
            pull.askedAt = context.now
            pulls[hash] = pull
            request(pull, from: pull.source, &context)
        }
    }

    private func request(_ pull: Pull, from node: NodeID, _ context: inout LedgerContext) {
        let message = LedgerMessage.pull(
            owner: pull.entry.owner, hash: pull.entry.hash, chunks: pull.missing)
        context.act(.send(to: node, message.encode()))
    }

    mutating func sendChunks(
        _ wanted: UInt8, of hash: Bytes32, owner: NodeID, to node: NodeID,
        _ context: inout LedgerContext
    ) {
        guard let stored = owners[owner]?.entries.first(where: { $0.hash == hash }) else {
            return
        }
        let bytes = stored.entry.encode()
        for index in 0..<EntryReference(stored).chunkCount where wanted & 1 << UInt8(index) != 0 {
            let start = index * LedgerLimits.chunkBytes
            let end = min(start + LedgerLimits.chunkBytes, bytes.count)
            let chunk = LedgerMessage.chunk(
                hash: hash, index: UInt8(index), bytes: Array(bytes[start..<end]))
            guard reply(chunk, to: node, &context) else { return }
        }
    }

    mutating func takeChunk(
        _ bytes: [UInt8], index: Int, of hash: Bytes32, from sender: NodeID,
        _ context: inout LedgerContext
    ) {
        guard var pull = pulls[hash], pull.chunks.indices.contains(index),
            pull.source == sender || pull.chunks.count == 1
        else { return context.act(.dropped(.unexpected)) }
        let start = index * LedgerLimits.chunkBytes
        guard bytes.count == min(LedgerLimits.chunkBytes, pull.entry.size - start),
            pull.chunks.count > 1 || sha256(bytes) == hash
        else { return context.act(.dropped(.unexpected)) }
        pull.chunks[index] = bytes
        guard pull.missing == 0 else {
            pulls[hash] = pull
            return
        }
        // All chunks have arrived, so the pull ends even if the entry is invalid.
        pulls[hash] = nil
        let whole = pull.chunks.flatMap { $0 ?? [] }
        guard sha256(whole) == hash else { return context.act(.dropped(.unexpected)) }
        do {
            let entry = try LedgerEntry(decoding: whole)
            take([entry], isRumor: pull.isRumor, from: sender, &context)
        } catch {
            context.act(.dropped(.malformed(error)))
        }
    }
}
