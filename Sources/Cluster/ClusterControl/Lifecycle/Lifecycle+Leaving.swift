import ClusterModel
import MeshBase
import NetAddress

struct LeaveAttempt: Hashable, Sendable {
    var cluster: ClusterIdentity
    var role: DatastoreRole
    var nonce: [UInt8]
    var target: NodeID?
    var tried: [NodeID] = []
    var sendAt: BootInstant?
    var giveUpAt: BootInstant?
    /// A server has removed this machine.
    var isRemoved = false
    /// Why the machine joins again after its removal; `nil` if it leaves permanently.
    var rejoinGrounds: DiscardGrounds?
    /// Whether the operator gives up this machine's history, so that the servers of another may respond.
    var acceptsOtherHistory: Bool = false

    /// Whether this machine still has to evict its pods.
    var awaitsDrain: Bool = false

    /// After a reset, the old cluster is gone and no removal is needed.
    func needsRemoval(mesh: MeshView) -> Bool {
        !isRemoved && mesh.bootstrapping.generation <= cluster.generation
    }
}

/// Leaving permanently: another server removes this machine from the datastore. The machine then
/// stops its datastore, archives the data and records that it has left. Until the removal, its
/// datastore keeps running, and `cluster rejoin` or a restart of the node cancels the leave.
extension Lifecycle {
    /// Starts to leave. `cluster status` shows the progress.
    mutating func leave(_ roster: Roster, drains: Bool, at now: Now, random: inout SeededGenerator)
        throws(Obstacle)
    {
        if stage.isLeavingPermanently { return }
        guard case .running(let cluster, let role) = stage else { throw .notInside }
        if let obstacle = roster.obstacle(to: .leave) { throw obstacle }
        enter(
            .leaving(
                LeaveAttempt(
                    cluster: cluster, role: role, nonce: random.bytes(JoinMessage.nonceCount),
                    awaitsDrain: drains)),
            at: now)
    }

    mutating func finishDrain(mesh: MeshView, _ context: inout ClusterContext) {
        guard case .leaving(var departure) = stage, departure.awaitsDrain, pending == nil else {
            return
        }
        if let grounds = departure.rejoinGrounds {
            return beginRejoin(departure.cluster, departure.role, grounds, &context)
        }
        departure.awaitsDrain = false
        enter(.leaving(departure), at: context.now)
        advance(mesh: mesh, &context)
    }

    mutating func advanceLeaving(
        _ current: LeaveAttempt, mesh: MeshView, _ context: inout ClusterContext
    ) {
        let now = context.now
        guard pending == nil, notBefore == nil, !current.awaitsDrain else { return }
        guard current.needsRemoval(mesh: mesh) else {
            let generation = current.cluster.generation
            if let grounds = current.rejoinGrounds {
                enter(.archivingData(generation: generation, grounds), at: now)
                order(.setAside(generation: generation, grounds), &context)
            } else {
                order(.retire(generation: generation), &context)
            }
            return
        }
        let ready = members(in: mesh).contactableServers(in: current.cluster)
        // A server of another history confirms a removal that this machine's own never makes.
        let own = ready.filter { !mesh.evidence.inOtherHistory.contains($0) }
        let servers = own.isEmpty && current.acceptsOtherHistory ? ready : own
        let isWaiting = current.giveUpAt.map { now.boot < $0 } ?? false
        if current.rejoinGrounds != nil, !isWaiting,
            servers.isEmpty || !members(in: mesh).hasOtherReadyServer
        {
            // The others lost their quorum before the removal, so they may need this member.
            enter(.restarting(current.cluster, current.role), at: now)
            orderRestart(mesh: mesh, &context)
            return
        }
        var departure = current
        defer { stage = .leaving(departure) }
        if let target = departure.target,
            !isWaiting || ready.contains(target) && !servers.contains(target)
        {
            departure.tried.append(target)
            departure.target = nil
        }
        if departure.target == nil {
            if !servers.contains(where: { !departure.tried.contains($0) }) { departure.tried = [] }
            departure.target = servers.first { !departure.tried.contains($0) }
            departure.sendAt = now.boot
            departure.giveUpAt = now.boot + ClusterTiming.leaveResponseTimeout
        }
        guard let target = departure.target else {
            departure.giveUpAt = nil
            departure.sendAt = now.boot + ClusterTiming.requestInterval
            return
        }
        if let sendAt = departure.sendAt, sendAt <= now.boot {
            departure.sendAt = now.boot + ClusterTiming.requestInterval
            context.act(
                .send(to: target, JoinMessage.leave(nonce: departure.nonce).encoded))
        }
    }

    mutating func handleLeft(_ nonce: [UInt8], from sender: NodeID) -> ClusterDropReason? {
        guard case .leaving(var departure) = stage, departure.nonce == nonce,
            departure.target == sender
        else { return .unexpected }
        departure.isRemoved = true
        stage = .leaving(departure)
        return nil
    }
}
