import MeshBase
import NetAddress

/// Data stored for other nodes: values (BEP 44) and the peers of info-hashes (BEP 5).
struct DHTStorage: Sendable {
    private(set) var items: [KademliaID: StoredItem] = [:]
    private(set) var torrents: [KademliaID: [SocketAddress: BootInstant]] = [:]

    /// 500 values of 1,000 bytes and 500 x 100 peers of about 40 bytes: at most 2.5 MB.
    static let itemLimit = 500
    static let torrentLimit = 500
    static let peersPerTorrent = 100
    /// The owner republishes every hour (BEP 44).
    static let itemLifetime = Duration.seconds(2 * 3_600)
    /// 1.5 times the announce interval, as in libtorrent.
    static let peerLifetime = Duration.seconds(45 * 60)
    /// 50 peers of 8 bytes plus the node list stay below 1,024 bytes (BEP 32).
    static let peersPerResponse = 50

    struct StoredItem: Sendable {
        var value: StoredValue
        var storedAt: BootInstant
    }

    // MARK: - Values

    /// - Throws: a BEP 44 error, in which case the value is not stored.
    mutating func put(
        _ value: StoredValue, comparing: Int64?, ownID: KademliaID, at now: BootInstant
    ) throws(KRPCFailure) {
        let target = value.target
        let known = item(target, at: now)
        if case .mutable(let item) = value {
            // An identical item is a retransmission, so its `cas` value is ignored.
            if case .mutable(let stored)? = known, item != stored {
                if let comparing, comparing != stored.sequence { throw .compareFailed }
                guard item.sequence > stored.sequence else { throw .staleSequence }
            }
            guard item.isAuthentic else { throw .badSignature }
        }
        if items[target] == nil, items.count >= Self.itemLimit {
            expire(at: now)
            if items.count >= Self.itemLimit, !evictFarthest(from: ownID, than: target) {
                throw KRPCFailure(code: 202, text: "full")
            }
        }
        items[target] = StoredItem(value: value, storedAt: now)
    }

    func item(_ target: KademliaID, at now: BootInstant) -> StoredValue? {
        guard let found = items[target], now - found.storedAt < Self.itemLifetime else {
            return nil
        }
        return found.value
    }

    /// Evicts the value farthest from `ownID`, if `target` is closer.
    private mutating func evictFarthest(from ownID: KademliaID, than target: KademliaID) -> Bool {
        guard let farthest = items.keys.max(by: { $0 ^ ownID < $1 ^ ownID }),
            target ^ ownID < farthest ^ ownID
        else { return false }
        items[farthest] = nil
        return true
    }

    // MARK: - Peers

    mutating func announce(_ peer: SocketAddress, for infoHash: KademliaID, at now: BootInstant) {
        var peers = torrents[infoHash] ?? [:]
        if peers[peer] == nil, peers.count >= Self.peersPerTorrent {
            guard
                let oldest = peers.min(by: {
                    ($0.value, $0.key.compact.hex) < ($1.value, $1.key.compact.hex)
                })
            else { return }
            peers[oldest.key] = nil
        }
        if torrents[infoHash] == nil, torrents.count >= Self.torrentLimit {
            expire(at: now)
            guard torrents.count < Self.torrentLimit else { return }
        }
        peers[peer] = now
        torrents[infoHash] = peers
    }

    /// Returns the peers of one address family, or a random sample if there are too many.
    func peers(
        _ infoHash: KademliaID, family: IPFamily, at now: BootInstant,
        random: inout SeededGenerator
    ) -> [SocketAddress] {
        let live = (torrents[infoHash] ?? [:]).filter {
            now - $0.value < Self.peerLifetime && $0.key.family == family
        }.keys.sorted { $0.compact.lexicographicallyPrecedes($1.compact) }
        guard live.count > Self.peersPerResponse else { return live }
        return Array(live.shuffled(using: &random).prefix(Self.peersPerResponse))
    }

    mutating func expire(at now: BootInstant) {
        items = items.filter { now - $0.value.storedAt < Self.itemLifetime }
        torrents = torrents.compactMapValues { peers in
            let live = peers.filter { now - $0.value < Self.peerLifetime }
            return live.isEmpty ? nil : live
        }
    }
}
