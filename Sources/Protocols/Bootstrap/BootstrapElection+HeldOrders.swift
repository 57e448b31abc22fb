import MeshBase

/// Keeps an order from replacing data that its signer did not list.
///
/// 1. A node holds each order for a later generation, and requests its ``ClusterStake``.
/// 2. A server follows the order only if a ``Supersession`` lists its data, or if an operator gives
///    the order on that server. Otherwise it publishes an ``Objection``.
/// 3. Any other node follows its servers, or the order if they are all offline.
extension BootstrapElection {
    /// An order can overtake its supersession, which then ends the objection.
    private static let alarmDelay: Duration = .seconds(5)

    static let contestText: String =
        "split brain: the cluster has two histories, and no command has chosen one"

    package var supersession: Supersession? { orders.supersession }
    package var stake: ClusterStake? { orders.stake }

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
    package var unfollowedOrders: [BootstrapID] { orders.held.map(\.id) + orders.rivals }

    /// Whether the caller must pass in every change of ``stake``.
    package var hasHeldOrders: Bool { !orders.held.isEmpty }

    /// Whether two certificates or two orders for one generation conflict.
    package var hasContradiction: Bool { record.hasContradiction }

    /// Handles an authentic order that begins this generation or a later one.
    mutating func receive(_ order: HeldOrder, _ context: inout BootstrapContext) {
        let id = order.id
        guard orders.isNew(id)
        else { return context.act(.dropped(.stale)) }
        if id.generation == record.generation {
            guard record.awaitsSuccessor else { return noteRival(id, &context) }
            guard supersession?.successor ?? id == id else { return }
            return follow(order, &context)
        }
        guard configuration.holdsOrders else { return follow(order, &context) }
        orders.hold(order)
    }

    /// The owner can sign two orders for one generation, in two parts of the mesh.
    private mutating func noteRival(_ id: BootstrapID, _ context: inout BootstrapContext) {
        orders.noteRival(id)
        noteContradiction("two orders begin generation \(id.generation)", &context)
    }

    /// Follows the highest order that nothing opposes, and objects to the others if necessary.
    mutating func reviewOrders(_ context: inout BootstrapContext) {
        guard stake != nil, hasHeldOrders else { return }
        if let order = orders.unopposed(on: node, of: bootstrapID) {
            return follow(order, &context)
        }
        publish(orders.objection(of: node, in: bootstrapID), &context)
    }

    /// Follows the highest held order, at the request of an operator on this machine.
    mutating func followHeldOrder(_ context: inout BootstrapContext) {
        if let order = orders.held.first { follow(order, &context) }
    }

    /// Removes the orders that the owner has voided, also from this server's objection.
    mutating func dropVoidOrders(of statement: Supersession, _ context: inout BootstrapContext) {
        publish(orders.dropVoidOrders(of: statement, on: node), &context)
    }

    private mutating func publish(_ objection: Objection?, _ context: inout BootstrapContext) {
        guard orders.objections[node] != objection else { return }
        orders.objections[node] = objection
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
        orders.noteOrderFollowed()
        tally.removeAll(before: record.generation)
        save(&context)
        publish(nil, &context)
    }

    // MARK: - The alarm

    /// The servers that object to the order that this node follows or to one that it holds, with
    /// their clusters.
    package var objectingServers: [NodeID: BootstrapID] {
        orders.objectingServers(following: bootstrapID)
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
