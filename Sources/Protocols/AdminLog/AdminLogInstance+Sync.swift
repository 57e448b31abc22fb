import MeshBase

/// Synchronizes the log over unreliable frames.
///
/// 1. A node announces its summary when a session starts or its log changes, until the peer
///    acknowledges with its own.
/// 2. If the digests differ, it pulls the peer's recent entries, and then the peer's index and
///    whatever else it lacks. It applies the entries of a pull together.
/// 3. It does not pull from that peer again until one of the two digests changes.
/// 4. A member whose summary lacks the current secret receives the secret.
extension AdminLogInstance {
    struct Peer: Sendable {
        var summary: AdminLogMessage.Summary?
        /// Identifies the latest announcement, so that a delayed acknowledgment is ignored.
        var round: UInt32 = 0
        var announcement: Retransmission?
        var pull: AdminLogPull?
        /// The peer's digest whose recent entries have been pulled.
        var triedRecent: Bytes32?
        /// The digests at the last full pull. Whatever it left was rejected.
        var settled: DigestPair?
        var isSynchronized = false
        var served = RateLimit()
        /// The owner of the peer's log, if this node has rejected the transfer to it.
        var rejectedOwner: NodeID?
        /// When the peer last had news or requested entries, or this node last had news for it.
        var activeAt: BootInstant = .zero
    }

    /// Twice the number of members, which leaves room for sessions that only pull the log.
    static let peerLimit = 8_192
    /// A pull applies its entries early beyond this many bytes, which no single command reaches.
    static let batchSize = 2_097_152
    /// The bytes that all pulls may hold. A limit on their number would let slow peers block them.
    static let bufferSize = 33_554_432
    /// As many as a joining node has sessions.
    private static let suspendedLimit = 4
    /// Each peer is served at most 1,000 chunks a second, after a burst of 1,024.
    private static let chunkInterval = Duration.milliseconds(1)
    private static let chunkBurst = 1_024

    /// Starts an exchange. Call it on both sides whenever a session starts, also with a known peer.
    ///
    /// An empty log announces nothing, because a peer that has entries announces them itself.
    /// Set `isForced` if the peer may not notice that the session is new.
    package mutating func connect(
        _ peer: NodeID, isForced: Bool = false, at now: BootInstant,
        into actions: inout [AdminLogAction]
    ) {
        if peers[peer] == nil, peers.count < Self.peerLimit { peers[peer] = Peer() }
        if isForced || !state.entries.isEmpty { announce(to: peer, at: now, into: &actions) }
    }

    package mutating func disconnect(_ peer: NodeID) {
        suspendPull(from: peer)
        peers[peer] = nil
    }

    /// The digest that `peer` last reported.
    package func digest(of peer: NodeID) -> Bytes32? { peers[peer]?.summary?.digest }

    /// Whether this node has every acceptable entry that `peer` has reported. It stays `false` for
    /// a released peer, and while both logs are empty.
    package func isSynchronized(with peer: NodeID) -> Bool { peers[peer]?.isSynchronized == true }

    /// Whether entries are being pulled from any peer.
    package var isPulling: Bool { peers.values.contains { $0.pull != nil } }

    package var deadline: BootInstant? {
        peers.values.reduce(nil) {
            earlier($0, earlier($1.announcement?.deadline, $1.pull?.retransmission.deadline))
        }
    }

