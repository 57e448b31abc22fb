import MeshBase
import NetAddress

/// A Mainline DHT node as a value type (BEP 5, 32, 42, 43, 44).
///
/// 1. ``addBootstrap(_:at:)`` adds addresses, and a self-lookup fills the routing tables.
/// 2. ``findPeers(of:announcing:_:)`` and ``get(_:salt:_:)`` look up a
///    target, and ``put(_:after:_:)`` writes to the closest nodes found.
/// 3. ``receive(_:from:room:_:)`` handles responses and incoming queries.
package struct DHTNode: Sendable {
    package let configuration: DHTConfiguration
    var tables: [IPFamily: RoutingTable] = [:]
    var pending: [UInt32: PendingQuery] = [:]
    /// A lower bound for the deadlines of queries and results, recomputed when it passes.
    private var dueAt: BootInstant?
    var operations: [DHTOperation: RunningOperation] = [:]
    var nextOperation: UInt64 = 1
    var storage = DHTStorage()
    var tokens: WriteTokens
    var limiter: QueryLimiter
    /// The number of discovery secrets in use. Each gets its own share of operations.
    var secretCount = 1
    var verifications = RateLimit()
    var pacer: QueryPacer
    var budget: HostBudget = HostBudget()
    /// When to continue the lookups that wait for ``budget``.
    var resumeAt: BootInstant?
    var recentHolders: RecentHolders = RecentHolders()
    var votes = AddressVotes()
    var externalAddress: [IPFamily: SocketAddress] = [:]
    /// Whether the NAT gives each destination another IPv4 port.
    package internal(set) var hasRandomPorts: Bool = false
    var reachability: InboundReachability
    var roundTrip = RoundTripEstimate()
    var storageSupport = StorageSupportTracker()
    var sizes: [IPFamily: SizeEstimate] = [:]
    var bootstrap: [SocketAddress] = []
    /// The well-known routers among `bootstrap`.
    var routers: Set<SocketAddress> = []
    var maintenance: DHTMaintenance

    var rules: DHTRules { configuration.rules }

    /// Enough for 30 lookups with five queries each, and their writes.
    static let pendingLimit = 512
    /// Enough for nine slots in each of three epochs, plus maintenance.
    static let operationLimit = 30
    static let bootstrapLimit = 256
    /// How long the write tokens of a finished lookup are used (BEP 5 allows ten minutes).
    static let resultLifetime = Duration.seconds(120)

    package init(
        configuration: DHTConfiguration, at now: BootInstant, random: inout SeededGenerator
    ) {
        self.configuration = configuration
        let rules = configuration.rules
        for family in configuration.families {
            tables[family] = RoutingTable(
                ownID: KademliaID(random: &random), rules: rules)
        }
        tokens = WriteTokens(at: now, random: &random)
        limiter = QueryLimiter(rules: rules)
        pacer = QueryPacer(rules: rules)
        reachability = InboundReachability(rules: rules, at: now)
        maintenance = DHTMaintenance(at: now)
    }

    // MARK: - Contacts and addresses

    /// Adds addresses to query when too few nodes are known.
    ///
    /// - Parameter areRouters: whether these are well-known addresses. On the public DHT such nodes
    ///   are busy and stay out of the routing table.
    package mutating func addBootstrap(
        _ addresses: [SocketAddress], areRouters: Bool = true, at now: BootInstant
    ) {
        var isNew = false
        if areRouters, rules.startsReadOnly { routers.formUnion(addresses) }
        for address in addresses
        where address.isUsable && tables[address.family] != nil && !bootstrap.contains(address) {
            if bootstrap.count >= Self.bootstrapLimit { routers.remove(bootstrap.removeFirst()) }
            bootstrap.append(address)
            isNew = true
        }
        if isNew, nodeCount < RoutingTable.bucketSize {
            maintenance.attempts = 0
            maintenance.selfLookupAt = min(maintenance.selfLookupAt, now)
        }
    }

    /// Stops bootstrapping from these addresses. Contacts in the routing table stay.
    package mutating func removeBootstrap(_ addresses: Set<SocketAddress>) {
        bootstrap.removeAll(where: addresses.contains)
        routers.subtract(addresses)
    }

    /// Sets this machine's interface addresses. If the observed address is one of them, there is no
    /// NAT.
    package mutating func setLocalAddresses(_ addresses: Set<IPAddress>, at now: BootInstant) {
        guard addresses != reachability.local else { return }
        reachability.setLocal(addresses, at: now)
        for family in IPFamily.allCases {
            let own = addresses.filter { $0.isPublic && IPFamily($0) == family }
            // Any of them will do; they often differ only in bits that do not affect the ID.
            if let ip = own.min(by: { $0.bytes.lexicographicallyPrecedes($1.bytes) }) {
                adoptSecureID(for: ip, family, at: now)
            }
        }
        updateReachability(at: now)
    }

    package var nodeCount: Int { tables.values.reduce(0) { $0 + $1.count } }

    package func ownID(_ family: IPFamily) -> KademliaID? { tables[family]?.ownID }

    package func contacts(_ family: IPFamily) -> [NodeContact] {
        tables[family]?.contacts ?? []
    }

    /// Returns the external address that most other nodes report.
    package func observedAddress(_ family: IPFamily) -> SocketAddress? {
        externalAddress[family]
    }

    /// Returns pings for another socket to send, whose responses report that socket's external address.
    /// Three cover a loss and a node that has left.
    package func addressQueries(transaction: UInt32) -> [([UInt8], SocketAddress)] {
        guard let id = ownID(.ipv4) else { return [] }
        var writer = ByteWriter(capacity: 4)
        writer.write(transaction)
        let ping = KRPCMessage(
            transaction: writer.bytes, body: .query(KRPCQuery(sender: id, method: .ping)),
            version: DHTConfiguration.version, isReadOnly: true)
        return votes.latestObservers(3).map { (ping.encoded, $0) }
    }

    /// Parses a response to ``addressQueries(transaction:)``.
    package static func observedAddress(in bytes: [UInt8], transaction: UInt32) -> SocketAddress? {
        guard let message = try? KRPCMessage(decoding: bytes), let address = message.observed,
            address.isUsable
        else { return nil }
        var reader = ByteReader(message.transaction)
        return (try? reader.readUInt32()) == transaction ? address : nil
    }

    /// Whether DHT nodes respond.
    package var isOnline: Bool { maintenance.unansweredQueries < DHTMaintenance.outageQueries }

    package var status: DHTStatus {
        DHTStatus(
            nodesIPv4: tables[.ipv4]?.count ?? 0, nodesIPv6: tables[.ipv6]?.count ?? 0,
            isServing: reachability.serves, observedIPv4: externalAddress[.ipv4],
            observedIPv6: externalAddress[.ipv6], storedItems: storage.items.count,
            storedPeers: storage.torrents.values.reduce(0) { $0 + $1.count })
    }

    // MARK: - Queries

    /// Sends a query and records it as pending. Returns `false` if too many queries are pending.
    @discardableResult
    mutating func ask(
        _ method: KRPCQuery.Method, _ address: SocketAddress, for purpose: PendingQuery.Purpose,
        _ context: inout DHTContext
    ) -> Bool {
        let now = context.now.boot
        guard pending.count < Self.pendingLimit, !pacer.isResting(address, at: now),
            let table = tables[address.family]
        else { return false }
        var transaction = UInt32(truncatingIfNeeded: context.random.next())
        while pending[transaction] != nil { transaction &+= 1 }
        var writer = ByteWriter(capacity: 4)
        writer.write(transaction)
        let lookup = purpose.operation.flatMap { operations[$0]?.lookup }
        let want: [IPFamily]? =
            switch method {
            case .get where lookup?.isPoll == true: []
            case .findNode, .getPeers, .get:
                tables.count > 1 ? tables.keys.sorted { $0.rawValue < $1.rawValue } : nil
            default: nil
            }
        let message = KRPCMessage(
            transaction: writer.bytes,
            body: .query(KRPCQuery(sender: table.ownID, method: method, want: want)),
            version: DHTConfiguration.version, isReadOnly: !reachability.serves)
        let priority: QueryPacer.Priority = lookup?.urgency == .signal ? .urgent : .normal
        let sendAt = pacer.reserve(for: address.ip, priority, at: now)
        var query = PendingQuery(
            address: address, purpose: purpose, priority: priority, datagram: message.encoded,
            responseBudget: method.responseBudget(families: want?.count ?? 1), isGet: method.isGet,
            sentAt: sendAt, isQueued: sendAt > now, again: sendAt + roundTrip.responseTimeout)
        query.countsTowardOutage =
            lookup.map { $0.answeredCount == 0 }
            ?? (purpose == .maintenance && reachability.isLikelyServer)
        pending[transaction] = query
        dueAt = earlier(dueAt, query.next)
        if rules.pacesQueries { budget.recordContact(with: address, at: now) }
        reachability.contacted(address.ip, at: now)
        tables[address.family]?.asked(address, at: now)
        if !query.isQueued { context.act(query.transmission) }
        return true
    }

    /// When to call ``timeout(_:)`` next.
    package var deadline: BootInstant? { earlier(maintenance.deadline, earlier(dueAt, resumeAt)) }

    package mutating func timeout(_ context: inout DHTContext) {
        let now = context.now.boot
        if let dueAt, dueAt <= now {
            let overdue = pending.compactMap { $0.value.next <= now ? $0.key : nil }
            for transaction in overdue.sorted() {
                self.overdue(transaction, &context)
            }
            let expired = operations.compactMap { operation, running in
                running.expiresAt.map { $0 <= now } ?? false ? operation : nil
            }
            for operation in expired { operations[operation] = nil }
            findDue()
        }
        if let due = resumeAt, due <= now { resume(&context) }
        runMaintenance(&context)
    }

    mutating func keepResult(of operation: DHTOperation, until end: BootInstant) {
        operations[operation]?.expiresAt = end
        dueAt = earlier(dueAt, end)
    }

    private mutating func findDue() {
        dueAt = nil
        for query in pending.values { dueAt = earlier(dueAt, query.next) }
        for running in operations.values { dueAt = earlier(dueAt, running.expiresAt) }
    }

    /// Handles a query timeout. The first retransmits and frees a concurrency slot of the lookup,
    /// the second lets the lookup proceed without the node, and the third drops the query.
    private mutating func overdue(_ transaction: UInt32, _ context: inout DHTContext) {
        let now = context.now.boot
        guard var query = pending[transaction] else { return }
        if query.isQueued {
            pending[transaction]?.isQueued = false
            return context.act(query.transmission)
        }
        if query.again != nil, now < query.deadline {
            let isFirst = !query.wasRetransmitted
            query.wasRetransmitted = true
            query.again =
                isFirst && query.isRetransmittable ? now + roundTrip.responseTimeout * 2 : nil
            pending[transaction] = query
            if query.again != nil,
                pacer.admitsRetransmission(to: query.address.ip, query.priority, at: now)
            {
                context.act(query.transmission)
            }
            if case .walk(let operation) = query.purpose {
                operations[operation]?.lookup.mark(query.address, isFirst ? .slow : .failed)
                advance(operation, &context)
            }
            return
        }
        pending[transaction] = nil
        if query.sentAt > maintenance.lastResponseAt {
            if query.countsTowardOutage { maintenance.unansweredQueries += 1 }
        } else {
            pacer.recordTimeout(of: query.address, sentAt: query.sentAt, at: now)
        }
        if query.isGet {
            doubt(query.address, &context)
        } else if let spare = tables[query.address.family]?.failed(query.address) {
            verify(spare.address, &context)
        }
        failed(query, isConflict: false, &context)
    }

    /// Reports a query that timed out or got an error to its lookup or write.
    mutating func failed(_ query: PendingQuery, isConflict: Bool, _ context: inout DHTContext) {
        switch query.purpose {
        case .walk(let operation):
            operations[operation]?.lookup.mark(query.address, .failed)
            advance(operation, &context)
        case .store(let operation):
            wrote(operation, isConflict ? .conflict : .failed, &context)
        case .maintenance, .doubt:
            break
        }
    }

    /// Sends `find_node` to a node that did not respond to `get`, because good nodes without BEP 44
    /// may ignore `get`. The responses are similar in size, so a rate limit affects both alike.
    private mutating func doubt(_ address: SocketAddress, _ context: inout DHTContext) {
        guard let ownID = tables[address.family]?.ownID,
            !pending.values.contains(where: { $0.address == address && $0.purpose == .doubt })
        else { return }
        ask(.findNode(target: ownID), address, for: .doubt, &context)
    }

    /// Pings a node that could be added to a routing table.
    mutating func verify(_ address: SocketAddress, _ context: inout DHTContext) {
        guard !pending.values.contains(where: { $0.address == address }),
            verifications.spend(
                at: context.now.boot, interval: .seconds(1) / rules.verificationRate,
                burst: 5 * rules.verificationRate)
        else { return }
        ask(.ping, address, for: .maintenance, &context)
    }
}

