import Cryptography
import MeshBase

/// The sync state of a connected peer.
struct LedgerPeer: Sendable {
    /// When to send the next digest. `nil` if the ledgers are not known to differ.
    var syncAt: BootInstant?
    /// The interval between digests while the ledgers differ.
    var pause = LedgerTiming.firstRetry
    var unanswered = 0
    /// When the last digest was sent; `nil` once the peer has responded.
    var askedAt: BootInstant?
    /// When a complete listing was last sent, and the root hash at that time.
    var listedAt: BootInstant?
    var listedRoot: UInt64 = 0
    var hasAgreed: Bool = false
    var answers = RateLimit()
}

// MARK: - Input

extension LedgerState {
    /// Handles a new tunnel to `node`. Both sides send a digest as soon as they may.
    package mutating func peerConnected(_ node: NodeID, _ context: inout LedgerContext) {
        guard node != local, peers[node] != nil || peers.count < LedgerLimits.peers else { return }
        peers[node] = LedgerPeer()
        if nextAntiEntropy == nil {
            nextAntiEntropy =
                context.now + context.random.duration(in: .seconds(5)...LedgerTiming.antiEntropy)
        }
        guard digestsResumeAt <= context.now else {
            return scheduleSync(with: node, to: context.now)
        }
        sendDigest(to: node, &context)
    }

    /// Whether both ledgers have been equal at some time since `node` connected.
    package func hasCaughtUp(with node: NodeID) -> Bool { peers[node]?.hasAgreed == true }

    package mutating func peerDisconnected(_ node: NodeID) {
        peers[node] = nil
        for hash in pulls.filter({ $0.value.source == node }).keys { pulls[hash] = nil }
        if peers.isEmpty {
            nextAntiEntropy = nil
            // Peers that reconnect catch up through digests.
            pendingOffers = []
        }
    }

    /// A ledger message from an authenticated, connected node.
    package mutating func receive(
        _ bytes: [UInt8], from sender: NodeID, _ context: inout LedgerContext
    ) {
        let now = context.now
        guard peers[sender] != nil else { return context.act(.dropped(.stranger)) }
        let message: LedgerMessage
        do {
            message = try LedgerMessage(decoding: bytes)
        } catch {
            return context.act(.dropped(.malformed(error)))
        }
        if message.expectsResponse, !canRespond(sender, at: now) {
            // Computing a response is also work. The next digest resumes the sync.
            return scheduleSync(with: sender, to: now + LedgerTiming.continuation)
        }
        switch message {
        case .digest(let root, let items):
            recordResponse(from: sender, at: now)
            compare(root: root, items: items, with: sender, &context)
        case .same(let root):
            recordResponse(from: sender, at: now)
            agreed(on: root, with: sender)
        case .wantOwners(let handles):
            let owners = Set(handles).sorted().flatMap { ownersSharing($0) }
            answer(pack(entriesOf: owners), to: sender, &context)
        case .haveOwners(let handles):
            recordResponse(from: sender, at: now)
            request(owners: handles, from: sender, &context)
        case .summary(let owner, let hashes):
            compare(hashes, of: owner, with: sender, &context)
        case .wantEntries(let owner, let hashes):
            let wanted = Set(hashes)
            let entries = ranked(owner).filter { wanted.contains($0.hash.prefix64) }
            answer(pack(entries, isRumor: false), to: sender, &context)
        case .rumor(let entries):
            take(entries, isRumor: true, from: sender, &context)
        case .answer(let entries):
            take(entries, isRumor: false, from: sender, &context)
        case .offer(let offered, let isRumor):
            beginPulls(offered, isRumor: isRumor, from: sender, &context)
        case .pull(let owner, let hash, let chunks):
            sendChunks(chunks, of: hash, owner: owner, to: sender, &context)
        case .chunk(let hash, let index, let bytes):
            takeChunk(bytes, index: Int(index), of: hash, from: sender, &context)
        case .forgotten(let gone):
            forgottenByPeers = gone.filter { owners[$0] != nil }
        }
    }

    /// Accepts entries and gossips the rumors among them. A peer's own entries are gossiped too,
    /// because few nodes connect to a newcomer directly. Other entries spread through a later
    /// digest.
    mutating func take(
        _ entries: [LedgerEntry], isRumor: Bool, from sender: NodeID, _ context: inout LedgerContext
    ) {
        var acceptedAny = false
        var needsDigests = !isRumor
        for entry in entries {
            switch accept(entry, &context) {
            case .stale: break
            case .rejected(let reason): context.act(.dropped(reason))
            case .accepted:
                acceptedAny = true
                guard let stored = held(entry.id) else { continue }
                // A certificate is sent along with its owner's other entries.
                guard isRumor || entry.owner == sender && !entry.id.isCertificate else { continue }
                if pacing.spendRumor(owners: order.count, at: context.now) {
                    pushRumor(stored, except: sender, &context)
                } else {
                    needsDigests = true
                }
            }
        }
        // An entry is larger than its owner's ID, so the list fits in one message.
        let gone = entries.filter(rejectsAsForgotten).map(\.owner)
        if !gone.isEmpty { reply(.forgotten(gone), to: sender, &context) }
        guard acceptedAny else { return }
        peers[sender]?.pause = LedgerTiming.firstRetry
        if needsDigests {
            scheduleDigests(except: sender, at: context.now, random: &context.random)
        }
    }

