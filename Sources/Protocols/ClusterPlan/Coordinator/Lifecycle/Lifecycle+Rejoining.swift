import MeshBase

/// Why `cluster rejoin` was rejected.
package enum ClusterRejoinError: Error, Hashable, Sendable {
    case notInside
    /// The data on this machine may be the only usable copy.
    case noQuorum
    case tokenNotLoaded
    /// The other servers would remove this one, which could then not join again.
    case wrongVersion
    /// The other history would remove this server, and its own could lose the quorum.
    case splitBrain

    package var text: String {
        switch self {
        case .notInside: "this machine is not a server or an agent of the cluster"
        case .tokenNotLoaded:
            "the servers have not loaded the rotated server token, so no server can join"
        case .wrongVersion: "this machine's version of etcd cannot join the cluster"
        case .splitBrain: "the cluster has two histories, and both have a quorum"
        case .noQuorum:
            "the other servers have no quorum, so the cluster may need the data on this machine"
        }
    }
}

/// Replacing this machine's data with a fresh copy from the other servers.
///
/// 1. The datastore on this machine stops.
/// 2. Another server removes this machine, as for `cluster leave`. The removal needs a quorum, so it
///    proves that the cluster works without the data on this machine.
/// 3. Only then is the data renamed, and the machine joins as a new member.
extension Lifecycle {
    /// Starts to rejoin at an operator's request, or cancels a pending leave.
    mutating func rejoin(
        mesh: MeshView, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) throws(ClusterRejoinError) {
        let reason = "an operator ran `cluster rejoin`"
        switch stage {
        case .running(let cluster, let role), .restarting(let cluster, let role):
            guard members(in: mesh).othersHaveQuorum else { throw .noQuorum }
            if role == .server, members(in: mesh).isServerTokenRejected { throw .tokenNotLoaded }
            if DatastoreFault(message: lastErrorMessage) == .version { throw .wrongVersion }
            beginRejoin(cluster, role, reason: reason, at: now, random: &random, into: &actions)
        case .leaving(let departure) where stage.isLeavingPermanently:
            if departure.needsRemoval(mesh: mesh) {
                // If a removal is under way after all, this machine detects it and joins again.
                enter(.restarting(departure.cluster, departure.role), at: now)
            } else {
                enter(
                    .archivingData(generation: departure.cluster.generation, reason: reason),
                    at: now)
            }
        case .inspecting:
            guard let fact = membershipWithoutRecord(mesh) else { throw .notInside }
            guard members(in: mesh).othersHaveQuorum else { throw .noQuorum }
            beginRejoin(
                fact.cluster, fact.role, reason: reason, at: now, random: &random, into: &actions)
        case .retired:
            // Archiving also finishes an interrupted leave, and then removes its marker.
            enter(.archivingData(generation: mesh.founding.generation, reason: reason), at: now)
        case .empty, .founding, .halted, .requesting, .starting, .archivingData,
            .leaving, .alarmed, .revoked:
            throw .notInside
        }
    }

    /// What this machine published about its membership, if its record on disk is damaged.
    func membershipWithoutRecord(_ mesh: MeshView) -> RoleFact? {
        guard stage == .inspecting, DatastoreFault(message: lastErrorMessage) == .damagedRecord,
            let fact = mesh.roleFacts[mesh.configuration.node],
            fact.cluster == mesh.founding.readyCluster
        else { return nil }
        return fact
    }

    /// Whether a member whose data is lost may start to rejoin by itself.
    ///
    /// That member cannot vote, so any server that is ready has a quorum without it. Counting voters
    /// would fail after a restore with a K3s that still lists the previous servers as voters.
    func mayReplaceLostData(mesh: MeshView, at now: BootInstant) -> Bool {
        mesh.hasRun(for: ClusterTiming.rejoinDelay, at: now)
            && members(in: mesh).hasOtherReadyServer
    }

    mutating func beginRejoin(
        _ cluster: ClusterIdentity, _ role: DatastoreRole, reason: String, at now: Now,
        random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        actions.append(.host(.stop(reason: reason)))
        let departure = LeaveAttempt(
            cluster: cluster, role: role, nonce: random.bytes(JoinMessage.nonceCount),
            rejoinReason: reason)
        enter(.leaving(departure), at: now)
        // This member must not vote on its own removal. `stop` has no report, but commands run in
        // order, so the report for `inspect` shows that the datastore has stopped.
        order(.inspect, at: now, into: &actions)
    }
}