/// A query that awaits its response.
struct PendingQuery: Sendable {
    var address: SocketAddress
    var purpose: Purpose
    var priority: QueryPacer.Priority
    var datagram: [UInt8]
    var responseBudget: Int
    var isGet: Bool
    var sentAt: BootInstant
    /// Whether the query waits for `sentAt`.
    var isQueued: Bool
    /// The next soft timeout; `nil` after the last one.
    var again: BootInstant?
    var wasRetransmitted = false
    /// A successful lookup also ends with a run of timeouts, as do the checks of the nodes that it missed.
    var countsTowardOutage: Bool = false

    enum Purpose: Hashable, Sendable {
        case walk(DHTOperation)
        case store(DHTOperation)
        case maintenance
        /// A `find_node` that checks a node that did not respond to `get`.
        case doubt

        var operation: DHTOperation? {
            switch self {
            case .walk(let operation), .store(let operation): operation
            case .maintenance, .doubt: nil
            }
        }
    }

    /// The hard timeout of a query.
    static let limit = Duration.seconds(4)

    var deadline: BootInstant { sentAt + Self.limit }
    var next: BootInstant { isQueued ? sentAt : again.map { min($0, deadline) } ?? deadline }
    var transmission: DHTAction { .send(datagram, to: address, atLeast: responseBudget) }
    /// Maintenance queries are periodic, so they need no retransmission.
    var isRetransmittable: Bool { purpose != .maintenance && purpose != .doubt }
}

