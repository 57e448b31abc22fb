import MeshBase
import NetAddress

/// The nodes that responded to a query, in buckets by the length of the prefix that their ID shares
/// with this node's (BEP 5). There is one table per address family (BEP 32).
///
/// A bucket holds one entry per address, or per /24 or /64 on the public DHT, so that Sybil nodes
/// in one subnet cannot fill it.
package struct RoutingTable: Sendable {
    package private(set) var ownID: KademliaID
    let rules: DHTRules
    private var buckets: [Int: Bucket] = [:]
    /// The bucket index of each address.
    private var bucketIndexes: [SocketAddress: Int] = [:]

    /// k = 8 (BEP 5). As in libtorrent, the first four buckets are larger: they cover 15/16 of the
    /// key space, and the extra entries cheaply save a hop.
    package static let bucketSize = 8
    static let wideBuckets = [128, 64, 32, 16]
    /// The size of each bucket's replacement cache.
    static let replacementLimit = 8
    /// BEP 5: a node that failed twice is bad.
    static let failureLimit = 2

    struct Entry: Sendable {
        var contact: NodeContact
        var lastRespondedAt: BootInstant
        var askedAt: BootInstant
        var failures = 0
    }

    struct Bucket: Sendable {
        var entries: [Entry] = []
        /// The replacement cache: unverified candidates, newest last.
        var replacements: [NodeContact] = []
        var refreshedAt: BootInstant
    }

    init(ownID: KademliaID, rules: DHTRules) {
        self.ownID = ownID
        self.rules = rules
    }

    package var count: Int { bucketIndexes.count }
    package var contacts: [NodeContact] { sortedEntries.map(\.contact) }

    private var sortedEntries: [Entry] {
        buckets.keys.sorted().flatMap { buckets[$0]?.entries ?? [] }
    }

    static func capacity(ofBucket index: Int) -> Int {
        index < wideBuckets.count ? wideBuckets[index] : bucketSize
    }

    func contains(_ address: SocketAddress) -> Bool { bucketIndexes[address] != nil }

    /// Returns the `count` nodes closest to `target` that have not failed since their last
    /// response.
    ///
    /// IDs in the target's bucket are closest, followed by those in all higher buckets, then by
    /// each lower bucket in turn. So only a few entries need sorting.
    func closest(to target: KademliaID, count: Int = RoutingTable.bucketSize) -> [NodeContact] {
        let home = ownID.sharedBits(with: target)
        var result: [NodeContact] = []
        func take(_ indices: [Int]) {
            guard result.count < count else { return }
            var found: [NodeContact] = []
            for index in indices {
                for entry in buckets[index]?.entries ?? [] where entry.failures == 0 {
                    found.append(entry.contact)
                }
            }
            found.sort { $0.id ^ target < $1.id ^ target }
            result += found.prefix(count - result.count)
        }
        take([home])
        take(buckets.keys.filter { $0 > home })
        for index in buckets.keys.filter({ $0 < home }).sorted(by: >) { take([index]) }
        return result
    }

    /// Some of the nodes whose last query got no response, most recently heard first.
    var failedAddresses: [SocketAddress] {
        sortedEntries.filter { $0.failures > 0 }.sorted { $0.lastRespondedAt > $1.lastRespondedAt }
            .prefix(Self.bucketSize).map(\.contact.address)
    }

    // MARK: - Changes

    /// Records a response from a node.
    ///
    /// - Returns: `false` if the node changed its ID and was evicted.
    @discardableResult
    mutating func answered(_ contact: NodeContact, at now: BootInstant) -> Bool {
        if let (index, position) = location(of: contact.address) {
            if buckets[index]?.entries[position].contact.id == contact.id {
                buckets[index]?.entries[position].lastRespondedAt = now
                buckets[index]?.entries[position].failures = 0
                return true
            }
            // An address with a changing ID is either two nodes or a Sybil attack.
            remove(contact.address)
            return false
        }
        // Nodes with invalid IDs only get a table started, so they can never dominate it.
        guard contact.id != ownID, rules.hasValidID(contact) || count < Self.bucketSize else {
            return true
        }
        let index = ownID.sharedBits(with: contact.id)
        var bucket = buckets[index] ?? Bucket(refreshedAt: now)
        bucket.replacements.removeAll { $0.address == contact.address }
        let entry = Entry(contact: contact, lastRespondedAt: now, askedAt: now)
        func replace(_ position: Int) {
            bucketIndexes[bucket.entries[position].contact.address] = nil
            bucket.entries[position] = entry
            bucketIndexes[contact.address] = index
        }
        if let rival = bucket.entries.firstIndex(where: {
            $0.contact.id == contact.id || rules.areSameSource($0.contact.address, contact.address)
        }) {
            // Replace an entry with the same ID or subnet only if it has failed.
            if bucket.entries[rival].failures > 0 { replace(rival) }
        } else if bucket.entries.count < Self.capacity(ofBucket: index) {
            bucket.entries.append(entry)
            bucketIndexes[contact.address] = index
        } else if let bad = bucket.entries.firstIndex(where: { $0.failures > 0 }) {
            replace(bad)
        } else {
            bucket.addReplacement(contact)
        }
        buckets[index] = bucket
        return true
    }

    /// Records an unverified contact. Returns `true` if it is worth a ping because its bucket has
    /// room.
    mutating func recordUnverified(_ contact: NodeContact, at now: BootInstant) -> Bool {
        guard contact.id != ownID, rules.hasValidID(contact), bucketIndexes[contact.address] == nil
        else {
            return false
        }
        let index = ownID.sharedBits(with: contact.id)
        var bucket = buckets[index] ?? Bucket(refreshedAt: now)
        let isDuplicateSource = bucket.entries.contains {
            rules.areSameSource($0.contact.address, contact.address)
        }
        guard !isDuplicateSource else { return false }
        if bucket.entries.count < Self.capacity(ofBucket: index)
            || bucket.entries.contains(where: { $0.failures > 0 })
        {
            return true
        }
        bucket.addReplacement(contact)
        buckets[index] = bucket
        return false
    }

    /// Records a timeout. Returns a replacement candidate to verify, if there is one.
    mutating func failed(_ address: SocketAddress) -> NodeContact? {
        guard let (index, position) = location(of: address) else { return nil }
        buckets[index]?.entries[position].failures += 1
        let failures = buckets[index]?.entries[position].failures ?? 0
        let spare = buckets[index]?.replacements.popLast()
        // Without a replacement, keep the node for a while: the local network may be down.
        if failures >= Self.failureLimit, spare != nil || failures >= 4 * Self.failureLimit {
            remove(address)
        }
        return spare
    }

    mutating func asked(_ address: SocketAddress, at now: BootInstant) {
        guard let (index, position) = location(of: address) else { return }
        buckets[index]?.entries[position].askedAt = now
    }

    private mutating func remove(_ address: SocketAddress) {
        guard let index = bucketIndexes.removeValue(forKey: address) else { return }
        buckets[index]?.entries.removeAll { $0.contact.address == address }
    }

    private func location(of address: SocketAddress) -> (bucket: Int, position: Int)? {
        guard let index = bucketIndexes[address] else { return nil }
        let position = buckets[index]?.entries.firstIndex { $0.contact.address == address }
        return position.map { (index, $0) }
    }

    /// Changes this node's ID and reinserts as many entries as fit.
    mutating func rename(_ id: KademliaID, at now: BootInstant) {
        let former = sortedEntries
        ownID = id
        buckets = [:]
        bucketIndexes = [:]
        for entry in former { answered(entry.contact, at: entry.lastRespondedAt) }
    }

    // MARK: - Maintenance

    /// Returns the least recently queried node, if its last query was at least `age` ago.
    func stalest(olderThan age: Duration, at now: BootInstant) -> NodeContact? {
        let oldest = sortedEntries.min { $0.askedAt < $1.askedAt }
        guard let oldest, now - oldest.askedAt >= age else { return nil }
        return oldest.contact
    }

    /// Returns a bucket that has been idle for `age` (BEP 5: 15 minutes) and marks it as refreshed.
    mutating func bucketToRefresh(after age: Duration, at now: BootInstant) -> Int? {
        let due = buckets.filter { now - $0.value.refreshedAt >= age && !$0.value.entries.isEmpty }
            .keys.min()
        if let due { buckets[due]?.refreshedAt = now }
        return due
    }

    mutating func touched(_ target: KademliaID, at now: BootInstant) {
        let index = ownID.sharedBits(with: target)
        if buckets[index] != nil { buckets[index]?.refreshedAt = now }
    }
}

extension RoutingTable.Bucket {
    fileprivate mutating func addReplacement(_ contact: NodeContact) {
        replacements.removeAll { $0.address == contact.address }
        replacements.append(contact)
        if replacements.count > RoutingTable.replacementLimit { replacements.removeFirst() }
    }
}
