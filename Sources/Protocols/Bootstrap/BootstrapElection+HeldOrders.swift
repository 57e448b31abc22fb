import MeshBase

/// What a node would lose by following an order.
package enum ClusterStake: Hashable, Sendable {
    /// This machine is a server with the data of a certified cluster.
    ///
    /// - Parameter names: the IDs besides the bootstrap's by which the owner can list that data.
    case data(generation: UInt32, names: [BootstrapID], hasQuorum: Bool)
    /// An online server of this node's cluster has yet to follow an order or to object.
    case awaitingServers
    /// This machine is an agent, which stays with any of its servers that objects.
    case agent
    case none
}

/// An authentic reset or founder appointment that this node has not followed yet.
struct HeldOrder: Hashable, Sendable {
    enum Content: Hashable, Sendable {
        case reset(BootstrapReset)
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

/// Keeps an order from replacing data that its signer did not list.
///
/// 1. A node holds each order for a later generation, and requests its ``ClusterStake``.
/// 2. A server follows the order only if a ``Supersession`` lists its data, or if an operator gives
///    the order on that server. Otherwise it publishes an ``Objection``.
/// 3. Any other node follows its servers, or the order if they are all offline.
extension BootstrapElection {
    /// More unresolved orders than an operator would leave behind. The lowest is dropped.
    static let heldOrderLimit: Int = 8
    /// An order can overtake its supersession, which then ends the objection.
    private static let alarmDelay: Duration = .seconds(5)

    static let contestText: String =
        "split brain: the cluster has two histories, and no command has chosen one"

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

    /// Whether the caller must pass in every change of ``stake``.
    package var hasHeldOrders: Bool { !heldOrders.isEmpty }

    /// Whether two certificates or two orders for one generation conflict.
    package var hasContradiction: Bool { record.hasContradiction }

    /// Handles an authentic order that begins this generation or a later one.
    mutating func receive(_ order: HeldOrder, _ context: inout BootstrapContext) {
        let id = order.id
        guard supersession?.discards(id) != true, !heldOrders.contains(where: { $0.id == id })
        else { return context.act(.dropped(.stale)) }
        if id.generation == record.generation {
            guard record.awaitsSuccessor else { return noteRival(id, &context) }
            guard supersession?.successor ?? id == id else { return }
            return follow(order, &context)
        }
        guard configuration.holdsOrders else { return follow(order, &context) }
        heldOrders.append(order)
        heldOrders.sort { $0.id.generation > $1.id.generation }
        heldOrders = Array(heldOrders.prefix(Self.heldOrderLimit))
        stake = nil
    }

    /// The owner can sign two orders for one generation, in two parts of the mesh.
    private mutating func noteRival(_ id: BootstrapID, _ context: inout BootstrapContext) {
        if !rivalOrders.contains(id), rivalOrders.count < Self.heldOrderLimit {
            rivalOrders.append(id)
        }
        noteContradiction("two orders begin generation \(id.generation)", &context)
    }

    /// Follows the highest order that nothing opposes, and objects to the others if necessary.
    mutating func reviewOrders(_ context: inout BootstrapContext) {
        guard let stake, !heldOrders.isEmpty else { return }
        if let order = heldOrders.first(where: { mayFollow($0.id, stake) }) {
            return follow(order, &context)
        }
        guard case .data(_, _, let hasQuorum) = stake else { return publish(nil, &context) }
        // The ledger returns the orders one by one after a restart.
        let earlier = objections[node].flatMap { $0.cluster == bootstrapID ? $0 : nil }
        let known = earlier?.orders ?? []
        let orders = known + heldOrders.map(\.id).filter { !known.contains($0) }
        publish(
            Objection(
                cluster: bootstrapID, orders: orders,
                hadQuorum: hasQuorum || earlier?.hadQuorum == true), &context)
    }

