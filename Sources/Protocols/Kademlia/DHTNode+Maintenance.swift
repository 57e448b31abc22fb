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

    /// The delay until the next self-lookup: 1 s, doubling up to a minute, while no node is known.
    /// The first quick lookups let nodes that start together find each other.
    static func pause(afterAttempt attempt: Int, isKnown: Bool) -> Duration {
        if isKnown { return attempt <= 3 ? .seconds(5 * attempt) : selfLookupInterval }
        return .seconds(min(60, 1 << min(attempt - 1, 6)))
    }
}

extension DHTNode {
    mutating func runMaintenance(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [DHTAction]
    ) {
        tokens.rotate(at: now, random: &random)
        if reachability.advance(at: now) { updateReachability(at: now) }
        if upkeep.selfLookupAt <= now {
            upkeep.attempts += 1
            let pause = DHTMaintenance.pause(afterAttempt: upkeep.attempts, isKnown: nodeCount > 0)
            upkeep.selfLookupAt = now + pause + random.duration(in: .zero...(pause / 4))
            for family in IPFamily.allCases {
                guard let target = tables[family]?.ownID else { continue }
                _ = walk(
                    Lookup(target: target, kind: .findNode, rules: rules), isMaintenance: true,
                    at: now,
                    random: &random, into: &actions)
            }
            pingMissingBootstrapNodes(at: now, random: &random, into: &actions)
        }
        guard upkeep.tickAt <= now else { return }
        upkeep.tickAt = now + DHTMaintenance.tick
        storage.expire(at: now)
        pacer.expire(at: now)
        if nodeCount == 0, upkeep.attempts > 3 {
            // The network was down, so bootstrap again.
            upkeep.attempts = 0
            upkeep.selfLookupAt = min(upkeep.selfLookupAt, now + .seconds(60))
        }
        for family in IPFamily.allCases {
            if let stale = tables[family]?.stalest(olderThan: staleAge, at: now) {
                ask(
                    .ping, stale.address, for: .upkeep, at: now, random: &random, into: &actions)
            } else if let bucket = tables[family]?.bucketToRefresh(
                after: DHTMaintenance.freshness, at: now), let ownID = tables[family]?.ownID
            {
                let target = ownID.randomID(sharing: bucket, random: &random)
                _ = walk(
                    Lookup(target: target, kind: .findNode, rules: rules), isMaintenance: true,
                    at: now,
                    random: &random, into: &actions)
            }
        }
    }

    /// Pings bootstrap addresses that are not in the table, so that a small network recovers from a
    /// partition. Skipped on the public DHT, which does not partition and has busy routers.
    private mutating func pingMissingBootstrapNodes(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [DHTAction]
    ) {
        guard !rules.startsReadOnly, nodeCount > 0 else { return }
        let lost = bootstrap.filter { tables[$0.family]?.contains($0) == false }
        for address in lost.shuffled(using: &random).prefix(2) {
            ask(.ping, address, for: .upkeep, at: now, random: &random, into: &actions)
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
        upkeep.attempts = 0
        upkeep.selfLookupAt = now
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

/// Tracks whether this node accepts unsolicited traffic (BEP 43). A node behind a NAT must stay out
/// of routing tables, because queries to it would be lost.
///
/// A read-only node sets `ro` in its queries and sends no responses. After a while it starts to
/// respond on probation, or immediately if an interface has a public address or the observed one. A
/// query from an address that this node never contacted proves that it is reachable.
struct InboundReachability: Sendable {
    private var phase: Phase
    private var known: [IPAddress: BootInstant] = [:]
    private(set) var local: Set<IPAddress> = []
    /// Whether the current local addresses have already triggered a probation period.
    private var hasTriedDirect = false

    private enum Phase: Hashable, Sendable {
        case readOnly(until: BootInstant)
        case probation(until: BootInstant)
        case proven
    }

    /// Other implementations also start serving after 15 minutes.
    private static let probationTime = Duration.seconds(15 * 60)
    private static let pause = Duration.seconds(3_600)
    /// Recently contacted addresses to track: twice what one lookup of each kind queries.
    private static let knownLimit = 1_024
    /// Well above the time after which routers expire a flow.
    private static let knownAge = Duration.seconds(15 * 60)

    init(rules: DHTRules, at now: BootInstant) {
        phase = rules.startsReadOnly ? .readOnly(until: now + Self.probationTime) : .proven
    }

    var isClientOnly = false

    var serves: Bool {
        if case .readOnly = phase { false } else { !isClientOnly }
    }

    /// Moves to the next phase if it is due. Returns `true` if the phase changed.
    mutating func advance(at now: BootInstant) -> Bool {
        switch phase {
        case .readOnly(let end) where end <= now:
            phase = .probation(until: now + Self.probationTime)
        case .probation(let end) where end <= now:
            phase = .readOnly(until: now + Self.pause)
        default:
            return false
        }
        return true
    }

    /// Sets the interface addresses. A public one means that there is no NAT. Home networks
    /// firewall their public IPv6 addresses, so those count only if there is no IPv4 address.
    mutating func setLocal(_ addresses: Set<IPAddress>, at now: BootInstant) {
        local = addresses
        hasTriedDirect = false
        let hasIPv4 = addresses.contains(where: \.isIPv4)
        if addresses.contains(where: { $0.isIPv4 == hasIPv4 && $0.isPublic }) {
            isDirect(at: now)
        }
    }

    /// Records that a local address is public. It may still be firewalled, so this only starts one
    /// probation period.
    mutating func isDirect(at now: BootInstant) {
        guard case .readOnly = phase, !hasTriedDirect else { return }
        hasTriedDirect = true
        phase = .probation(until: now + Self.probationTime)
    }

    mutating func contacted(_ ip: IPAddress, at now: BootInstant) {
        guard phase != .proven else { return }
        if known.count >= Self.knownLimit {
            known = known.filter { now - $0.value < Self.knownAge }
            if known.count >= Self.knownLimit { return }
        }
        known[ip] = now
    }

    mutating func asked(by ip: IPAddress, at now: BootInstant) {
        guard case .probation = phase else { return }
        if known.count < Self.knownLimit, known[ip].map({ now - $0 >= Self.knownAge }) ?? true {
            phase = .proven
            known = [:]
        }
    }
}
