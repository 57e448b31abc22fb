import Cryptography
import MeshBase

/// A recent write that is still to be offered to peers by hash (lazy push).
///
/// A rumor goes to three peers and reaches most of the mesh within a few hops. Offers reach the
/// peers that it missed. An offer costs 66 bytes instead of the whole entry, and is not sent to
/// peers that offered the write to us.
struct PendingOffer: Sendable {
    let id: LedgerKey
    let hash: Bytes32
    var offerAt: BootInstant
    var pause: Duration
    var offersLeft = LedgerTiming.offers
    /// Peers known to have the entry.
    var knownBy: Set<NodeID>
}

extension LedgerState {
    /// Pushes a new entry to a few peers and schedules offers to the rest. The owner's certificate
    /// is sent first, in case the peers lack it.
    mutating func pushRumor(
        _ stored: StoredEntry, except sender: NodeID?, _ context: inout LedgerContext
    ) {
        var entries = [stored]
        if !stored.entry.id.isCertificate,
            let certificate = held(.certificate(of: stored.entry.owner))
        {
            entries.insert(certificate, at: 0)
        }
        var excluded: Set<NodeID> = [stored.entry.owner]
        if let sender { excluded.insert(sender) }
        let targets = randomPeers(
            LedgerLimits.rumorFanout, except: excluded, random: &context.random)
        let messages = pack(entries, isRumor: true)
        for target in targets {
            for message in messages { context.act(.send(to: target, message.encode())) }
        }
        // Peers that connect later catch up through digests.
        guard !peers.isEmpty else { return }
        if pendingOffers.count == LedgerLimits.pendingOffers { pendingOffers.removeFirst() }
        // Randomized so that two peers rarely offer the same entry to each other.
        let pause = context.random.duration(
            in: LedgerTiming.offerDelay...(LedgerTiming.offerDelay * 2))
        pendingOffers.append(
            PendingOffer(
                id: stored.entry.id, hash: stored.hash, offerAt: context.now + pause, pause: pause,
                knownBy: excluded))
    }

    /// Sends due offers to peers not known to have the entry.
    mutating func sendDueOffers(_ context: inout LedgerContext) {
        let now = context.now
        guard pendingOffers.contains(where: { $0.offerAt <= now }) else { return }
        if pacing.isCongested(at: now) {
            // Digests are already delivering more than rumors can.
            pendingOffers.removeAll { [local] in $0.id.owner != local }
            scheduleDigests(except: local, at: now, random: &context.random)
        }
        let targets = randomPeers(LedgerLimits.offerFanout, except: [], random: &context.random)
        var offers: [NodeID: [EntryReference]] = [:]
        for index in pendingOffers.indices where pendingOffers[index].offerAt <= now {
            pendingOffers[index].offersLeft -= 1
            pendingOffers[index].pause = pendingOffers[index].pause * 2
            pendingOffers[index].offerAt = now + pendingOffers[index].pause
            // A newer write of the same entry has its own offer.
            guard let stored = held(pendingOffers[index].id),
                stored.hash == pendingOffers[index].hash
            else {
                pendingOffers[index].offersLeft = 0
                continue
            }
            let uninformed = targets.filter { !pendingOffers[index].knownBy.contains($0) }
            if uninformed.isEmpty { pendingOffers[index].offersLeft = 0 }
            for target in uninformed { offers[target, default: []].append(EntryReference(stored)) }
        }
        pendingOffers.removeAll { $0.offersLeft <= 0 }
        for target in targets {
            var rest = (offers[target] ?? [])[...]
            while !rest.isEmpty {
                let part = rest.prefix(LedgerMessage.offersPerMessage)
                rest = rest.dropFirst(part.count)
                let message = LedgerMessage.offer(Array(part), isRumor: true)
                context.act(.send(to: target, message.encode()))
            }
        }
    }

    /// Remembers that `node` has what it offered.
    mutating func noteHolder(_ node: NodeID, of hash: Bytes32) {
        guard let index = pendingOffers.firstIndex(where: { $0.hash == hash }) else { return }
        pendingOffers[index].knownBy.insert(node)
    }

    mutating func randomPeers(
        _ count: Int, except excluded: Set<NodeID>, random: inout SeededGenerator
    ) -> [NodeID] {
        var candidates = peers.keys.filter { !excluded.contains($0) }.sorted()
        candidates.shuffle(using: &random)
        return Array(candidates.prefix(count))
    }

    /// Accepts a locally submitted entry, such as one signed with the admin key, and gossips it.
    ///
    /// - Returns: The reason if the entry was rejected, in which case nothing changed.
    package mutating func adopt(_ entry: LedgerEntry, _ context: inout LedgerContext)
        -> LedgerDropReason?
    {
        // Evicting an earlier revocation would readmit a machine.
        guard surplus(with: StoredEntry(entry)).isEmpty else { return .ownerFull }
        switch accept(entry, &context) {
        case .stale: return nil
        case .rejected(let reason): return reason
        case .accepted:
            if let stored = held(entry.id) {
                pushRumor(stored, except: nil, &context)
            }
            return nil
        }
    }

    /// Schedules a digest to a few peers. A sync can bring hundreds of entries, so peers request
    /// what they lack instead of receiving a rumor for each.
    mutating func scheduleDigests(
        except sender: NodeID, at now: BootInstant, random: inout SeededGenerator
    ) {
        for node in randomPeers(
            LedgerLimits.rumorFanout, except: [sender], random: &random)
        {
            scheduleSync(with: node, to: now + LedgerTiming.digestDelay)
        }
    }
}
