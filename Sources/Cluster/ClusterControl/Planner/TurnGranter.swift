import ClusterModel
import MeshBase

/// A server's consent to the next planned change. It stays with one turn until that turn ends or
/// gets a new number, because its machine may have begun.
struct TurnGranter: Sendable {
    private(set) var grant: TurnFact.Grant?
    private(set) var isSnapshotDue: Bool = false
    /// The turn for which the last snapshot was ordered. Its number may change meanwhile.
    private var snapshotTurn: (node: NodeID, ticket: UInt32)?

    init(grant: TurnFact.Grant? = nil) { self.grant = grant }

    mutating func advance(_ plan: ChangePlan, on node: NodeID, isServing: Bool) {
        if let grant, plan.isOpen(grant) { return }
        grant = nil
        guard isServing, let next = plan.next else { return }
        if plan.snapshotServer(before: next) == node,
            snapshotTurn?.node != next.node || snapshotTurn?.ticket != next.turn.ticket
        {
            snapshotTurn = (next.node, next.turn.ticket)
            isSnapshotDue = true
        }
        if !isSnapshotDue { grant = TurnFact.Grant(next.node, number: next.turn.number) }
    }

    /// A snapshot that has failed, for example on a full disk, must not block a repair.
    mutating func finishSnapshot() { isSnapshotDue = false }
}