    /// Handles the body of a control frame. Frames from peers that are not connected are ignored.
    ///
    /// - Parameter isMember: Whether the peer is a member under the current ``state``. Only members
    ///   receive the discovery secret.
    package mutating func receive(
        _ body: [UInt8], from peer: NodeID, isMember: Bool, at now: BootInstant,
        into actions: inout [AdminLogAction]
    ) {
        guard peers[peer] != nil, let message = try? AdminLogMessage(decoding: body) else { return }
        switch message {
        case .announce(let round, let theirs):
            offerSecret(to: peer, theirs, isMember: isMember, into: &actions)
            send(.acknowledge(round: round, summary), to: peer, into: &actions)
            guard peers[peer]?.summary != theirs else { return }
            peers[peer]?.summary = theirs
            peers[peer]?.activeAt = now
            // The frame may be a delayed one. Only an acknowledgment is known to be fresh.
            announce(to: peer, at: now, into: &actions)
            reconcile(with: peer, at: now, into: &actions)
        case .acknowledge(let round, let theirs):
            guard peers[peer]?.round == round, peers[peer]?.announcement != nil else { return }
            offerSecret(to: peer, theirs, isMember: isMember, into: &actions)
            if peers[peer]?.summary != theirs { peers[peer]?.activeAt = now }
            peers[peer]?.summary = theirs
            // Repeating the announcement is what repeats the request for the secret.
            let canSupplySecret =
                theirs.holdsSecret && theirs.secretHash == state.rotation?.secretHash
            if discoverySecret != nil || !canSupplySecret { peers[peer]?.announcement = nil }
            reconcile(with: peer, at: now, into: &actions)
        case .request(let parts):
            peers[peer]?.activeAt = now
            for part in parts { serve(part, to: peer, at: now, into: &actions) }
        case .chunk(let part, let size, let bytes):
            guard peers[peer]?.pull?.receive(part, objectSize: size, bytes: bytes) == true else {
                peers[peer]?.pull?.receiveDuplicate(part, at: now)
                return
            }
            continuePull(from: peer, at: now, into: &actions)
        case .missing(let object):
            guard peers[peer]?.pull?.abandon(object) == true else { return }
            if object == peers[peer]?.pull?.digests.remote {
                // The peer's log has changed, and it announces the new digest.
                if digest(of: peer) == object { peers[peer]?.summary = nil }
                peers[peer]?.pull = nil
                return reconcile(with: peer, at: now, into: &actions)
            }
            continuePull(from: peer, at: now, into: &actions)
        case .secret(let secret):
            _ = apply([], secret: secret, at: now, into: &actions)
        }
    }

