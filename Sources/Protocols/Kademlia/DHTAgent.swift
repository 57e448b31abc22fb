import Cryptography
import MeshBase
import NetAddress

/// Connects a DHT node to the rendezvous and the signals of one mesh: the actions of each are the
/// inputs of the other.
package struct DHTAgent: Sendable {
    package private(set) var node: DHTNode
    private var rendezvous: [Secret: Rendezvous] = [:]
    private var announcers: [Secret: PeerAnnouncer] = [:]
    private var exchanges: [Secret: SignalExchange] = [:]
    private var beacon: Beacon?
    private var effort: DHTEffort = DHTEffort()
    /// The time of the last timeout, to notice a step of the wall clock.
    private var lastTimeout: Now?
    /// Lookups started for the announcer.
    private var announcements: Set<DHTOperation> = []
    /// Lookups and writes started for the rendezvous.
    private var slots: [DHTOperation: Slot] = [:]
    /// The latest lookup of each slot, whose write tokens a write to that slot uses.
    private var latestLookups: [Slot: DHTOperation] = [:]

    /// Less than this leaves the slots in use, or is covered by their overlap.
    private static let clockStep: Int64 = 120

    /// The discovery secrets. Each has its own rendezvous, announcer and signals.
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
        exchanges[.token] = rendezvous?.signalExchange
        beacon = rendezvous?.beacon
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
        exchanges[.rotated] = rendezvous[.rotated]?.signalExchange
        node.secretCount = secret == nil ? 1 : 2
        applyEffort(at: now)
    }

    /// Sets whether this node publishes under the token's secret. It always searches under it.
    package mutating func setPublishesUnderToken(_ publishes: Bool, at now: BootInstant) {
        rendezvous[.token]?.schedule.setPublishes(publishes, at: now)
        announcers[.token]?.schedule.setPublishes(publishes, at: now)
        if !publishes { exchanges[.token]?.stop() }
        applyEffort(at: now)
    }

    package mutating func setEffort(_ effort: DHTEffort, at now: BootInstant) {
        guard effort != self.effort else { return }
        self.effort = effort
        node.budget.limit = effort.hostLimit
        beacon?.setEffort(effort)
        applyEffort(at: now)
    }

    /// The beacon is always under the token's secret.
    package mutating func setBeaconRole(_ role: Beacon.Role?, at now: BootInstant) {
        beacon?.setRole(role, at: now)
    }

    package var hasFoundBeacon: Bool { beacon?.isFound == true }

    private mutating func applyEffort(at now: BootInstant) {
        for secret in Secret.allCases {
            // Every member that this node can miss publishes under the first secret in use.
            let isFirst = secret == publishedSecrets.first
            rendezvous[secret]?.schedule.scanPeriod = effort.scanPeriod.map {
                isFirst ? $0 : 2 * $0
            }
        }
        for secret in publishedSecrets {
            exchanges[secret]?.listen(every: effort.pollInterval, at: now)
        }
    }

    /// A signal reveals this node's addresses as a record does, so it uses the same secrets.
    private var publishedSecrets: [Secret] {
        Secret.allCases.filter { rendezvous[$0]?.schedule.publishes == true }
    }

    /// See ``SignalExchange/send(_:coversAdjacentHours:at:)``.
    package mutating func sendSignal(
        _ payload: [UInt8], coversAdjacentHours: Bool, at now: BootInstant
    ) {
        for secret in publishedSecrets {
            exchanges[secret]?.send(payload, coversAdjacentHours: coversAdjacentHours, at: now)
        }
    }

    /// See ``DHTNode/refreshExternalAddress(at:)``.
    package mutating func refreshExternalAddress(at now: BootInstant) {
        node.refreshExternalAddress(at: now)
    }

    /// Runs `body` on the node and passes the resulting actions to the rendezvous.
    @discardableResult
    package mutating func with<Result>(
        _ context: inout DHTContext, _ body: (inout DHTNode, inout DHTContext) -> Result
    ) -> Result {
        var results: [DHTAction] = []
        let result = context.run(into: &results) { body(&node, &$0) }
        take(results, &context)
        return result
    }

    // MARK: - Packets and timers

    /// See ``DHTNode/receive(_:from:room:_:)``.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, room: Int? = nil,
        _ context: inout DHTContext
    ) {
        with(&context) { node, context in
            node.receive(datagram, from: source, room: room, &context)
        }
    }

    package var deadline: BootInstant? {
        var next = earlier(node.deadline, beacon?.deadline(on: node))
        for each in rendezvous.values { next = earlier(next, each.deadline) }
        for each in announcers.values { next = earlier(next, each.schedule.nextRound) }
        for each in exchanges.values { next = earlier(next, each.deadline) }
        return next
    }

    package mutating func timeout(_ context: inout DHTContext) {
        let now = context.now
        if let last = lastTimeout,
            abs(now.wall.seconds - last.wall.seconds - (now.boot - last.boot).components.seconds)
                > Self.clockStep
        {
            restartSearches(at: now.boot)
            context.act(.clockStepped)
        }
        lastTimeout = now
        if let due = node.deadline, due <= now.boot {
            with(&context) { node, context in
                node.timeout(&context)
            }
        }
        let lookup = context.run { beacon?.timeout(on: &node, &$0) }
        take(lookup, &context)
        for secret in Secret.allCases {
            let results = context.run { exchanges[secret]?.timeout(on: &node, &$0) }
            take(results, &context)
            for name in announcers[secret]?.timeout(at: now, random: &context.random) ?? [] {
                let port = announcers[secret]?.announcedPort
                announce(name, port: port, &context)
            }
            guard let due = rendezvous[secret]?.deadline, due <= now.boot else { continue }
            let wanted = context.run { rendezvous[secret]?.timeout(&$0) }
            perform(wanted, under: secret, &context)
        }
    }

    // MARK: - Action dispatch

    private mutating func announce(_ name: KademliaID, port: UInt16?, _ context: inout DHTContext) {
        var results: [DHTAction] = []
        let operation = context.run(into: &results) {
            node.findPeers(of: name, announcing: port, &$0)
        }
        if let operation { announcements.insert(operation) }
        take(results, &context)
    }

    private mutating func take(_ results: [DHTAction], _ context: inout DHTContext) {
        for result in results {
            if takeBeacon(result, &context) { continue }
            if takeSignals(result, &context) { continue }
            switch result {
            case .lookupFinished(let operation, let lookupResult):
                if announcements.remove(operation) != nil {
                    let peers = lookupResult.peers.prefix(PeerAnnouncer.peerLimit)
                    if !peers.isEmpty { context.act(.foundPeers(Array(peers))) }
                    continue
                }
                guard let slot = slots[operation] else {
                    context.act(result)
                    continue
                }
                var wanted: [RendezvousAction] = []
                context.run(into: &wanted) {
                    rendezvous[slot.secret]?.read(
                        slot.slot, item: lookupResult.item, storageNodes: lookupResult.storageNodes,
                        &$0)
                }
                // The lookup's result is only needed for a write.
                if !wanted.contains(where: \.isWrite) { forget(operation) }
                perform(wanted, under: slot.secret, &context)
            case .stored(let operation, let storing):
                guard let slot = slots[operation] else {
                    context.act(result)
                    continue
                }
                forget(operation)
                rendezvous[slot.secret]?.wrote(
                    slot.slot, stored: storing.stored, conflicts: storing.conflicts,
                    at: context.now,
                    random: &context.random)
            case .earlyResult(let operation, let item):
                // Contact the members found so far instead of waiting for the slowest DHT node.
                guard let slot = slots[operation] else { continue }
                let wanted = context.run {
                    rendezvous[slot.secret]?.earlyResult(slot.slot, item: item, &$0)
                }
                perform(wanted, under: slot.secret, &context)
            case .met:
                if node.nodeCount == 1 { restartSearches(at: context.now.boot) }
                context.act(result)
            case .online:
                restartSearches(at: context.now.boot)
                context.act(result)
            case .send, .observed, .queried, .signal, .clockStepped, .found, .foundPeers, .dropped:
                context.act(result)
            }
        }
    }

    /// Returns whether `result` belongs to the beacon.
    private mutating func takeBeacon(_ result: DHTAction, _ context: inout DHTContext) -> Bool {
        var write: [DHTAction] = []
        let isHandled = context.run(into: &write) { beacon?.handle(result, on: &node, &$0) }
        guard isHandled == true else { return false }
        take(write, &context)
        return true
    }

    /// Returns whether `result` belongs to an exchange of signals.
    private mutating func takeSignals(_ result: DHTAction, _ context: inout DHTContext) -> Bool {
        for secret in Secret.allCases {
            guard
                let payloads = exchanges[secret]?.handle(
                    result, at: context.now, random: &context.random)
            else {
                continue
            }
            context.actions += payloads.map {
                .signal($0, isUnderRotatedSecret: secret == .rotated)
            }
            return true
        }
        return false
    }

    private mutating func restartSearches(at now: BootInstant) {
        beacon?.restart(at: now)
        for secret in Secret.allCases {
            rendezvous[secret]?.schedule.restart(at: now)
            announcers[secret]?.schedule.restart(at: now)
            exchanges[secret]?.dhtIsReady(at: now)
        }
    }

    private mutating func forget(_ operation: DHTOperation) {
        guard let slot = slots.removeValue(forKey: operation) else { return }
        if latestLookups[slot] == operation { latestLookups[slot] = nil }
    }

    private mutating func perform(
        _ wanted: [RendezvousAction], under secret: Secret, _ context: inout DHTContext
    ) {
        for action in wanted {
            switch action {
            case .lookUp(let target, let key, let salt):
                let slot = Slot(secret: secret, slot: target)
                if let former = latestLookups[slot] {
                    guard !node.isRunning(former) else { continue }
                    forget(former)
                }
                var results: [DHTAction] = []
                let operation = context.run(into: &results) {
                    node.get(
                        key, salt: salt, isScan: rendezvous[secret]?.publishes(in: target) == false,
                        &$0)
                }
                if let operation {
                    slots[operation] = slot
                    latestLookups[slot] = operation
                }
                take(results, &context)
            case .write(let slot, let item):
                var results: [DHTAction] = []
                let isBegun =
                    latestLookups[Slot(secret: secret, slot: slot)].map { lookup in
                        context.run(into: &results) { node.put(.mutable(item), after: lookup, &$0) }
                    } ?? false
                if isBegun {
                    take(results, &context)
                } else {
                    rendezvous[secret]?.wrote(
                        slot, stored: 0, conflicts: 0, at: context.now, random: &context.random)
                }
            case .found(let records):
                context.act(.found(records))
            case .dropped:
                context.act(.dropped(.foreignSlot))
            }
        }
    }
}

/// How much a connected node reads the DHT.
package struct DHTEffort: Hashable, Sendable {
    /// See ``SearchSchedule/scanPeriod``.
    package var scanPeriod: Int?
    /// The time between polls for signals; `nil` if the node does not listen.
    package var pollInterval: Duration?
    /// This node's share of the ``HostBudget``.
    package var hostLimit: Int = HostBudget.siteLimit

    /// Every 90 minutes. In a large DHT, a scan costs about 400 kB.
    package static let usualScanPeriod: Int = 6

    package init(scanPeriod: Int? = 1, pollInterval: Duration? = nil) {
        self.scanPeriod = scanPeriod
        self.pollInterval = pollInterval
    }
}

extension RendezvousAction {
    fileprivate var isWrite: Bool {
        if case .write = self { true } else { false }
    }
}
