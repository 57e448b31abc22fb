import MeshBase
import NetAddress

/// A lookup, and the write that may follow it.
struct RunningOperation: Sendable {
    var lookup: Lookup
    var isMaintenance = false
    var hasEnded = false
    /// Whether the lookup has a candidate that the ``HostBudget`` does not admit yet.
    var isWaiting: Bool = false
    /// If set, this node announces itself when the lookup finishes (BEP 5). The port is for nodes
    /// that ignore `implied_port`.
    var announcedPort: UInt16?
    var writing: PendingWrite?
    /// When the result of the finished lookup is discarded.
    var expiresAt: BootInstant?

    struct PendingWrite: Sendable {
        var waiting: Int
        var result = DHTWriteResult()
    }
}

enum WriteResult {
    case stored, conflict, failed
}

extension DHTNode {
    // MARK: - Operations

    /// Looks up the peers of `infoHash`, and announces this node there if `announcing` specifies
    /// the local port. The externally observed port takes precedence over it.
    ///
    /// - Returns: `nil` if too many lookups are running.
    package mutating func findPeers(
        of infoHash: KademliaID, announcing port: UInt16? = nil, _ context: inout DHTContext
    ) -> DHTOperation? {
        let operation = walk(Lookup(target: infoHash, kind: .getPeers, rules: rules), &context)
        if let operation { operations[operation]?.announcedPort = port }
        return operation
    }

    /// Looks up the latest mutable value of a key (BEP 44).
    ///
    /// - Parameter isScan: no write follows, and other lookups go first.
    package mutating func get(
        _ key: NodeID, salt: [UInt8], isScan: Bool = false, _ context: inout DHTContext
    ) -> DHTOperation? {
        var lookup = Lookup(
            target: MutableItem.target(key: key, salt: salt), kind: .getMutable(key, salt: salt),
            rules: rules)
        if isScan { lookup.urgency = .scan }
        return walk(lookup, &context)
    }

    /// Reads a mutable value ahead of other lookups, unless its sequence number is at most `sequence`.
    ///
    /// - Parameter holders: the only nodes to query; `nil` looks for the closest ones.
    mutating func watch(
        _ key: NodeID, salt: [UInt8], newerThan sequence: Int64?, at holders: [SocketAddress]?,
        _ context: inout DHTContext
    ) -> DHTOperation? {
        var lookup = Lookup(
            target: MutableItem.target(key: key, salt: salt), kind: .getMutable(key, salt: salt),
            rules: rules)
        lookup.urgency = .signal
        lookup.knownSequence = sequence
        lookup.isPoll = holders != nil
        for holder in holders ?? [] { lookup.add(holder) }
        return walk(lookup, &context)
    }

    /// Looks up an immutable value and the nodes that would store it.
    package mutating func get(_ target: KademliaID, _ context: inout DHTContext) -> DHTOperation? {
        walk(Lookup(target: target, kind: .get, rules: rules), &context)
    }

    /// Stores a value on the closest nodes of a finished lookup. A mutable value is written only
    /// where the sequence number is unchanged since the lookup (`cas`).
    ///
    /// - Returns: `false` if the lookup has expired, is still running, or found no nodes.
    package mutating func put(
        _ value: StoredValue, after operation: DHTOperation, _ context: inout DHTContext
    ) -> Bool {
        guard let running = operations[operation], running.hasEnded, running.writing == nil,
            running.lookup.target == value.target
        else { return false }
        return write(after: operation, &context) { storer in
            var comparing: Int64?
            if case .mutable = value { comparing = storer.sequence ?? 0 }
            return .put(value, comparing: comparing, token: storer.token ?? [])
        }
    }

    // MARK: - Lookups

    mutating func walk(_ start: Lookup, isMaintenance: Bool = false, _ context: inout DHTContext)
        -> DHTOperation?
    {
        // Signals are few, and must not fail because scans wait for the budget.
        guard
            operations.count < Self.operationLimit * secretCount || forgetOldest()
                || start.urgency == .signal
        else { return nil }
        var lookup = start
        if isMaintenance {
            guard
                !operations.values.contains(where: {
                    $0.isWaiting && $0.lookup.target == start.target
                })
            else { return nil }
            lookup.urgency = .maintenance
        }
        if !lookup.isPoll { addKnownNodes(to: &lookup, at: context.now.boot) }
        let operation = DHTOperation(number: nextOperation)
        nextOperation += 1
        operations[operation] = RunningOperation(lookup: lookup, isMaintenance: isMaintenance)
        advance(operation, &context)
        return operation
    }

    private mutating func addKnownNodes(to lookup: inout Lookup, at now: BootInstant) {
        if rules.expectsSybils {
            lookup.sybilRadius = sizes.mapValues(\.sybilRadius)
        }
        for contact in recentHolders[lookup.target] { lookup.add(contact) }
        for family in IPFamily.allCases {
            let known = tables[family]?.closest(to: lookup.target, count: 16) ?? []
            for contact in known { lookup.add(contact) }
            tables[family]?.touched(lookup.target, at: now)
        }
        if lookup.candidates.count(where: { $0.rank == .validID }) < RoutingTable.bucketSize {
            // The contacts of a previous run can fill a lookup, and may all be gone.
            for address in bootstrap.filter(routers.contains) + bootstrap { lookup.add(address) }
            // After an outage, every contact has failed although most are still there.
            guard !isOnline else { return }
            for family in IPFamily.allCases {
                for address in tables[family]?.failedAddresses ?? [] { lookup.add(address) }
            }
        }
    }

