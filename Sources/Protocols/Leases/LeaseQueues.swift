import MeshBase

/// A voter's record of the nodes that wait for each lease, and of the node whose turn it is.
///
/// This only decides which nodes are told that a lease is free, so that one of them starts a round at
/// once and the others do not disturb it. Safety does not depend on it, and every waiter still polls.
struct LeaseQueues: Sendable {
    private struct Queue: Sendable {
        /// When each node counts as gone, unless it queries again.
        var waiters: [NodeID: BootInstant] = [:]
        var turn: (node: NodeID, until: BootInstant)?
    }

    /// For each name. Further nodes only poll.
    private static let waiterLimit: Int = 64

    /// Has only names that are in the voter's record, which bounds it.
    private var queues: [String: Queue] = [:]

    mutating func add(_ node: NodeID, to name: String, until end: BootInstant, at now: BootInstant)
    {
        var waiters = queues[name]?.waiters.filter { $0.value > now && $0.key != node } ?? [:]
        if waiters.count < Self.waiterLimit { waiters[node] = end }
        queues[name, default: Queue()].waiters = waiters
    }

    mutating func reserve(_ name: String, for node: NodeID, until end: BootInstant) {
        queues[name, default: Queue()].turn = (node, end)
    }

    func isReserved(_ name: String, against node: NodeID, at now: BootInstant) -> Bool {
        guard let turn = queues[name]?.turn else { return false }
        return turn.node != node && turn.until > now
    }

    /// Gives the turn to the waiter whose ID follows that of `previous`. Voters see queries in
    /// different orders, so they would not agree on the first to arrive.
    mutating func passTurn(
        of name: String, from previous: NodeID, until end: BootInstant, at now: BootInstant
    ) -> NodeID? {
        guard let queue = queues.removeValue(forKey: name) else { return nil }
        let waiters = queue.waiters.filter { $0.value > now && $0.key != previous }
        guard let next = waiters.keys.filter({ $0 > previous }).min() ?? waiters.keys.min()
        else { return nil }
        queues[name] = Queue(waiters: waiters, turn: (next, end))
        return next
    }
}
