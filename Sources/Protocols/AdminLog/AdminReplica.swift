import MeshBase

/// One node's stored entries and its pinned owner.
///
/// ``add(_:into:)`` verifies signatures, follows transfers, stores the owner's and admins' entries
/// within their quotas, stores joins, and then persists the difference.
struct AdminReplica: Sendable {
    let configuration: AdminLogConfiguration
    /// Every owner that this node has pinned, starting with the root key.
    private(set) var pins: [NodeID]
    private(set) var state: AdminState
    private(set) var alarms: [AdminAlarm] = []
    /// The valid entries, `pastTransfers`, and the joins of valid invitations that were closed.
    ///
    /// Those joins are paid for. If a dismissal voids the closing, they keep their uses spent.
    private(set) var stored: [Bytes32: AdminEntry] = [:]
    /// The transfers that lead a new node to the previous owner, oldest first.
    private var pastTransfers: [AdminEntry] = []
    /// Whether the file exists and ends with a complete record.
    private var canAppend = false

    /// Overrules the pin while a backup is restored.
    var restoredOwner: NodeID?

    init(_ configuration: AdminLogConfiguration, file: AdminLogFile?) {
        self.configuration = configuration
        pins = [configuration.root] + (file?.pins ?? [])
        state = AdminState(owner: pins.last ?? configuration.root)
        if let file {
            evaluate(file.entries)
            canAppend = !file.isTorn
        }
        if let awaitedOwner { alarms = [.awaitingOwner(awaitedOwner)] }
    }

    private var owner: NodeID { pins.last ?? configuration.root }

    /// The configured owner, until its transfer arrives. Pinning it earlier would void every
    /// revocation, and discard the entries that the transfer is going to list.
    var awaitedOwner: NodeID? {
        let key = configuration.owner ?? (pins.count == 1 ? configuration.invitationOwner : nil)
        return [key, restoredOwner].compactMap(\.self).first { !pins.contains($0) }
    }

    /// What peers may pull, ordered so that no entry depends on a later one.
    var offered: [AdminEntry] {
        func rank(_ entry: AdminEntry) -> Int {
            if entry.transfer != nil { return 0 }
            if entry.join != nil { return 5 }
            // An admitted machine must have its groups from its first packet.
            if case .assign = entry.body { return 2 }
            // Other entries may fit their quota only with it.
            if entry.checkpoint != nil { return 2 }
            return entry.body.isOwnerOnly ? 1 : entry.signer == owner ? 3 : 4
        }
        let ranked = state.entries.values.map { (rank: rank($0), entry: $0) }
        return pastTransfers
            + ranked.sorted { ($0.rank, $0.entry.hash) < ($1.rank, $1.entry.hash) }.map(\.entry)
    }

    mutating func add(_ batch: [AdminEntry], into actions: inout [AdminLogAction]) -> AdminImport {
        var result = AdminImport()
        var seen: Set<Bytes32> = []
        var fresh: [AdminEntry] = []
        for entry in batch where seen.insert(entry.hash).inserted {
            if stored[entry.hash] != nil {
                result.known.append(entry.hash)
            } else if entry.isAuthentic(meshID: configuration.meshID) {
                fresh.append(entry)
            } else {
                result.rejected[entry.hash] = .badSignature
            }
        }
        let (formerPins, formerCount, formerAlarms) = (pins, stored.count, alarms)
        let followed = movePin(along: fresh)
        guard awaitedOwner == nil else {
            for entry in fresh { result.rejected[entry.hash] = .awaitingOwner }
            return result
        }
        store(signedByAdmins: fresh.filter { $0.join == nil }, followed: followed, &result)
        store(joins: fresh.filter { $0.join != nil }, &result)

        let added = fresh.filter { stored[$0.hash] != nil }
        result.added = added.map(\.hash)
        if !added.isEmpty {
            let onlyGrew = pins == formerPins && stored.count == formerCount + added.count
            persist(appending: onlyGrew ? added : nil, into: &actions)
        }
        actions += alarms.filter { !formerAlarms.contains($0) }.map { .alarm($0) }
        return result
    }

