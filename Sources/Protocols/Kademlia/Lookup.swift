import MeshBase
import NetAddress

/// An iterative lookup (BEP 5). It queries the closest known nodes, learns of closer ones, and
/// stops when the closest nodes of each address family have all responded.
///
/// A slow node may still respond, but its concurrency slot goes to the next candidate.
///
/// On the public DHT, a lookup has two disjoint branches. Each follows only the referrals of its
/// own nodes, so one malicious node cannot mislead both. If the IDs near the target are denser than
/// expected, the lookup queries and writes to more than k nodes, so that a Sybil cluster cannot
/// displace all honest ones.
///
/// Many clients ignore BEP 42. A lookup asks them for directions like any other node, but they never
/// displace a node with a valid ID, which cannot choose its place.
struct Lookup: Sendable {
    let target: KademliaID
    let kind: Kind
    let rules: DHTRules
    private(set) var candidates: [Candidate] = []
    /// The signed value with the highest sequence number so far.
    private(set) var best: MutableItem?
    private(set) var immutable: [UInt8]?
    private(set) var peers: [SocketAddress] = []
    private var queryCount = 0
    private var invalidQueryCount: Int = 0
    var urgency: Urgency = .normal
    /// If set, nodes omit a mutable value unless its sequence number is higher.
    var knownSequence: Int64?
    /// Whether the lookup queries only its initial candidates, all at once.
    var isPoll: Bool = false

    enum Kind: Hashable, Sendable {
        case findNode
        case getPeers
        /// An immutable value.
        case get
        /// A mutable value, identified by its signing key and salt.
        case getMutable(NodeID, salt: [UInt8])

        var isGet: Bool {
            switch self {
            case .get, .getMutable: true
            case .findNode, .getPeers: false
            }
        }
    }

    /// The order in which lookups get the ``HostBudget``.
    enum Urgency: Comparable, Sendable {
        case signal, normal
        /// Only reads, so the closest few nodes are enough.
        case scan
        case maintenance
    }

    enum State: Hashable, Sendable {
        case fresh
        /// Queried, and awaiting the response.
        case asked
        /// Queried but overdue. Another node is queried in the meantime.
        case slow
        case answered
        case failed
    }

    /// Candidates sort by rank, and then by distance.
    enum Rank: Comparable, Sendable {
        case validID, unknownID, invalidID
    }

    struct Candidate: Sendable {
        /// `nil` if the ID is not known yet.
        var id: KademliaID?
        var rank = Rank.unknownID
        var address: SocketAddress
        /// The disjoint branch that the candidate belongs to.
        var branch = 0
        var state = State.fresh
        var token: [UInt8]?
        /// The sequence number of the value that the node stores.
        var sequence: Int64?

        var contact: NodeContact? { id.map { NodeContact(id: $0, address: address) } }
    }

    /// The closest candidates to keep. A lookup queries 20 to 60.
    static let candidateLimit = 100
    /// After this many queries, a lookup adds no more candidates, which guarantees termination.
    static let queryLimit = 200
    /// Invalid IDs cost an attacker nothing, so they get only this many of the candidates, and twice
    /// as many of the queries.
    private static let invalidLimit: Int = 32
    /// With fewer valid IDs among the k closest nodes, this many closest nodes store regardless of ID.
    private static let commonHolders: Int = 3
    static let peerLimit = 500
    /// The most nodes to query per branch, and to write to in total, in a Sybil cluster. The
    /// mainline crate always uses this many.
    static let sybilLimit = 20
    /// See ``SizeEstimate/sybilRadius``. Empty if the rules do not expect Sybil attacks.
    var sybilRadius: [IPFamily: Double] = [:]

    init(target: KademliaID, kind: Kind, rules: DHTRules) {
        self.target = target
        self.kind = kind
        self.rules = rules
    }

    /// Concurrent queries per branch.
    private var concurrency: Int { rules.branches == 1 ? 5 : urgency == .scan ? 2 : 3 }

    // MARK: - Candidates

    mutating func add(_ contact: NodeContact, branch: Int? = nil) {
        guard contact.address.isUsable else { return }
        let rank = rank(of: contact)
        if let known = candidates.firstIndex(where: { $0.address == contact.address }) {
            let former = candidates[known]
            // A false referral must not demote a node, nor keep it from being promoted.
            if rank < former.rank, former.state != .answered {
                candidates[known].id = contact.id
                candidates[known].rank = rank
                insert(candidates.remove(at: known))
            }
            return
        }
        // Keep the first candidate of each subnet. It came from a node that responded, and later
        // Sybil nodes cannot displace it.
        let isDuplicateSource = candidates.contains {
            ($0.rank != .invalidID || rank == .invalidID)
                && ($0.id == contact.id || rules.areSameSource($0.address, contact.address))
        }
        guard !isDuplicateSource else { return }
        insert(
            Candidate(
                id: contact.id, rank: rank, address: contact.address, branch: branch ?? nextBranch))
    }