    private mutating func recordResponse(from node: NodeID, at now: BootInstant) {
        guard let askedAt = peers[node]?.askedAt else { return }
        peers[node]?.askedAt = nil
        // A response after several seconds is more likely the peer's own digest.
        if now - askedAt < LedgerTiming.longestRetry / 2 { pacing.record(latency: now - askedAt) }
    }

    mutating func scheduleSync(with node: NodeID, to instant: BootInstant) {
        guard let peer = peers[node] else { return }
        peers[node]?.syncAt = earlier(peer.syncAt, instant)
    }
}

// MARK: - Time

extension LedgerState {
    /// When to call ``timeout(_:)`` next.
    package var deadline: BootInstant? {
        let nextSync = peers.values.reduce(nil) { earlier($0, $1.syncAt) }
        var next = earlier(nextAntiEntropy, nextSync.map { max($0, digestsResumeAt) })
        for pull in pulls.values { next = earlier(next, pull.retryAt) }
        for item in pendingOffers { next = earlier(next, item.offerAt) }
        return next
    }

    /// Runs all due timers. Calling it early or often is harmless.
    package mutating func timeout(_ context: inout LedgerContext) {
        retryPulls(&context)
        sendDueOffers(&context)
        if let due = nextAntiEntropy, due <= context.now {
            runAntiEntropy(&context)
        }
        let waiting = peers.compactMap { node, peer in
            peer.syncAt.flatMap { $0 <= context.now ? ($0, node) : nil }
        }
        for (_, node) in waiting.sorted(by: <) where digestsResumeAt <= context.now {
            sendDigest(to: node, &context)
        }
    }

    private var digestsResumeAt: BootInstant { pacing.nextDigest(owners: order.count) }

    /// Compares with a random peer. An idle ledger sends only its root hash, and follows up with a
    /// digest unless the peer confirms it.
    private mutating func runAntiEntropy(_ context: inout LedgerContext) {
        let now = context.now
        let isIdle = now - lastChange > LedgerTiming.idleAfter
        let range = LedgerTiming.idleAntiEntropy
        let idlePause = min(max((now - lastChange) / 2, range.lowerBound), range.upperBound)
        nextAntiEntropy = now + (isIdle ? idlePause : LedgerTiming.antiEntropy)
        guard let node = peers.keys.sorted().randomElement(using: &context.random) else { return }
        peers[node]?.unanswered = 0
        peers[node]?.syncAt = isIdle ? now + LedgerTiming.firstRetry : now
        guard isIdle else { return }
        context.act(
            .send(to: node, LedgerMessage.digest(root: currentRoot(), items: []).encode()))
    }

    /// Sends a digest and schedules the next with exponential backoff. A matching root hash cancels
    /// it.
    mutating func sendDigest(to node: NodeID, _ context: inout LedgerContext) {
        let now = context.now
        guard var peer = peers[node] else { return }
        pacing.countDigest(owners: order.count, at: now)
        peer.askedAt = now
        peer.unanswered += 1
        peer.syncAt = peer.unanswered < LedgerTiming.unansweredDigests ? now + peer.pause : nil
        peer.pause = min(peer.pause * 2, LedgerTiming.longestRetry)
        let root = currentRoot()
        if order.count <= LedgerLimits.listedOwners {
            peer.listedAt = now
            peer.listedRoot = root
        }
        peers[node] = peer
        if cachedDigest.root != cachedRoot { cachedDigest = (cachedRoot, describe(0...UInt64.max)) }
        let items = cachedDigest.items
        context.act(.send(to: node, LedgerMessage.digest(root: root, items: items).encode()))
    }

    private mutating func agreed(on root: UInt64, with node: NodeID) {
        guard root == currentRoot() else { return }
        peers[node]?.hasAgreed = true
        peers[node]?.unanswered = 0
        peers[node]?.syncAt = nil
        peers[node]?.pause = LedgerTiming.firstRetry
    }

    mutating func currentRoot() -> UInt64 {
        let root = cachedRoot ?? digest
        cachedRoot = root
        return root.prefix64
    }
}

// MARK: - Comparing