    /// Moves the pin along the transfers in `batch`, and returns the hashes of those it followed.
    private mutating func movePin(along batch: [AdminEntry]) -> Set<Bytes32> {
        var followed: Set<Bytes32> = []
        let transfers = batch.filter { $0.transfer != nil }
        while let next = transfers.first(where: movesPin) {
            pins.append(next.signer)
            followed.insert(next.hash)
        }
        return followed
    }

    private func movesPin(_ entry: AdminEntry) -> Bool {
        if let awaitedOwner { return entry.signer == awaitedOwner }
        // Returning to a previous owner would revive everything that its key has signed since.
        return entry.transfer?.previous == owner && entry.transfer?.consent != nil
            && !pins.contains(entry.signer) && pins.count <= AdminLimits.transfers
    }

    private mutating func store(
        signedByAdmins batch: [AdminEntry], followed: Set<Bytes32>, _ result: inout AdminImport
    ) {
        guard !batch.isEmpty else { return }
        let present = stored.values.sorted { $0.hash < $1.hash }
        let authority = Authority(present + batch, owner: owner)
        let chain = Set(transferChain(in: present + batch).map(\.hash))
        var budget = AdminBudget(authority: authority)
        for entry in present where authority.validates(entry) { budget.charge(entry) }
        var accepted: [AdminEntry] = []
        // The owner's decisions come first, so that other entries cannot take their space.
        let checkpoints = batch.filter { $0.checkpoint != nil }
        let others = batch.filter { !$0.body.isOwnerOnly && $0.checkpoint == nil }
        if checkpoints.contains(where: authority.validates) {
            alarms.removeAll(where: \.isAboutSpace)
        }
        for entry in batch.filter(\.body.isOwnerOnly) + checkpoints + others {
            let isExempt = followed.contains(entry.hash) || chain.contains(entry.hash)
            if !isExempt, let problem = authority.problem(with: entry) ?? budget.problem(entry) {
                result.rejected[entry.hash] = explain(problem, with: entry)
                guard entry.checkpoint != nil, authority.validates(entry) else { continue }
                // The budget has counted on the space that this checkpoint frees.
                let dropped = Set(checkpoints.filter { $0.signer == entry.signer })
                for checkpoint in dropped { result.rejected[checkpoint.hash] = problem }
                let rest = batch.filter { !dropped.contains($0) }
                return store(signedByAdmins: rest, followed: followed, &result)
            }
            if authority.validates(entry) { budget.charge(entry) }
            accepted.append(entry)
        }
        guard !accepted.isEmpty else { return }
        let former = state
        evaluate(present + accepted)
        for entry in accepted where stored[entry.hash] == nil {
            result.rejected[entry.hash] = entry.body.isOwnerOnly ? .notOwner : .notAdmin
        }
        updateAlarms(since: former)
    }

    /// Refines the reason for a rejection, and raises the alarm that it calls for.
    private mutating func explain(
        _ problem: AdminRejection, with entry: AdminEntry
    ) -> AdminRejection {
        if problem == .quotaExceeded { raise(.quotaExceeded(entry.signer)) }
        if problem == .logFull { raise(.logFull) }
        guard problem == .notOwner, let transfer = entry.transfer, !pins.contains(entry.signer)
        else { return problem }
        guard transfer.consent != nil, pins.dropLast().contains(transfer.previous) else {
            return .transferNotAuthorized
        }
        // One alarm for each previous owner, whose key can sign any number of rivals.
        let isRaised = alarms.contains {
            if case .rivalTransfer(transfer.previous, _) = $0 { true } else { false }
        }
        if !isRaised { raise(.rivalTransfer(from: transfer.previous, rival: entry.signer)) }
        return .rivalTransfer
    }