    package mutating func timeout(at now: BootInstant, into actions: inout [AdminLogAction]) {
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) {
            if let announcement = peer.announcement, announcement.deadline <= now {
                if peers[node]?.announcement?.retry(at: now) == true {
                    send(.announce(round: peer.round, summary), to: node, into: &actions)
                } else {
                    peers[node]?.announcement = nil
                }
            }
            if let pull = peer.pull, pull.retransmission.deadline <= now {
                if peers[node]?.pull?.retry(at: now) == true {
                    for request in pull.requests { send(request, to: node, into: &actions) }
                } else {
                    suspendPull(from: node)
                    abortPull(from: node)
                }
            }
        }
    }

    mutating func announce(
        to peer: NodeID, at now: BootInstant, into actions: inout [AdminLogAction]
    ) {
        guard peers[peer] != nil else { return }
        lastRound &+= 1
        peers[peer]?.round = lastRound
        peers[peer]?.announcement = Retransmission(at: now)
        send(.announce(round: lastRound, summary), to: peer, into: &actions)
    }

    /// Starts a pull if the peer may have entries that this node lacks.
    mutating func reconcile(
        with node: NodeID, at now: BootInstant, into actions: inout [AdminLogAction]
    ) {
        guard let peer = peers[node], let theirs = peer.summary else { return }
        let digests = DigestPair(local: state.digest, remote: theirs.digest)
        let isSynchronized =
            digests.local == digests.remote || pastDigests.contains(digests.remote)
            || peer.settled == digests
        peers[node]?.isSynchronized = isSynchronized
        if isSynchronized, !peer.isSynchronized { actions.append(.synchronized(node)) }
        if digests.local == digests.remote {
            peers[node]?.pull = nil
            peers[node]?.rejectedOwner = nil
        }
        guard !isSynchronized, peer.pull == nil else { return }
        if let index = suspendedPulls.firstIndex(where: { $0.peer == node }) {
            var pull = suspendedPulls.remove(at: index).pull
            pull.restartTimer(at: now)
            peers[node]?.pull = pull
            for request in pull.requests { send(request, to: node, into: &actions) }
            return
        }
        let recent = theirs.recent.filter { replica.stored[$0] == nil }
        let triesRecent =
            peer.triedRecent != theirs.digest && !recent.isEmpty && !state.entries.isEmpty
        peers[node]?.pull = AdminLogPull(digests, recent: triesRecent ? recent : nil, at: now)
        continuePull(from: node, at: now, into: &actions)
    }

    /// Requests the next window once the previous one has arrived, or finishes the pull.
    private mutating func continuePull(
        from peer: NodeID, at now: BootInstant, into actions: inout [AdminLogAction]
    ) {
        peers[peer]?.pull?.restartTimer(at: now)
        guard peers[peer]?.pull?.requested.isEmpty == true, var pull = peers[peer]?.pull.take()
        else { return }
        pull.advance(at: now) { replica.stored[$0] != nil }
        let isComplete = pull.requested.isEmpty
        var entries = isComplete || pull.entryBytes >= Self.batchSize ? pull.takeEntries() : []
        // Voiding a policy can bring back one that this node has discarded. The full pull that
        // follows applies both together.
        if !pull.isFull, state.hasCheckpoint, entries.contains(where: \.body.voidsEntries) {
            entries = []
        }
        if !isComplete {
            peers[peer]?.pull = pull
            for request in pull.requests { send(request, to: peer, into: &actions) }
            enforceBufferSize()
        } else if pull.isFull {
            peers[peer]?.settled = pull.digests
        } else {
            peers[peer]?.triedRecent = pull.digests.remote
        }
        guard isComplete || !entries.isEmpty else { return }
        _ = merge(entries, at: now, into: &actions)
        if let owner = unpinnedOwner(in: entries) { peers[peer]?.rejectedOwner = owner }
        reconcile(with: peer, at: now, into: &actions)
    }

    private mutating func enforceBufferSize() {
        let sizes = peers.compactMap { node, peer in peer.pull.map { ($0.size, node) } }
        guard sizes.reduce(0, { $0 + $1.0 }) > Self.bufferSize, let largest = sizes.max(by: <)
        else { return }
        abortPull(from: largest.1)
    }

    /// Keeps a pull for the next session with the same peer. An index cannot be verified, so another
    /// peer must not continue it.
    private mutating func suspendPull(from peer: NodeID) {
        guard let pull = peers[peer]?.pull, pull.size > 0 else { return }
        suspendedPulls = (suspendedPulls + [(peer, pull)]).suffix(Self.suspendedLimit)
    }

    /// Drops a pull until the peer sends its next summary.
    private mutating func abortPull(from peer: NodeID) {
        peers[peer]?.pull = nil
        peers[peer]?.summary = nil
    }

    private mutating func serve(
        _ part: AdminLogMessage.Part, to peer: NodeID, at now: BootInstant,
        into actions: inout [AdminLogAction]
    ) {
        let interval = Self.chunkInterval
        guard peers[peer]?.served.spend(at: now, interval: interval, burst: Self.chunkBurst) == true
        else { return }
        let isIndex = part.object == state.digest
        if isIndex, index == nil {
            var writer = ByteWriter()
            for entry in replica.offered { writer.write(entry.hash) }
            index = writer.bytes
        }
        guard let object = isIndex ? index : replica.stored[part.object]?.bytes,
            let range = AdminLogMessage.range(ofChunk: part.number, objectSize: object.count)
        else { return send(.missing(part.object), to: peer, into: &actions) }
        send(.chunk(part, objectSize: object.count, Array(object[range])), to: peer, into: &actions)
    }

    private func offerSecret(
        to peer: NodeID, _ theirs: AdminLogMessage.Summary, isMember: Bool,
        into actions: inout [AdminLogAction]
    ) {
        guard isMember, !state.revoked.contains(peer), !theirs.holdsSecret,
            theirs.secretHash == state.rotation?.secretHash, let discoverySecret
        else { return }
        send(.secret(discoverySecret), to: peer, into: &actions)
    }

    private func send(
        _ message: AdminLogMessage, to peer: NodeID, into actions: inout [AdminLogAction]
    ) {
        actions.append(.send(message.encode(), to: peer))
    }
}
