import MeshBase
import NetAddress

/// The schedule of routing table maintenance.
struct DHTMaintenance: Sendable {
    /// When to look up this node's own ID next.
    var selfLookupAt: BootInstant
    /// Self-lookups since the routing tables were last empty.
    var attempts = 0
    /// When to check the least recently queried node next.
    var tickAt: BootInstant
    /// When the last response arrived.
    var lastResponseAt: BootInstant
    /// The queries since then that have timed out. A node starts as if it had an outage.
    var unansweredQueries: Int = outageQueries
    var addressRefreshes: RateLimit = RateLimit()

    init(at now: BootInstant) {
        selfLookupAt = now
        tickAt = now + Self.tick
        lastResponseAt = now
    }

    var deadline: BootInstant { min(selfLookupAt, tickAt) }

    /// libtorrent uses 5 s. A third of that rate costs 5 bytes per second and refreshes a table of
    /// 100 nodes within the hour for which routers keep a mapping anyway.
    static let tick = Duration.seconds(15)
    /// A node is good for 15 minutes after its last response (BEP 5).
    static let freshness = Duration.seconds(15 * 60)
    static let selfLookupInterval = Duration.seconds(10 * 60)
    /// A client's table only has to start its own lookups, and those refresh it.
    static let clientSelfLookupInterval: Duration = .seconds(3_600)
    /// More consecutive timeouts than a few departed nodes explain.
    static let outageQueries: Int = 10

    /// The delay until the next self-lookup: 1 s, doubling up to a minute, while no node is known.
    /// The first quick lookups let nodes that start together find each other.
    static func pause(afterAttempt attempt: Int, isKnown: Bool, isServer: Bool) -> Duration {
        if isKnown, attempt <= 3 { return .seconds(5 * attempt) }
        if isKnown { return isServer ? selfLookupInterval : clientSelfLookupInterval }
        return .seconds(min(60, 1 << min(attempt - 1, 6)))
    }
}

extension DHTNode {
    /// Asks several nodes for this node's external address, which may have changed.
    package mutating func refreshExternalAddress(at now: BootInstant) {
        guard maintenance.addressRefreshes.spend(at: now, interval: .seconds(600), burst: 8) else {
            return
        }
        maintenance.selfLookupAt = min(maintenance.selfLookupAt, now)
    }

    mutating func runMaintenance(_ context: inout DHTContext) {
        let now = context.now.boot
        tokens.rotate(at: now, random: &context.random)
        if reachability.advance(at: now) {
            updateReachability(at: now)
            // Only nodes that know this one can prove that it is reachable.
            if reachability.serves { maintenance.selfLookupAt = now }
        }
        if maintenance.selfLookupAt <= now {
            maintenance.attempts += 1
            let pause = DHTMaintenance.pause(
                afterAttempt: maintenance.attempts, isKnown: nodeCount > 0,
                isServer: reachability.isLikelyServer)
            maintenance.selfLookupAt =
                now + pause + context.random.duration(in: .zero...(pause / 4))
            for family in IPFamily.allCases {
                guard let target = tables[family]?.ownID else { continue }
                _ = walk(
                    Lookup(target: target, kind: .findNode, rules: rules), isMaintenance: true,
                    &context)
            }
            pingMissingBootstrapNodes(&context)
        }
        guard maintenance.tickAt <= now else { return }
        maintenance.tickAt = now + DHTMaintenance.tick
        storage.expire(at: now)
        pacer.expire(at: now)
        budget.expire(at: now)
        recentHolders.expire(at: now)
        if nodeCount == 0, maintenance.attempts > 3 {
            // The network was down, so bootstrap again.
            maintenance.attempts = 0
            maintenance.selfLookupAt = min(maintenance.selfLookupAt, now + .seconds(60))
        }
        guard reachability.isLikelyServer || !isOnline else { return }
        for family in IPFamily.allCases {
            if let stale = tables[family]?.stalest(olderThan: staleAge, at: now) {
                ask(.ping, stale.address, for: .maintenance, &context)
            } else if let bucket = tables[family]?.bucketToRefresh(
                after: DHTMaintenance.freshness, at: now), let ownID = tables[family]?.ownID
            {
                let target = ownID.randomID(sharing: bucket, random: &context.random)
                _ = walk(
                    Lookup(target: target, kind: .findNode, rules: rules), isMaintenance: true,
                    &context)
            }
        }
    }

    /// Pings bootstrap addresses that are not in the table, so that a small network recovers from a
    /// partition. Skipped on the public DHT, which does not partition and has busy routers.
    private mutating func pingMissingBootstrapNodes(_ context: inout DHTContext) {
        guard !rules.startsReadOnly, nodeCount > 0 else { return }
        let lost = bootstrap.filter { tables[$0.family]?.contains($0) == false }
        for address in lost.shuffled(using: &context.random).prefix(2) {
            ask(.ping, address, for: .maintenance, &context)
        }
    }

    /// Shorter in a small private DHT, where a departed node should be detected quickly.
    private var staleAge: Duration {
        rules.startsReadOnly ? DHTMaintenance.freshness : .seconds(120)
    }

    /// Updates the node ID (BEP 42) and the read-only state (BEP 43) from the external addresses.
    mutating func updateReachability(at now: BootInstant) {
        for family in IPFamily.allCases {
            guard let address = externalAddress[family] else { continue }
            if reachability.local.contains(address.ip) { reachability.isDirect(at: now) }
            if votes.agree(on: address.ip, count: rules.observerQuorum) {
                adoptSecureID(for: address.ip, family, at: now)
            }
        }
    }

    /// Switches to a node ID that is valid for `ip`, if the rules require BEP 42 IDs.
    mutating func adoptSecureID(for ip: IPAddress, _ family: IPFamily, at now: BootInstant) {
        guard rules.requiresSecureIDs, let ownID = tables[family]?.ownID,
            !ownID.isSecured(by: ip)
        else { return }
        // The new ID depends only on the address and the previous ID.
        var random = SeededGenerator(
            seed: Bytes32([UInt8](repeating: 0, count: 12) + ownID.bytes) ?? .zero)
        tables[family]?.rename(
            KademliaID(
                for: ip, seed: UInt8(truncatingIfNeeded: random.next()), random: &random), at: now)
        maintenance.attempts = 0
        maintenance.selfLookupAt = now
    }

    // MARK: - Persistence

    /// The addresses of nodes that responded, encoded for the next start. At most 4 kB.
    package var snapshot: [UInt8] {
        var writer = ByteWriter()
        for family in IPFamily.allCases {
            let known = (tables[family]?.contacts ?? []).prefix(Self.snapshotLimit)
            writer.write(UInt8(known.count))
            for contact in known { contact.address.encode(into: &writer) }
        }
        return writer.bytes
    }

    private static let snapshotLimit = 150

    /// Adds the contacts of a previous run as bootstrap addresses. Corrupt data ends the list.
    package mutating func restore(_ bytes: [UInt8], at now: BootInstant) {
        var reader = ByteReader(bytes)
        var addresses: [SocketAddress] = []
        while let count = try? reader.readByte() {
            for _ in 0..<count {
                guard let address = try? SocketAddress(from: &reader) else { break }
                addresses.append(address)
            }
        }
        addBootstrap(addresses, areRouters: false, at: now)
    }
}