    /// Evicts the oldest finished lookup to make room for a new one.
    private mutating func forgetOldest() -> Bool {
        let finished = operations.filter { $0.value.expiresAt != nil }.keys.min()
        guard let finished else { return false }
        operations[finished] = nil
        return true
    }

    /// Queries the next candidates, and finishes the lookup if none are left.
    mutating func advance(_ operation: DHTOperation, _ context: inout DHTContext) {
        guard let running = operations[operation], !running.hasEnded else { return }
        let (target, kind) = (running.lookup.target, running.lookup.kind)
        let method: KRPCQuery.Method =
            switch kind {
            case .findNode: .findNode(target: target)
            case .getPeers: .getPeers(infoHash: target)
            case .get, .getMutable: .get(target: target, sequence: running.lookup.knownSequence)
            }
        let claim = claim(of: operation, running.lookup)
        var isWaiting = false
        while let address = operations[operation]?.lookup.next(where: { [budget] address in
            let isAdmitted = claim.map { budget.admits(address, $0, at: context.now.boot) } ?? true
            isWaiting = isWaiting || !isAdmitted
            return isAdmitted
        }) {
            let lacksStorage =
                kind.isGet && storageSupport.isMissing(at: address, at: context.now.boot)
            let method = lacksStorage ? .findNode(target: target) : method
            let isSent = ask(method, address, for: .walk(operation), &context)
            if !isSent { operations[operation]?.lookup.mark(address, .failed) }
        }
        operations[operation]?.isWaiting = isWaiting
        if isWaiting { resumeAt = resumeAt ?? context.now.boot + Self.resumeInterval }
        guard operations[operation]?.lookup.isFinished == true else { return }
        operations[operation]?.hasEnded = true
        end(operation, &context)
    }

    /// Lookups take turns, because those that shared a scarce budget would all finish late.
    private static let concurrentLookups: Int = 2
    private static let resumeInterval: Duration = .milliseconds(250)

    /// `nil` if the budget does not apply.
    private func claim(of operation: DHTOperation, _ lookup: Lookup) -> HostBudget.Claim? {
        guard rules.pacesQueries, !lookup.isPoll else { return nil }
        guard lookup.urgency != .signal else { return .all }
        let ahead = operations.count {
            !$1.hasEnded && !$1.lookup.isPoll
                && ($1.lookup.urgency, $0) < (lookup.urgency, operation)
        }
        return ahead < Self.concurrentLookups ? .most : .little
    }

    mutating func resume(_ context: inout DHTContext) {
        resumeAt = nil
        let waiting = operations.filter(\.value.isWaiting).map { ($1.lookup.urgency, $0) }
        for (_, operation) in waiting.sorted(by: <) {
            advance(operation, &context)
        }
    }

    func isRunning(_ operation: DHTOperation) -> Bool { operations[operation]?.hasEnded == false }

    private mutating func end(_ operation: DHTOperation, _ context: inout DHTContext) {
        guard let running = operations[operation] else { return }
        for family in tables.keys where !running.lookup.isPoll && running.lookup.urgency != .scan {
            sizes[family, default: SizeEstimate()].add(
                distances: running.lookup.nearestDistances(family))
        }
        if running.isMaintenance {
            operations[operation] = nil
            return
        }
        keepResult(of: operation, until: context.now.boot + Self.resultLifetime)
        let lookup = running.lookup
        if rules.pacesQueries, !lookup.isPoll {
            recentHolders.record(
                lookup.storageNodes.compactMap(\.contact), of: lookup.target, at: context.now.boot)
        }
        context.act(
            .lookupFinished(
                operation,
                DHTLookupResult(
                    item: lookup.best, value: lookup.immutable, peers: lookup.peers,
                    answered: lookup.answeredCount, holders: lookup.storageNodes.map(\.address))))
        guard let port = running.announcedPort else { return }
        write(after: operation, &context) { [externalAddress] in
            .announcePeer(
                infoHash: lookup.target, port: externalAddress[$0.address.family]?.port ?? port,
                isImplied: true, token: $0.token ?? [])
        }
    }

    // MARK: - Writing

    /// Sends a query to each storage node of a finished lookup. Returns `false` if it has none.
    @discardableResult
    private mutating func write(
        after operation: DHTOperation, _ context: inout DHTContext,
        method: (Lookup.Candidate) -> KRPCQuery.Method
    ) -> Bool {
        let storageNodes = operations[operation]?.lookup.storageNodes ?? []
        guard !storageNodes.isEmpty else { return false }
        operations[operation]?.writing = .init(waiting: storageNodes.count)
        operations[operation]?.expiresAt = nil
        for storer in storageNodes {
            let isSent = ask(method(storer), storer.address, for: .store(operation), &context)
            if !isSent { wrote(operation, .failed, &context) }
        }
        return true
    }

    mutating func wrote(
        _ operation: DHTOperation, _ result: WriteResult, _ context: inout DHTContext
    ) {
        guard var writing = operations[operation]?.writing else { return }
        writing.waiting -= 1
        switch result {
        case .stored: writing.result.stored += 1
        case .conflict: writing.result.conflicts += 1
        case .failed: writing.result.failed += 1
        }
        if writing.waiting > 0 {
            operations[operation]?.writing = writing
        } else {
            operations[operation] = nil
            context.act(.stored(operation, writing.result))
        }
    }
}
