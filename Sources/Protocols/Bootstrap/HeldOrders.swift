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

/// The orders that a node has not followed, and the objections to them. The ledger restores both.
struct HeldOrders: Sendable {
    /// More unresolved orders than an operator would leave behind. The lowest is dropped.
    static let limit: Int = 8

    /// Highest generation first.
    private(set) var held: [HeldOrder] = []
    /// The second orders for this generation.
    private(set) var rivals: [BootstrapID] = []
    /// One for each member at most.
    var objections: [NodeID: Objection] = [:]
    /// `nil` until the caller has passed it in for the orders that are held now.
    var stake: ClusterStake?
    var supersession: Supersession?

    func isNew(_ id: BootstrapID) -> Bool {
        supersession?.discards(id) != true && !held.contains { $0.id == id }
    }

    mutating func hold(_ order: HeldOrder) {
        held.append(order)
        held.sort { $0.id.generation > $1.id.generation }
        held = Array(held.prefix(Self.limit))
        stake = nil
    }

    mutating func noteRival(_ id: BootstrapID) {
        if !rivals.contains(id), rivals.count < Self.limit { rivals.append(id) }
    }

    mutating func dropOrders(through generation: UInt32) {
        held.removeAll { $0.id.generation <= generation }
    }

    mutating func noteOrderFollowed() { (rivals, stake) = ([], nil) }

    /// Removes the orders that the owner has voided.
    ///
    /// - Returns: what remains of the objection of `node`.
    mutating func dropVoidOrders(of statement: Supersession, on node: NodeID) -> Objection? {
        held.removeAll { statement.discards($0.id) }
        rivals.removeAll(where: statement.discards)
        guard let own = objections[node] else { return nil }
        let orders = own.orders.filter { !statement.discards($0) }
        return orders.isEmpty
            ? nil : Objection(cluster: own.cluster, orders: orders, hadQuorum: own.hadQuorum)
    }

    /// The highest order that nothing opposes for `node`, which follows `cluster`.
    func unopposed(on node: NodeID, of cluster: BootstrapID) -> HeldOrder? {
        guard let stake else { return nil }
        return held.first { order in
            func isListed(_ id: BootstrapID) -> Bool {
                supersession?.allows(order.id, toReplace: id) == true
            }
            if isListed(cluster) { return true }
            let opposing = objectors(to: order.id).filter { $0.key != node }.values
            return switch stake {
            // A node that has lost its record returns to the generation of its data.
            case .data(let generation, let names, _):
                order.id.generation <= generation || names.contains(where: isListed)
            case .awaitingServers: false
            case .agent: opposing.isEmpty
            case .none: !opposing.contains(where: \.hadQuorum)
            }
        }
    }

    /// The objection of a server to the held orders; `nil` for any other node.
    func objection(of node: NodeID, in cluster: BootstrapID) -> Objection? {
        guard case .data(_, _, let hasQuorum) = stake else { return nil }
        // The ledger returns the orders one by one after a restart.
        let earlier = objections[node].flatMap { $0.cluster == cluster ? $0 : nil }
        let known = earlier?.orders ?? []
        let orders = known + held.map(\.id).filter { !known.contains($0) }
        return Objection(
            cluster: cluster, orders: orders, hadQuorum: hasQuorum || earlier?.hadQuorum == true)
    }

    /// The servers that object to `followed` or to a held order, with their clusters.
    func objectingServers(following followed: BootstrapID) -> [NodeID: BootstrapID] {
        guard !objections.isEmpty else { return [:] }
        return ([followed] + held.map(\.id)).reduce(into: [:]) { servers, order in
            servers.merge(objectors(to: order).mapValues(\.cluster)) { first, _ in first }
        }
    }

    /// The objections to `order` that the owner has not resolved.
    private func objectors(to order: BootstrapID) -> [NodeID: Objection] {
        objections.filter { _, objection in
            let cluster = objection.cluster
            return objection.orders.contains(order) && cluster.generation < order.generation
                && supersession?.discards(cluster) != true
                && supersession?.allows(order, toReplace: cluster) != true
        }
    }
}
