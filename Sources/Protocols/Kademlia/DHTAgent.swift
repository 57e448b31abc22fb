import Cryptography
import MeshBase
import NetAddress

/// Connects a DHT node to the rendezvous of one mesh: the actions of each are the inputs of the
/// other.
package struct DHTAgent: Sendable {
    package private(set) var node: DHTNode
    private var rendezvous: [Secret: Rendezvous] = [:]
    private var announcers: [Secret: PeerAnnouncer] = [:]
    /// Lookups started for the announcer.
    private var announcements: Set<DHTOperation> = []
    /// Lookups and writes started for the rendezvous.
    private var slots: [DHTOperation: Slot] = [:]
    /// The latest lookup of each slot, whose write tokens a write to that slot uses.
    private var latestLookups: [Slot: DHTOperation] = [:]

    /// The discovery secrets. Each has its own rendezvous and announcer.
    private enum Secret: CaseIterable {
        case token, rotated
    }

    private struct Slot: Hashable {
        let secret: Secret
        let slot: RendezvousSlot
    }

    /// - Parameters:
    ///   - rendezvous: `nil` for a node that only serves other nodes.
    ///   - announcer: `nil` unless peer announcements are enabled.
    package init(
        configuration: DHTConfiguration, rendezvous: Rendezvous?,
        announcer: PeerAnnouncer? = nil, at now: BootInstant, random: inout SeededGenerator
    ) {
        announcers[.token] = announcer
        node = DHTNode(configuration: configuration, at: now, random: &random)
        self.rendezvous[.token] = rendezvous
    }

    // MARK: - Configuration

    package mutating func addBootstrap(_ addresses: [SocketAddress], at now: BootInstant) {
        node.addBootstrap(addresses, at: now)
    }

    /// Makes the node read-only (BEP 43), whether or not it is reachable.
    package mutating func setClientOnly(_ isClientOnly: Bool) {
        node.reachability.isClientOnly = isClientOnly
    }

    package mutating func removeBootstrap(_ addresses: Set<SocketAddress>) {
        node.removeBootstrap(addresses)
    }

    package mutating func restore(_ snapshot: [UInt8], at now: BootInstant) {
        node.restore(snapshot, at: now)
    }

    package mutating func setLocalAddresses(_ addresses: Set<IPAddress>, at now: BootInstant) {
        node.setLocalAddresses(addresses, at: now)
    }

    /// See ``Rendezvous/setEndpoints(_:at:)``.
    package mutating func setEndpoints(_ addresses: [SocketAddress], at now: BootInstant) {
        for secret in Secret.allCases { rendezvous[secret]?.setEndpoints(addresses, at: now) }
    }

    /// See ``SearchSchedule/setIsolated(_:at:)``.
    package mutating func setIsolated(_ alone: Bool, at now: BootInstant) {
        for secret in Secret.allCases {
            rendezvous[secret]?.schedule.setIsolated(alone, at: now)
            announcers[secret]?.schedule.setIsolated(alone, at: now)
        }
    }

    /// Replaces the secret under which this node searches and publishes in addition to the token's.
    package mutating func setRotatedSecret(_ secret: SecretBytes?, at now: BootInstant) {
        // A result under the previous secret must not be taken for a slot of the new one.
        for (operation, slot) in slots where slot.secret == .rotated { forget(operation) }
        rendezvous[.rotated] = secret.flatMap { rendezvous[.token]?.copy(under: $0, at: now) }
        announcers[.rotated] = secret.flatMap { announcers[.token]?.copy(under: $0, at: now) }
        node.secretCount = secret == nil ? 1 : 2
    }

    /// Sets whether this node publishes under the token's secret. It always searches under it.
    package mutating func setPublishesUnderToken(_ publishes: Bool, at now: BootInstant) {
        rendezvous[.token]?.schedule.setPublishes(publishes, at: now)
        announcers[.token]?.schedule.setPublishes(publishes, at: now)
    }

    /// Runs `body` on the node and passes the resulting actions to the rendezvous.
    @discardableResult
    package mutating func with<Result>(
        at now: Now, random: inout SeededGenerator, into actions: inout [DHTAction],
        _ body: (inout DHTNode, inout SeededGenerator, inout [DHTAction]) -> Result
    ) -> Result {
        var results: [DHTAction] = []
        let result = body(&node, &random, &results)
        take(results, at: now, random: &random, into: &actions)
        return result
    }

    // MARK: - Packets and timers

    /// See ``DHTNode/receive(_:from:room:at:random:into:)``.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, room: Int? = nil, at now: Now,
        random: inout SeededGenerator, into actions: inout [DHTAction]
    ) {
        with(at: now, random: &random, into: &actions) { node, random, results in
            node.receive(
                datagram, from: source, room: room, at: now.boot, random: &random, into: &results)
        }
    }

    package var deadline: BootInstant? {
        var next = node.deadline
        for each in rendezvous.values { next = earlier(next, each.deadline) }
        for each in announcers.values { next = earlier(next, each.schedule.nextRound) }
        return next
    }

    package mutating func timeout(
        at now: Now, random: inout SeededGenerator, into actions: inout [DHTAction]
    ) {
        if let due = node.deadline, due <= now.boot {
            with(at: now, random: &random, into: &actions) { node, random, results in
                node.timeout(at: now.boot, random: &random, into: &results)
            }
        }
        for secret in Secret.allCases {
            for name in announcers[secret]?.timeout(at: now, random: &random) ?? [] {
                let port = announcers[secret]?.announcedPort
                announce(name, port: port, at: now, random: &random, into: &actions)
            }
            guard let due = rendezvous[secret]?.deadline, due <= now.boot else { continue }
            var wanted: [RendezvousAction] = []
            rendezvous[secret]?.timeout(at: now, random: &random, into: &wanted)
            perform(wanted, under: secret, at: now, random: &random, into: &actions)
        }
    }

    // MARK: - Action dispatch

    private mutating func announce(
        _ name: KademliaID, port: UInt16?, at now: Now, random: inout SeededGenerator,
        into actions: inout [DHTAction]
    ) {
        var results: [DHTAction] = []
        let operation = node.findPeers(
            of: name, announcing: port, at: now.boot, random: &random, into: &results)
        if let operation { announcements.insert(operation) }
        take(results, at: now, random: &random, into: &actions)
    }

    private mutating func take(
        _ results: [DHTAction], at now: Now, random: inout SeededGenerator,
        into actions: inout [DHTAction]
    ) {
        for result in results {
            switch result {
            case .lookupFinished(let operation, let lookupResult):
                if announcements.remove(operation) != nil {
                    let peers = lookupResult.peers.prefix(PeerAnnouncer.peerLimit)
                    if !peers.isEmpty { actions.append(.foundPeers(Array(peers))) }
                    continue
                }
                guard let slot = slots[operation] else {
                    actions.append(result)
                    continue
                }
                var wanted: [RendezvousAction] = []
                rendezvous[slot.secret]?.read(
                    slot.slot, item: lookupResult.item, storageNodes: lookupResult.storageNodes,
                    at: now,
                    random: &random,
                    into: &wanted)
                // The lookup's result is only needed for a write.
                if !wanted.contains(where: \.isWrite) { forget(operation) }
                perform(wanted, under: slot.secret, at: now, random: &random, into: &actions)
            case .stored(let operation, let storing):
                guard let slot = slots[operation] else {
                    actions.append(result)
                    continue
                }
                forget(operation)
                rendezvous[slot.secret]?.wrote(
                    slot.slot, stored: storing.stored, conflicts: storing.conflicts, at: now,
                    random: &random)
            case .earlyResult(let operation, let item):
                // Contact the members found so far instead of waiting for the slowest DHT node.
                guard let slot = slots[operation] else { continue }
                var wanted: [RendezvousAction] = []
                rendezvous[slot.secret]?.earlyResult(slot.slot, item: item, at: now, into: &wanted)
                perform(wanted, under: slot.secret, at: now, random: &random, into: &actions)
            case .met:
                for secret in Secret.allCases where node.nodeCount == 1 {
                    rendezvous[secret]?.schedule.dhtIsReady(at: now.boot)
                    announcers[secret]?.schedule.dhtIsReady(at: now.boot)
                }
                actions.append(result)
            case .send, .observed, .found, .foundPeers, .dropped:
                actions.append(result)
            }
        }
    }

    private mutating func forget(_ operation: DHTOperation) {
        guard let slot = slots.removeValue(forKey: operation) else { return }
        if latestLookups[slot] == operation { latestLookups[slot] = nil }
    }

    private mutating func perform(
        _ wanted: [RendezvousAction], under secret: Secret, at now: Now,
        random: inout SeededGenerator,
        into actions: inout [DHTAction]
    ) {
        for action in wanted {
            switch action {
            case .lookUp(let target, let key, let salt):
                let slot = Slot(secret: secret, slot: target)
                if let former = latestLookups[slot] { forget(former) }
                var results: [DHTAction] = []
                let operation = node.get(
                    key, salt: salt, at: now.boot, random: &random, into: &results)
                if let operation {
                    slots[operation] = slot
                    latestLookups[slot] = operation
                }
                take(results, at: now, random: &random, into: &actions)
            case .write(let slot, let item):
                var results: [DHTAction] = []
                let isBegun =
                    latestLookups[Slot(secret: secret, slot: slot)].map {
                        node.put(
                            .mutable(item), after: $0, at: now.boot, random: &random,
                            into: &results)
                    } ?? false
                if isBegun {
                    take(results, at: now, random: &random, into: &actions)
                } else {
                    rendezvous[secret]?.wrote(
                        slot, stored: 0, conflicts: 0, at: now, random: &random)
                }
            case .found(let records):
                actions.append(.found(records))
            case .dropped:
                actions.append(.dropped(.foreignSlot))
            }
        }
    }
}

extension RendezvousAction {
    fileprivate var isWrite: Bool {
        if case .write = self { true } else { false }
    }
}