extension LedgerState {
    /// Responds to a digest with `same` if the ledgers match. Otherwise splits, lists or reconciles
    /// each interval that differs.
    private mutating func compare(
        root: UInt64, items: [DigestItem], with sender: NodeID, _ context: inout LedgerContext
    ) {
        let own = currentRoot()
        guard root != own else {
            agreed(on: root, with: sender)
            return context.act(.send(to: sender, LedgerMessage.same(root: own).encode()))
        }
        peers[sender]?.unanswered = 0
        if let pause = peers[sender]?.pause { scheduleSync(with: sender, to: context.now + pause) }

        var details: [DigestItem] = []
        var difference = Difference()
        var lowest: UInt64 = 0
        for item in items {
            let interval = lowest...item.upperBound
            switch item.content {
            case .skip: break
            case .fingerprint(let hash):
                guard hash != self.fingerprint(of: interval) else { break }
                if lowest > 0, details.last?.upperBound != lowest - 1 {
                    details.append(DigestItem(upperBound: lowest - 1, content: .skip))
                }
                details += describe(interval)
            case .listing(let theirs): compare(theirs, in: interval, into: &difference)
            }
            guard item.upperBound < .max else { break }
            lowest = item.upperBound + 1
        }

        sendDetails(details, root: own, to: sender, &context)
        for owner in difference.differing {
            let hashes = ranked(owner).map(\.hash.prefix64)
            let summary = LedgerMessage.summary(owner: owner, hashes: hashes)
            guard reply(summary, to: sender, &context) else { break }
        }
        if !hasOurListing(sender, root: own, at: context.now) {
            request(owners: difference.lacking, from: sender, &context)
        }
        provide(difference.surplus, to: sender, &context)
    }

    /// The difference between a peer's listing and the local owners. All arrays are sorted.
    private struct Difference {
        /// Owners whose entries differ.
        var differing: [NodeID] = []
        /// Owners that only the sender has.
        var lacking: [UInt64] = []
        /// Owners that only this node has.
        var surplus: [NodeID] = []
    }

    private func compare(
        _ theirs: [OwnerDigest], in interval: ClosedRange<UInt64>, into difference: inout Difference
    ) {
        let listed = Dictionary(uniqueKeysWithValues: theirs.map { ($0.handle, $0.digest) })
        var known: Set<UInt64> = []
        for group in groups(in: interval) {
            known.insert(group.handle)
            guard let digest = listed[group.handle] else {
                difference.surplus += ownersSharing(group.handle)
                continue
            }
            if digest != group.digest {
                difference.differing += ownersSharing(group.handle)
            }
        }
        difference.lacking += theirs.map(\.handle).filter { !known.contains($0) }
    }

    /// Responds to an owner's summary: sends the entries that the sender lacks and requests those
    /// missing here.
    private mutating func compare(
        _ hashes: [UInt64], of owner: NodeID, with sender: NodeID, _ context: inout LedgerContext
    ) {
        let theirs = Set(hashes)
        let own = ranked(owner)
        let known = Set(own.map(\.hash.prefix64))
        let lacking = hashes.filter { !known.contains($0) }
        if !lacking.isEmpty {
            let request = LedgerMessage.wantEntries(owner: owner, hashes: lacking)
            reply(request, to: sender, &context)
        }
        let missed = own.filter { !theirs.contains($0.hash.prefix64) }
        answer(pack(missed, isRumor: false), to: sender, &context)
    }

    /// Describes an interval as one listing, or, where it holds too many owners, as fingerprints
    /// of parts of equal size.
    private func describe(_ interval: ClosedRange<UInt64>) -> [DigestItem] {
        let groups = groups(in: interval)
        if groups.count <= LedgerLimits.listedOwners {
            return [DigestItem(upperBound: interval.upperBound, content: .listing(groups))]
        }
        var items: [DigestItem] = []
        var lowest = interval.lowerBound
        for part in 1...LedgerLimits.splits {
            let isLast = part == LedgerLimits.splits
            let end = groups.count * part / LedgerLimits.splits
            let upper = isLast ? interval.upperBound : groups[end - 1].handle
            let hash = self.fingerprint(of: lowest...upper)
            items.append(DigestItem(upperBound: upper, content: .fingerprint(hash)))
            if !isLast { lowest = upper + 1 }
        }
        return items
    }

    /// Sends items in as many messages as needed. Each starts with a skip over the intervals
    /// already sent.
    private mutating func sendDetails(
        _ details: [DigestItem], root: UInt64, to node: NodeID, _ context: inout LedgerContext
    ) {
        var batch: [DigestItem] = []
        var size = LedgerMessage.digestHeaderSize
        var covered: UInt64?
        for item in details {
            if size + item.encodedCount > LedgerLimits.messageBytes {
                let message = LedgerMessage.digest(root: root, items: batch)
                guard reply(message, to: node, &context) else { return }
                batch = []
                size = LedgerMessage.digestHeaderSize
                if let covered {
                    batch.append(DigestItem(upperBound: covered, content: .skip))
                    size += 9
                }
            }
            batch.append(item)
            size += item.encodedCount
            covered = item.upperBound
        }
        guard batch.contains(where: { $0.content != .skip }) else { return }
        reply(.digest(root: root, items: batch), to: node, &context)
    }

    /// Whether `node` just received our complete listing and will provide the missing
    /// owners unprompted.
    private func hasOurListing(_ node: NodeID, root: UInt64, at now: BootInstant) -> Bool {
        guard let peer = peers[node], let listedAt = peer.listedAt else { return false }
        return peer.listedRoot == root && now - listedAt < LedgerTiming.listingValidity
    }
}