    private func rank(of contact: NodeContact) -> Rank {
        rules.hasValidID(contact) ? .validID : .invalidID
    }

    /// Adds a bootstrap or cached address whose ID is unknown.
    mutating func add(_ address: SocketAddress) {
        guard address.isUsable, !candidates.contains(where: { $0.address == address }) else {
            return
        }
        insert(Candidate(id: nil, address: address, branch: nextBranch))
    }

    /// Initial candidates are assigned to the branches round-robin.
    private var nextBranch: Int { candidates.count % rules.branches }

    /// Inserts in order of rank and distance. Candidates without an ID stay in arrival order.
    private mutating func insert(_ candidate: Candidate) {
        let index = candidates.partitioningIndex { isNearer(candidate, than: $0) }
        candidates.insert(candidate, at: index)
        let firstInvalid = candidates.partitioningIndex { $0.rank == .invalidID }
        if candidates.count - firstInvalid > Self.invalidLimit { candidates.removeLast() }
        if firstInvalid > Self.candidateLimit { candidates.remove(at: firstInvalid - 1) }
    }

    private func isNearer(_ first: Candidate, than second: Candidate) -> Bool {
        guard first.rank == second.rank, let firstID = first.id, let secondID = second.id else {
            return first.rank < second.rank
        }
        return firstID ^ target < secondID ^ target
    }

    /// Returns the next address to query and marks it as queried. Returns `nil` if the concurrency
    /// limit is reached or no candidate is left.
    mutating func next(where isAdmitted: (SocketAddress) -> Bool) -> SocketAddress? {
        for branch in 0..<rules.branches {
            let running = candidates.count { $0.state == .asked && $0.branch == branch }
            guard running < concurrency || isPoll else { continue }
            for family in IPFamily.allCases {
                for index in frontier(family, branch)
                where candidates[index].state == .fresh && isAdmitted(candidates[index].address) {
                    candidates[index].state = .asked
                    queryCount += 1
                    if candidates[index].rank == .invalidID { invalidQueryCount += 1 }
                    return candidates[index].address
                }
            }
        }
        return nil
    }

    /// Returns the candidates of a family and branch that must respond, in the order to query them.
    private func frontier(_ family: IPFamily, _ branch: Int) -> [Int] {
        func counts(_ candidate: Candidate) -> Bool {
            candidate.branch == branch && candidate.state != .failed
        }
        if isPoll {
            return candidates.indices.filter {
                candidates[$0].address.family == family && counts(candidates[$0])
            }
        }
        let ranked = around(family, counts)
        guard rules.branches > 1 else { return ranked }
        let overall = around(family) { $0.state != .failed }
        let share = RoutingTable.bucketSize / rules.branches
        let isSybilCluster = overall.count > RoutingTable.bucketSize
        let holders = urgency == .scan ? [] : overall.filter { counts(candidates[$0]) }
        return guides(family, count: share, counts)
            + (isSybilCluster ? ranked : Array(ranked.prefix(share))) + holders
    }

    /// Returns the `count` closest candidates regardless of their IDs, and the slow ones among them.
    private func guides(_ family: IPFamily, count: Int, _ counts: (Candidate) -> Bool) -> [Int] {
        let asksInvalid = invalidQueryCount < 2 * Self.invalidLimit
        var result: [Int] = []
        for index in byDistance(family)
        where counts(candidates[index]) && (asksInvalid || candidates[index].rank == .validID) {
            guard result.count(where: { candidates[$0].state != .slow }) < count else { break }
            result.append(index)
        }
        return result
    }

    /// Returns the candidates whose IDs are known, closest first.
    private func byDistance(_ family: IPFamily) -> [Int] {
        candidates.enumerated().compactMap { index, candidate in
            candidate.address.family == family ? candidate.id.map { ($0 ^ target, index) } : nil
        }.sorted(by: <).map(\.1)
    }

    /// Returns the closest candidates that satisfy `counts`: k of them, or more in a Sybil cluster.
    private func around(_ family: IPFamily, _ counts: (Candidate) -> Bool) -> [Int] {
        let radius = sybilRadius[family] ?? 0
        var result: [Int] = []
        for index in candidates.indices
        where candidates[index].address.family == family && counts(candidates[index]) {
            if result.count >= RoutingTable.bucketSize {
                let isSybilCluster =
                    result.last.flatMap { distance($0) }.map { $0 < radius } ?? false
                guard isSybilCluster, result.count < Self.sybilLimit else { break }
            }
            result.append(index)
        }
        return result
    }

