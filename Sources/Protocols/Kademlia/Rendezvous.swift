import Cryptography
import MeshBase
import NetAddress

/// Lets members that share only the token find each other on a DHT.
///
/// 1. Each hour has eight slots whose targets only token holders can compute. A member writes its
///    record to one slot and reads all of them.
/// 2. A read is a lookup of the slot (``RendezvousAction/lookUp``), whose result goes to
///    ``read(_:...)``. The records of other members provide addresses to send hellos to.
/// 3. A write merges the records that were read with this node's record, using compare-and-swap
///    (`cas`). The first writer wins and the other reads again. A later read verifies the write.
/// 4. An isolated node reads often, with backoff. A connected node reads at most every 15 minutes,
///    which heals a partitioned mesh if its signals do not; see ``SignalExchange``.
package struct Rendezvous: Sendable {
    private let node: NodeID
    private let secret: SecretBytes
    private var slots: [RendezvousSlot: SlotState] = [:]
    private var endpoints: [SocketAddress] = []
    private var endpointChanges: RateLimit = RateLimit()
    package var schedule: SearchSchedule

    private struct SlotState: Sendable {
        var keys: RendezvousKeys
        var readAt: BootInstant
        /// Set while a lookup or write is running. After this time it counts as lost.
        var busyUntil: BootInstant?
        /// Consecutive write conflicts.
        var conflicts = 0
        var publishedAt: BootInstant?
        var lastSequence: Int64 = 0
    }

    /// The age in seconds at which a record is republished.
    static let renewal: UInt32 = 20 * 60
    /// The maximum age of a record in seconds: the lifetime of a slot plus a margin for clock skew.
    static let lifetime: Int64 = 2 * 3_600
    static let conflictLimit = 3
    private static let changeInterval: Duration = .seconds(600)
    private static let writeTimeout = Duration.seconds(60)

    /// - Parameter secret: a discovery secret.
    package init(node: NodeID, secret: SecretBytes, at now: BootInstant) {
        self.node = node
        self.secret = secret
        schedule = SearchSchedule(at: now)
    }

    /// Returns a rendezvous under another secret, with the same endpoints. It starts at once.
    func copy(under secret: SecretBytes, at now: BootInstant) -> Rendezvous {
        var copy = Rendezvous(node: node, secret: secret, at: now)
        copy.endpoints = endpoints
        copy.schedule = SearchSchedule(at: now, isIsolated: schedule.isIsolated)
        return copy
    }

    /// A new exchange of signals for the same node and secret.
    var signalExchange: SignalExchange { SignalExchange(node: node, secret: secret) }

    /// A new beacon under the same secret.
    var beacon: Beacon { Beacon(secret: secret) }

    /// Whether this node writes its record to `slot`.
    func publishes(in slot: RendezvousSlot) -> Bool {
        schedule.publishes && slot == RendezvousSlot(of: node, epoch: slot.epoch)
    }

    private var ownTag: UInt64 { node.bytes.prefix64 }

    // MARK: - Inputs

    /// Sets this node's endpoints, best first. A change is published shortly.
    package mutating func setEndpoints(_ addresses: [SocketAddress], at now: BootInstant) {
        let fitting = RendezvousRecord.fitting(addresses)
        guard fitting != endpoints else { return }
        endpoints = fitting
        // Several addresses may change at once. Behind a pool of addresses, each lookup changes them.
        let due = max(
            now + .seconds(2), endpointChanges.allowedFrom(interval: Self.changeInterval, burst: 8))
        let outdated = slots.keys.filter {
            $0 == RendezvousSlot(of: node, epoch: $0.epoch) && slots[$0]?.readAt ?? now > due
        }
        for slot in outdated { slots[slot]?.readAt = due }
        if !outdated.isEmpty { endpointChanges.charge(at: now, interval: Self.changeInterval) }
    }

    package var deadline: BootInstant? {
        var result = schedule.nextRound
        for slotState in slots.values {
            result = min(result, slotState.busyUntil ?? slotState.readAt)
        }
        return result
    }

    // MARK: - Timers

    package mutating func timeout(_ context: inout RendezvousContext) {
        let now = context.now
        if schedule.beginRoundIfDue(at: now.boot, random: &context.random) { beginRound(at: now) }
        // Lookups get the budget in this order, and the current hour has the most records.
        let current = RendezvousSlot.epochs(at: now.wall).first
        let sorted = slots.keys.sorted()
        for slot in sorted.filter({ $0.epoch == current }) + sorted.filter({ $0.epoch != current })
        {
            guard var slotState = slots[slot] else { continue }
            if let busy = slotState.busyUntil {
                guard busy <= now.boot else { continue }
                slotState.busyUntil = nil
            }
            if slotState.readAt <= now.boot {
                slotState.busyUntil = now.boot + Self.writeTimeout
                slotState.readAt = .distantFuture
                context.act(
                    .lookUp(slot, key: slotState.keys.signer.publicKey, salt: slotState.keys.salt))
            }
            slots[slot] = slotState
        }
    }

    private mutating func beginRound(at now: Now) {
        let active = RendezvousSlot.epochs(at: now.wall)
        var epochs = active
        // Also read the adjacent epochs, in case a clock is off by an hour.
        if schedule.isIsolated, schedule.rounds.isMultiple(of: 4), let current = active.first {
            epochs = [current - 1, current, current + 1]
        }
        slots = slots.filter { epochs.contains($0.key.epoch) || $0.value.busyUntil != nil }
        for epoch in epochs {
            for index in 0..<RendezvousSlot.count {
                let slot = RendezvousSlot(epoch: epoch, index: index)
                let isRead = schedule.scans && (schedule.isIsolated || epoch == active.first)
                let isUnpublished = publishes(in: slot) && slots[slot]?.publishedAt == nil
                guard isRead || isUnpublished else { continue }
                if slots[slot] == nil {
                    slots[slot] = SlotState(
                        keys: RendezvousKeys(slot, secret: secret), readAt: .distantFuture)
                }
                if slots[slot]?.busyUntil == nil { slots[slot]?.readAt = now.boot }
            }
        }
    }

    // MARK: - Results

    /// Handles a finished lookup of a slot.
    ///
    /// - Parameters:
    ///   - item: the value found, verified with the slot's key.
    ///   - storers: the number of nodes that would accept a write.
    package mutating func read(
        _ slot: RendezvousSlot, item: MutableItem?, storageNodes: Int,
        _ context: inout RendezvousContext
    ) {
        // A lookup that has waited for the budget can finish after it counts as lost.
        guard var slotState = slots[slot] else { return }
        slotState.busyUntil = nil
        var records: [RendezvousRecord] = []
        if let item {
            slotState.lastSequence = max(slotState.lastSequence, item.sequence)
            if let read = freshRecords(item, slot, slotState, at: context.now) {
                records = read
            } else {
                context.act(.dropped)
            }
        }
        slots[slot] = slotState
        let others = records.filter { $0.tag != ownTag }
        if !others.isEmpty { context.act(.found(others)) }
        guard publishes(in: slot),
            RendezvousSlot.epochs(at: context.now.wall).contains(slot.epoch), storageNodes > 0,
            !endpoints.isEmpty
        else { return }
        write(slot, own: records.first { $0.tag == ownTag }, others: others, &context)
    }

    /// Handles an early result of a running lookup. `item` is verified with the slot's key.
    package func earlyResult(
        _ slot: RendezvousSlot, item: MutableItem, _ context: inout RendezvousContext
    ) {
        guard let slotState = slots[slot] else { return }
        let others =
            freshRecords(item, slot, slotState, at: context.now)?.filter { $0.tag != ownTag } ?? []
        if !others.isEmpty { context.act(.found(others)) }
    }

    /// Returns the unexpired records, or `nil` if no member wrote the item.
    private func freshRecords(
        _ item: MutableItem, _ slot: RendezvousSlot, _ slotState: SlotState, at now: Now
    ) -> [RendezvousRecord]? {
        RendezvousContent.open(item.value, slot: slot, keys: slotState.keys)?.filter {
            abs(Int64($0.time) - now.wall.seconds) <= Self.lifetime
        }
    }

    private mutating func write(
        _ slot: RendezvousSlot, own: RendezvousRecord?, others: [RendezvousRecord],
        _ context: inout RendezvousContext
    ) {
        let now = context.now
        guard var slotState = slots[slot] else { return }
        let time = UInt32(clamping: now.wall.seconds)
        if let own, own.endpoints == endpoints, own.time <= time, time - own.time < Self.renewal {
            slotState.conflicts = 0
            slotState.publishedAt = slotState.publishedAt ?? now.boot
            slots[slot] = slotState
            return
        }
        // A busy slot works without this node's record, so skip half of the writes.
        let writers = others.count { $0.time <= time && time - $0.time < Self.renewal }
        if own == nil, writers >= 4, context.random.next(upperBound: UInt64(2)) == 0 { return }
        let newest = others.sorted { ($0.time, $0.tag) > ($1.time, $1.tag) }
        let record = RendezvousRecord(tag: ownTag, time: time, endpoints: endpoints)
        let milliseconds = now.wall.seconds * 1_000 + Int64(now.wall.nanoseconds / 1_000_000)
        let sequence = max(slotState.lastSequence &+ 1, milliseconds, 1)
        // The sequence number is exhausted.
        guard sequence > slotState.lastSequence else { return }
        slotState.busyUntil = now.boot + Self.writeTimeout
        slots[slot] = slotState
        let content = RendezvousContent.seal(
            [record] + newest, slot: slot, keys: slotState.keys, random: &context.random)
        context.act(
            .write(
                slot,
                MutableItem(
                    signing: content, with: slotState.keys.signer, salt: slotState.keys.salt,
                    sequence: sequence)))
    }

    /// Handles a write that finished or could not start.
    package mutating func wrote(
        _ slot: RendezvousSlot, stored: Int, conflicts: Int, at now: Now,
        random: inout SeededGenerator
    ) {
        guard var slotState = slots[slot], slotState.busyUntil != nil else { return }
        slotState.busyUntil = nil
        if conflicts > 0, slotState.conflicts < Self.conflictLimit {
            slotState.conflicts += 1
            slotState.readAt =
                now.boot + random.duration(in: .milliseconds(50)...(.milliseconds(500)))
        } else if stored > 0 {
            // Read back once, in case a concurrent write replaced this node's record.
            if slotState.publishedAt.map({ now.boot - $0 > .seconds(60) }) ?? true {
                slotState.readAt = now.boot + random.duration(in: .seconds(3)...(.seconds(6)))
            }
            slotState.publishedAt = now.boot
            slotState.conflicts = 0
        } else {
            slotState.conflicts = 0
            slotState.readAt = now.boot + random.duration(in: .seconds(10)...(.seconds(20)))
        }
        slots[slot] = slotState
    }
}

/// An action that the caller of a ``Rendezvous`` must perform, in order.
package enum RendezvousAction: Sendable {
    /// Look up the slot and report the result.
    case lookUp(RendezvousSlot, key: NodeID, salt: [UInt8])
    /// Store the value on the nodes of the slot's last lookup and report the result.
    case write(RendezvousSlot, MutableItem)
    /// The records of other members were found.
    case found([RendezvousRecord])
    /// A slot held a value that no member wrote.
    case dropped
}

package typealias RendezvousContext = CoreContext<Now, RendezvousAction>
