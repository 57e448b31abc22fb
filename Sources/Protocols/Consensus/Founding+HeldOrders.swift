import MeshBase

/// What a node observes of its own cluster while it holds an order.
package enum ClusterActivity: String, Hashable, Sendable {
    /// This machine is a server, and its datastore has been running with a quorum.
    case running
    /// Another server is ready, and will either object or follow the order.
    case runningElsewhere
    /// A server may be about to object.
    case uncertain
    case stopped
}

/// An authentic reset or founder appointment that this node has not followed yet.
struct HeldOrder: Hashable, Sendable {
    enum Content: Hashable, Sendable {
        case reset(FoundingReset)
        case appointment(Appointment)
    }

    let content: Content
    let since: BootInstant

    var id: BootstrapID {
        switch content {
        case .reset(let reset): BootstrapID(generation: reset.generation, founder: nil)
        case .appointment(let order): BootstrapID(generation: order.generation, founder: order.node)
        }
    }
}

/// Keeps an order from replacing a running cluster that its signer did not know of.
///
/// 1. A node holds each order for a later generation, and requests the ``ClusterActivity``.
/// 2. It follows the order if a ``Supersession`` lists its cluster, or if that cluster has stopped.
/// 3. Otherwise a running server publishes an ``Objection``, which outlasts a restart.
/// 4. While an objection applies, no node follows that order, and both sides raise the alarm.
extension Founding {
    /// More unresolved orders than an operator would leave behind. The lowest is dropped.
    static let heldOrderLimit: Int = 8
    private static let reviewInterval: Duration = .seconds(1)
    /// An order reaches a running server, and its objection returns, within this time.
    private static let objectionTimeout: Duration = .seconds(10)
    /// An order can overtake its supersession, which then ends the objection.
    private static let alarmDelay: Duration = .seconds(5)

    static let contestText: String =
        "split brain: a cluster was still running when the owner key began another"

    /// This node's cluster, or the bootstrap that it follows.
    package var bootstrapID: BootstrapID {
        BootstrapID(
            generation: record.generation,
            founder: record.reset == nil ? record.appointment?.node ?? owner : nil)
    }

    /// Whether the owner key began this generation, which voids all earlier decisions.
    package var beganByOrder: Bool { record.beganByOrder }

    /// The orders that this node has not followed: those that it holds, and second orders for its
    /// own generation.
    package var unfollowedOrders: [BootstrapID] { heldOrders.map(\.id) + rivalOrders }

    /// Whether the caller must pass in ``FoundingInput/activity(_:)``.
    package var needsActivity: Bool { reviewDue.map { $0 <= latest } ?? false }

    /// Handles an authentic order that begins this generation or a later one.
    mutating func receive(_ order: HeldOrder, into actions: inout [FoundingAction]) {
        let (id, now) = (order.id, order.since)
        guard supersession?.discards(id) != true, !heldOrders.contains(where: { $0.id == id })
        else { return actions.append(.dropped(.stale)) }
        if id.generation == record.generation {
            guard record.awaitsSuccessor else { return noteRival(id, into: &actions) }
            guard supersession?.successor ?? id == id else { return }
            return follow(order, at: now, into: &actions)
        }
        guard configuration.holdsOrders else { return follow(order, at: now, into: &actions) }
        heldOrders.append(order)
        heldOrders.sort { $0.id.generation > $1.id.generation }
        heldOrders = Array(heldOrders.prefix(Self.heldOrderLimit))
        scheduleReview(at: now)
    }

    /// The owner can sign two orders for one generation, in two parts of the mesh.
    private mutating func noteRival(_ id: BootstrapID, into actions: inout [FoundingAction]) {
        if !rivalOrders.contains(id), rivalOrders.count < Self.heldOrderLimit {
            rivalOrders.append(id)
        }
        noteContradiction("two orders begin generation \(id.generation)", into: &actions)
    }

    /// - Parameter objection: `nil` if the server has none.
    mutating func receive(_ objection: Objection?, from server: NodeID, at now: BootInstant) {
        objections[server] = objection
        scheduleReview(at: now)
    }

