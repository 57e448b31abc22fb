import ClusterModel
import MeshBase

/// Replacing this machine's data with a fresh copy from the other servers.
///
/// 1. This machine evicts its pods, if its datastore works. The datastore then stops.
/// 2. Another server removes this machine, as for `cluster leave`. The removal needs a quorum, so it
///    proves that the cluster works without the data on this machine.
/// 3. Only then is the data renamed, and the machine joins as a new member.
extension Lifecycle {
    /// Starts to rejoin at an operator's request, or cancels a pending leave.
    mutating func rejoin(mesh: MeshView, _ roster: Roster, _ context: inout ClusterContext)
        throws(Obstacle)
    {
        let grounds = DiscardGrounds.order("an operator ran `cluster rejoin`")
        if let (cluster, role) = stage.membership
            ?? membershipWithoutRecord(mesh).map({ ($0.cluster, $0.role) })
        {
            if let obstacle = roster.obstacle(to: .rejoin) { throw obstacle }
            guard members(in: mesh).runsPods else {
                return beginRejoin(cluster, role, grounds, &context)
            }
            let departure = LeaveAttempt(
                cluster: cluster, role: role, nonce: [], rejoinGrounds: grounds, awaitsDrain: true)
            return enter(.leaving(departure), at: context.now)
        }
        switch stage {
        case .leaving(let departure) where departure.awaitsDrain && departure.rejoinGrounds != nil:
            break
        case .leaving(let departure) where stage.isLeavingPermanently:
            if departure.needsRemoval(mesh: mesh) {
                // If a removal is under way after all, this machine detects it and joins again.
                enter(.restarting(departure.cluster, departure.role), at: context.now)
            } else {
                enter(
                    .archivingData(generation: departure.cluster.generation, grounds),
                    at: context.now)
            }
        case .retired:
            // Archiving also finishes an interrupted leave, and then removes its marker.
            enter(
                .archivingData(generation: mesh.bootstrapping.generation, grounds), at: context.now)
        default: throw .notInside
        }
    }

    /// What this machine published about its membership, if its record on disk is damaged.
    func membershipWithoutRecord(_ mesh: MeshView) -> RoleFact? {
        guard stage == .inspecting, lastError.fault == .damagedRecord,
            let fact = mesh.roleFacts[mesh.configuration.node],
            fact.cluster == mesh.bootstrapping.readyCluster
        else { return nil }
        return fact
    }

    mutating func beginRejoin(
        _ cluster: ClusterIdentity, _ role: DatastoreRole, _ grounds: DiscardGrounds,
        _ context: inout ClusterContext
    ) {
        context.act(.host(.stop(reason: grounds.reason)))
        var departure = LeaveAttempt(
            cluster: cluster, role: role, nonce: context.random.bytes(JoinMessage.nonceCount),
            rejoinGrounds: grounds)
        if case .order = grounds { departure.acceptsOtherHistory = true }
        enter(.leaving(departure), at: context.now)
        // This member must not vote on its own removal. `stop` has no report, but commands run in
        // order, so the report for `inspect` shows that the datastore has stopped.
        order(.inspect, &context)
    }
}