    private mutating func store(joins batch: [AdminEntry], _ result: inout AdminImport) {
        var displaced: [Bytes32] = []
        var valid: [AdminEntry] = []
        for entry in batch {
            guard let use = entry.join else { continue }
            if let problem = state.problem(with: use, in: entry) {
                result.rejected[entry.hash] =
                    result.rejected[use.invitation] == .retired ? .retired : problem
                continue
            }
            if let holder = state.invitations[use.invitation]?.joins[use.number] {
                displaced.append(holder.hash)
            }
            valid.append(entry)
        }
        guard !valid.isEmpty else { return }
        state.add(joins: valid)
        for hash in displaced { stored[hash] = nil }
        for entry in valid {
            stored[entry.hash] = state.entries[entry.hash]
            if stored[entry.hash] == nil { result.rejected[entry.hash] = .useTaken }
        }
    }

    /// Evaluates `entries` for the pinned owner, and discards those that the node may not store.
    private mutating func evaluate(_ entries: [AdminEntry]) {
        state = AdminState(entries: entries, owner: owner)
        pastTransfers = transferChain(in: entries)
        stored = state.entries
        for entry in pastTransfers { stored[entry.hash] = entry }
        for entry in entries {
            guard let use = entry.join,
                state.invitations[use.invitation]?.retiredUses.contains(Int(use.number)) == false
            else { continue }
            stored[entry.hash] = entry
        }
    }

    /// Walks back from the owner, one transfer for each owner, until one lacks the second signature.
    ///
    /// A transfer that the `owner` setting overruled is not on this path, so the node does not
    /// lead others to the rival.
    private func transferChain(in entries: [AdminEntry]) -> [AdminEntry] {
        let transfers = entries.filter { $0.transfer != nil }
        var chain: [AdminEntry] = []
        var key = owner
        while key != configuration.root, chain.count < AdminLimits.transfers,
            !chain.contains(where: { $0.signer == key })
        {
            // Stored entries come first in `entries`, so a stolen key cannot replace a link.
            let links = transfers.filter { $0.signer == key }
            let pinned = links.first {
                $0.transfer.map { $0.consent != nil && pins.contains($0.previous) } == true
            }
            guard let link = pinned ?? links.first, let transfer = link.transfer else { break }
            chain.append(link)
            guard transfer.consent != nil else { break }
            key = transfer.previous
        }
        return chain.dropFirst().reversed()
    }

    private mutating func updateAlarms(since former: AdminState) {
        let state = state
        alarms.removeAll { alarm in
            switch alarm {
            case .rivalTransfer: false
            case .revocationVoided(let node):
                state.revoked.contains(node) || state.admitted.contains(node)
            case .closingVoided(let credential): state.closings[credential] != nil
            case .quotaExceeded(let admin): !state.admins.contains(admin)
            case .logFull, .awaitingOwner: state.owner != former.owner
            }
        }
        for credential in former.closings.keys.sorted() where state.closings[credential] == nil {
            if case .invitation(let issuer) = credential,
                state.invitation(issuer: issuer)?.isOpen != true
            {
                continue
            }
            raise(.closingVoided(credential))
        }
        for node in former.revoked.subtracting(state.revoked).sorted() {
            raise(.revocationVoided(node))
        }
    }

    private mutating func raise(_ alarm: AdminAlarm) {
        if alarms.count < AdminLimits.alarms, !alarms.contains(alarm) { alarms.append(alarm) }
    }

    private mutating func persist(
        appending added: [AdminEntry]?, into actions: inout [AdminLogAction]
    ) {
        if canAppend, let added {
            actions.append(.append(AdminLogFile.record(pins: [], entries: added)))
            return
        }
        let record = AdminLogFile.record(
            pins: Array(pins.dropFirst()), entries: stored.values.sorted { $0.hash < $1.hash })
        actions.append(.rewrite(AdminLogFile.header(configuration) + record))
        canAppend = true
    }
}

extension AdminAlarm {
    /// A checkpoint ends such an alarm. If it has freed too little, the next pull raises it again.
    package var isAboutSpace: Bool {
        switch self {
        case .quotaExceeded, .logFull: true
        case .rivalTransfer, .revocationVoided, .closingVoided, .awaitingOwner: false
        }
    }
}
