import MeshBase
import NetAddress

/// Why `cluster leave` was rejected.
package enum ClusterLeaveError: Error, Hashable, Sendable {
    /// This machine is not a running server or agent.
    case notInside
    /// Removing this server would destroy the datastore.
    case lastServer
    /// The datastore would reject the removal until this finding is resolved.
    case blocked(by: Diagnostic)

    package var text: String {
        switch self {
        case .notInside: "this machine is not an active server or agent of the cluster"
        case .lastServer: "this machine is the only voting server"
        case .blocked(let finding): finding.leaveBlockerText
        }
    }

    package var fix: String {
        switch self {
        case .notInside, .lastServer:
            "run `edgevpn-swift cluster status` to list the cluster's members"
        case .blocked(let finding): finding.remedy.text
        }
    }
}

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
    var rejoinReason: String?

    /// After a reset, the old cluster is gone and no removal is needed.
    func needsRemoval(mesh: MeshView) -> Bool {
        !isRemoved && mesh.founding.generation <= cluster.generation
    }
}

/// Leaving permanently: another server removes this machine from the datastore. The machine then
/// stops its datastore, archives the data and records that it has left. Until the removal, its
/// datastore keeps running, and `cluster rejoin` or a restart of the node cancels the leave.
extension Lifecycle {
    /// Starts to leave. `cluster status` shows the progress.
    mutating func leave(
        mesh: MeshView, health: ClusterHealthState, at now: Now, random: inout SeededGenerator
    ) throws(ClusterLeaveError) {
        if stage.isLeavingPermanently { return }
        guard case .running(let cluster, let role) = stage else { throw .notInside }
        let view = members(in: mesh)
        if role == .server {
            let own = (name: mesh.ownName, address: mesh.peers[mesh.configuration.node]?.ipv4)
            // Before its first probe, a new server knows the members from another server.
            let list = view.memberList
            let known = observed.last?.members ?? (list.source == .current ? list.members : [])
            let departing = health.voters.filter(health.isDeparting).map(\.name)
            let others = known.filter { member in
                !member.isLearner && member.name != own.name && member.ipv4 != own.address
                    && !departing.contains(member.name)
            }
            guard !others.isEmpty else { throw .lastServer }
        }
        // Any ready server can remove an agent.
        if role == .server || !view.hasOtherReadyServer {
            var current = health
            // This machine learns of `cluster remove` on another server only with its next probe.
            if let listed = view.readyServersMembers?.map(\.name) {
                current.members.removeAll { !health.answers($0) && !listed.contains($0.name) }
            }
            if let finding = current.leaveBlocker(among: current.findings) {
                throw .blocked(by: finding)
            }
        }
        enter(
            .leaving(
                LeaveAttempt(
                    cluster: cluster, role: role, nonce: random.bytes(JoinMessage.nonceCount))),
            at: now)
    }

    mutating func advanceLeaving(
        _ current: LeaveAttempt, mesh: MeshView, at now: Now, into actions: inout [ClusterAction]
    ) {
        guard pending == nil, notBefore == nil else { return }
        guard current.needsRemoval(mesh: mesh) else {
            let generation = current.cluster.generation
            if let reason = current.rejoinReason {
                enter(.archivingData(generation: generation, reason: reason), at: now)
                order(.setAside(generation: generation, reason: reason), at: now, into: &actions)
            } else {
                order(.retire(generation: generation), at: now, into: &actions)
            }
            return
        }
        let isWaiting = current.giveUpAt.map { now.boot < $0 } ?? false
        if current.rejoinReason != nil, !isWaiting, !members(in: mesh).hasOtherReadyServer {
            // The others lost their quorum before the removal, so they may need this member.
            enter(.restarting(current.cluster, current.role), at: now)
            orderRestart(mesh: mesh, at: now, into: &actions)
            return
        }
        var departure = current
        defer { stage = .leaving(departure) }
        if let giveUpAt = departure.giveUpAt, giveUpAt <= now.boot, let target = departure.target {
            departure.tried.append(target)
            departure.target = nil
        }
        if departure.target == nil {
            let servers = members(in: mesh).contactableServers(in: departure.cluster)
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
            actions.append(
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