    /// `nil` without a valid ID, because any other can be placed next to the target.
    private func distance(_ index: Int) -> Double? {
        guard candidates[index].rank == .validID else { return nil }
        return candidates[index].id.map { ($0 ^ target).fraction }
    }

    /// Returns the distances of the closest nodes that responded, in ascending order.
    func nearestDistances(_ family: IPFamily) -> [Double] {
        Array(
            candidates.indices.filter {
                candidates[$0].address.family == family && candidates[$0].state == .answered
            }.compactMap(distance).prefix(RoutingTable.bucketSize))
    }

    /// Whether the closest nodes of every family have responded. Slow nodes farther away are
    /// ignored.
    var isFinished: Bool {
        (0..<rules.branches).allSatisfy { branch in
            IPFamily.allCases.allSatisfy { family in
                frontier(family, branch).allSatisfy { candidates[$0].state == .answered }
            }
        }
    }

    mutating func mark(_ address: SocketAddress, _ state: State) {
        guard let index = candidates.firstIndex(where: { $0.address == address }),
            candidates[index].state != .answered
        else { return }
        candidates[index].state = state
    }

    // MARK: - Responses

    mutating func answered(_ response: KRPCResponse, from address: SocketAddress) {
        guard let index = candidates.firstIndex(where: { $0.address == address }) else { return }
        candidates[index].state = .answered
        candidates[index].id = response.sender
        candidates[index].rank = rank(of: NodeContact(id: response.sender, address: address))
        candidates[index].token = response.token
        take(response, at: index)
        let branch = candidates[index].branch
        insert(candidates.remove(at: index))
        guard queryCount < Self.queryLimit, !isPoll else { return }
        for contact in acceptedContacts(response.nodes, from: address) {
            add(contact, branch: branch)
        }
    }

    /// Returns the k closest contacts per family (BEP 5), so that one response cannot displace all
    /// other candidates. Drops private addresses from a public node, because any ID is valid for
    /// them (BEP 42).
    private func acceptedContacts(_ contacts: [NodeContact], from source: SocketAddress)
        -> [NodeContact]
    {
        let takesPrivate = !rules.requiresSecureIDs || source.ip.isExemptFromSecureIDs
        let nearest = contacts.filter { takesPrivate || !$0.address.ip.isExemptFromSecureIDs }
            .map { (rank: rank(of: $0), distance: $0.id ^ target, contact: $0) }
            .sorted { ($0.rank, $0.distance) < ($1.rank, $1.distance) }.map(\.contact)
        return IPFamily.allCases.flatMap { family in
            nearest.filter { $0.address.family == family }.prefix(RoutingTable.bucketSize)
        }
    }

    private mutating func take(_ response: KRPCResponse, at index: Int) {
        switch kind {
        case .findNode:
            break
        case .getPeers:
            for peer in response.peers where peers.count < Self.peerLimit && !peers.contains(peer) {
                peers.append(peer)
            }
        case .get:
            if let value = response.value, KademliaID(hashing: value) == target {
                immutable = value
            }
        case .getMutable(let key, let salt):
            // A node that omits the value still reports the number that a write must compare with.
            if response.value == nil, knownSequence != nil {
                candidates[index].sequence = response.sequence
            }
            guard let value = response.value, let signature = response.signature,
                let sequence = response.sequence, response.key == key
            else { return }
            let item = MutableItem(
                key: key, salt: salt, sequence: sequence, value: value, signature: signature)
            guard item.isAuthentic else { return }
            candidates[index].sequence = sequence
            if best.map({ $0.sequence < sequence }) ?? true { best = item }
        }
    }

    /// The nodes to write to: the closest ones of each family that returned a write token.
    ///
    /// Every lookup sees the same k closest nodes, but those beyond them depend on its route. Where
    /// valid IDs are rare, two lookups would therefore have no valid holder in common.
    var storageNodes: [Candidate] {
        func stores(_ candidate: Candidate) -> Bool {
            candidate.state == .answered && candidate.token != nil
        }
        guard !isPoll else { return candidates.filter(stores) }
        return IPFamily.allCases.flatMap { family in
            let closest = byDistance(family)
            let valid = closest.prefix(RoutingTable.bucketSize).count {
                stores(candidates[$0]) && candidates[$0].rank == .validID
            }
            let common = closest.filter { stores(candidates[$0]) }
                .prefix(valid < Self.commonHolders ? Self.commonHolders : 0)
            let others = around(family, stores).filter { !common.contains($0) }
            return (Array(common) + others).map { candidates[$0] }
        }
    }

    var answeredCount: Int { candidates.count { $0.state == .answered } }
}