    private func mayFollow(_ order: BootstrapID, _ stake: ClusterStake) -> Bool {
        func isListed(_ id: BootstrapID) -> Bool {
            supersession?.allows(order, toReplace: id) == true
        }
        if isListed(bootstrapID) { return true }
        let opposing = objectors(to: order).filter { $0.key != node }.values
        return switch stake {
        // A node that has lost its record returns to the generation of its data.
        case .data(let generation, let names, _):
            order.generation <= generation || names.contains(where: isListed)
        case .awaitingServers: false
        case .agent: opposing.isEmpty
        case .none: !opposing.contains(where: \.hadQuorum)
        }
    }

    /// Follows the highest held order, at the request of an operator on this machine.
    mutating func followHeldOrder(_ context: inout BootstrapContext) {
        if let order = heldOrders.first { follow(order, &context) }
    }

    /// Removes the orders that the owner has voided, also from this server's objection.
    mutating func dropVoidOrders(of statement: Supersession, _ context: inout BootstrapContext) {
        heldOrders.removeAll { statement.discards($0.id) }
        rivalOrders.removeAll(where: statement.discards)
        guard let own = objections[node] else { return }
        let orders = own.orders.filter { !statement.discards($0) }
        let rest = Objection(cluster: own.cluster, orders: orders, hadQuorum: own.hadQuorum)
        publish(orders.isEmpty ? nil : rest, &context)
    }

    private mutating func publish(_ objection: Objection?, _ context: inout BootstrapContext) {
        guard objections[node] != objection else { return }
        objections[node] = objection
        context.act(.objection(objection))
    }

    mutating func follow(_ order: HeldOrder, _ context: inout BootstrapContext) {
        let awaitsSuccessor = record.awaitsSuccessor && order.id.generation == record.generation
        begin(order.id.generation, &context) { record in
            record.awaitsSuccessor = awaitsSuccessor
            switch order.content {
            case .reset(let reset): record.reset = reset
            case .appointment(let appointment): record.appointment = appointment
            }
        }
        switch order.content {
        case .reset(let reset): context.act(.reset(reset))
        case .appointment(let appointment): context.act(.appointed(appointment))
        }
        fenceIfDue(&context)
    }

    /// Voids every earlier decision.
    ///
    /// - Parameter store: adds the reason to the record.
    mutating func begin(
        _ generation: UInt32, _ context: inout BootstrapContext,
        store: (inout BootstrapRecord) -> Void
    ) {
        if start != nil { stopDatastore(reason: "the bootstrap was reset", &context) }
        enter(generation: generation, proof: nil, at: context.now)
        store(&record)
        // An order is the operator intervention that a contradiction requires.
        record.hasContradiction = false
        rivalOrders = []
        stake = nil
        tally.removeAll(before: record.generation)
        save(&context)
        publish(nil, &context)
    }

    // MARK: - The alarm

    /// The objections to `order` that the owner has not resolved.
    private func objectors(to order: BootstrapID) -> [NodeID: Objection] {
        objections.filter { _, objection in
            let cluster = objection.cluster
            return objection.orders.contains(order) && cluster.generation < order.generation
                && supersession?.discards(cluster) != true
                && supersession?.allows(order, toReplace: cluster) != true
        }
    }

    /// The servers that object to the order that this node follows or to one that it holds, with
    /// their clusters.
    package var objectingServers: [NodeID: BootstrapID] {
        guard !objections.isEmpty else { return [:] }
        return ([bootstrapID] + heldOrders.map(\.id)).reduce(into: [:]) { servers, order in
            servers.merge(objectors(to: order).mapValues(\.cluster)) { first, _ in first }
        }
    }

    /// Whether ``isSplit`` has applied for long enough to need an operator.
    var isContested: Bool { contest?.isAlarmRaised == true }

    mutating func updateContest(_ context: inout BootstrapContext) {
        guard isSplit else { return contest = nil }
        let alarmAt = contest?.alarmAt ?? context.now + Self.alarmDelay
        if context.now >= alarmAt, !isContested {
            context.act(.alarm(.conflictingCertificates, Self.contestText))
        }
        contest = (alarmAt, context.now >= alarmAt)
    }

    var reviewDeadline: BootInstant? { ahead(contest?.alarmAt) }
}
