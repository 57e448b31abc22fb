import MeshBase
import NetAddress

/// Why `cluster leave` was rejected.
package enum ClusterLeaveError: Error, Hashable, Sendable {
    /// This machine is not a running server or agent.
    case notInside
    /// Removing this server would destroy the datastore.
    case lastServer

    package var text: String {
        switch self {
        case .notInside: "this machine is not an active server or agent of the cluster"
        case .lastServer: "this machine is the only voting server"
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
}

/// Leaving permanently: another server removes this machine from the datastore. The machine then
/// stops its datastore, archives the data and records that it has left.
extension Lifecycle {

    /// Starts to leave. `cluster status` shows the progress.
    mutating func leave(
        mesh: MeshView, at now: Now, random: inout SeededGenerator
    ) throws(ClusterLeaveError) {
        guard case .running(let cluster, let role) = stage else { throw .notInside }
        if role == .server {
            let own = (name: mesh.ownName, address: mesh.peers[mesh.configuration.node]?.ipv4)
            // Before its first probe, a new server knows the members from another server.
            let list = members(in: mesh).memberList
            let known = observed.last?.members ?? (list.source == .current ? list.members : [])
            let others = known.filter { member in
                !member.isLearner && member.name != own.name && member.ipv4 != own.address
            }
            guard !others.isEmpty else { throw .lastServer }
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
        // After a reset, the old cluster is gone and no removal is needed.
        if current.isRemoved || mesh.founding.generation > current.cluster.generation {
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