    mutating func scheduleReview(at now: BootInstant) { reviewDue = heldOrders.isEmpty ? nil : now }

    /// Follows the highest order that nothing opposes, and objects to the others if necessary.
    mutating func reviewOrders(
        _ activity: ClusterActivity, at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        reviewDue = nil
        for order in heldOrders {
            if supersession?.allows(order.id, toReplace: bootstrapID) == true {
                return follow(order, at: now, into: &actions)
            }
            if activity == .running { object(to: order.id, into: &actions) }
            guard objectors(to: order.id).isEmpty else { continue }
            let isOverdue = now - order.since >= Self.objectionTimeout
            if activity == .stopped || activity == .uncertain && isOverdue {
                return follow(order, at: now, into: &actions)
            }
            reviewDue = now + Self.reviewInterval
        }
    }

    private mutating func object(to order: BootstrapID, into actions: inout [FoundingAction]) {
        let earlier = objections[node].flatMap { $0.cluster == bootstrapID ? $0.orders : nil } ?? []
        guard !earlier.contains(order) else { return }
        objections[node] = Objection(cluster: bootstrapID, orders: earlier + [order])
        actions.append(.objection(objections[node]))
    }

    private mutating func follow(
        _ order: HeldOrder, at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        let awaitsSuccessor = record.awaitsSuccessor && order.id.generation == record.generation
        begin(order.id.generation, at: now, into: &actions) { record in
            record.awaitsSuccessor = awaitsSuccessor
            switch order.content {
            case .reset(let reset): record.reset = reset
            case .appointment(let appointment): record.appointment = appointment
            }
        }
        switch order.content {
        case .reset(let reset): actions.append(.reset(reset))
        case .appointment(let appointment): actions.append(.appointed(appointment))
        }
        fenceIfDue(at: now, into: &actions)
    }

    /// Voids every earlier decision.
    ///
    /// - Parameter store: adds the reason to the record.
    mutating func begin(
        _ generation: UInt32, at now: BootInstant, into actions: inout [FoundingAction],
        store: (inout FoundingRecord) -> Void
    ) {
        if start != nil { stopDatastore(reason: "the bootstrap was reset", into: &actions) }
        enter(generation: generation, proof: nil, at: now)
        store(&record)
        // An order is the operator intervention that a contradiction requires.
        record.hasContradiction = false
        rivalOrders = []
        scheduleReview(at: now)
        tally.removeAll(before: record.generation)
        save(into: &actions)
        if objections.removeValue(forKey: node) != nil { actions.append(.objection(nil)) }
    }

    // MARK: - The alarm

    /// The servers whose objection to `order` the owner has not resolved, with their clusters.
    private func objectors(to order: BootstrapID) -> [NodeID: BootstrapID] {
        objections.compactMapValues { objection in
            let cluster = objection.cluster
            guard objection.orders.contains(order), cluster.generation < order.generation,
                supersession?.discards(cluster) != true,
                supersession?.allows(order, toReplace: cluster) != true
            else { return nil }
            return cluster
        }
    }

    /// The servers that object to the order that this node follows, or to one that it holds.
    package var objectingServers: [NodeID: BootstrapID] {
        guard !objections.isEmpty else { return [:] }
        return ([bootstrapID] + heldOrders.map(\.id)).reduce(into: [:]) { servers, order in
            servers.merge(objectors(to: order)) { first, _ in first }
        }
    }

    /// Whether an objection has applied for long enough to need an operator.
    var isContested: Bool { contest?.isAlarmRaised == true }

    mutating func updateContest(at now: BootInstant, into actions: inout [FoundingAction]) {
        guard !objectingServers.isEmpty else { return contest = nil }
        let alarmAt = contest?.alarmAt ?? now + Self.alarmDelay
        if now >= alarmAt, !isContested {
            actions.append(.alarm(.conflictingCertificates, Self.contestText))
        }
        contest = (alarmAt, now >= alarmAt)
    }

    var reviewDeadline: BootInstant? { earlier(ahead(reviewDue), ahead(contest?.alarmAt)) }
}