/// Estimates the RTT, so that a lookup can query another node early without giving up on a slow
/// one.
struct RoundTripEstimate: Sendable {
    private var smoothed: Double?
    private var deviation = 0.0

    mutating func add(_ sample: Duration) {
        let seconds = sample.inSeconds
        guard let known = smoothed else {
            (smoothed, deviation) = (seconds, seconds / 2)
            return
        }
        deviation += (abs(seconds - known) - deviation) / 4
        smoothed = known + (seconds - known) / 8
    }

    /// The retransmission timeout of RFC 6298, clamped to 0.4 to 1 s.
    var responseTimeout: Duration {
        guard let smoothed else { return .seconds(1) }
        return .milliseconds(Int(min(1, max(0.4, smoothed + 4 * deviation)) * 1_000))
    }
}

extension KRPCQuery.Method {
    fileprivate var isGet: Bool {
        if case .get = self { true } else { false }
    }

    /// The size to pad this query to, for nodes whose responses are never larger than the query.
    fileprivate func responseBudget(families: Int) -> Int {
        switch self {
        case .ping, .announcePeer, .put: 128
        case .findNode, .unknown: families == 1 ? 432 : 704
        // 700 bytes for a rendezvous slot with its key and signature, plus the node list.
        case .get, .getPeers: 1_120
        }
    }
}
