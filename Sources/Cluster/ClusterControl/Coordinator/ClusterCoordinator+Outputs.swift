import ClusterModel
import MeshBase
import NetAddress

/// What the node reads from the coordinator.
extension ClusterCoordinator {
    package var configuration: ClusterConfiguration { mesh.configuration }

    /// Whether this node participates in the cluster.
    package var isParticipating: Bool { mesh.isParticipating }

    /// Whether this machine has left the cluster. Until its disk is inspected, its last fact applies.
    package var hasLeftCluster: Bool {
        guard case .inspecting = lifecycle.stage else { return lifecycle.stage == .retired }
        return mesh.siteFacts[mesh.configuration.node]?.hasLeftCluster == true
    }

    /// The nodes last passed to ``revocationsChanged(_:_:)``.
    package var revoked: Set<NodeID> { mesh.revoked }
    package var forgotten: Set<NodeID> { mesh.forgotten }

    /// The machines of the mesh that are not ``revoked``, and this one.
    package var peers: [NodeID: ClusterPeer] { mesh.peers }

    /// Whether the last call of ``moveLeader(from:_:)`` has nothing left to wait for.
    package var isLeaderMoved: Bool { handover.isDone }

    /// Whether a server has postponed this machine's join because it has no address there.
    package var isAddressRejected: Bool {
        guard case .requesting(let attempt) = lifecycle.stage,
            case .wait(.addressUnsettled) = attempt.answer
        else { return false }
        return true
    }

    /// See ``BootstrapFacts/closesPorts``.
    package var closesPortsByDefault: Bool {
        let bootstrapping = mesh.bootstrapping
        return bootstrapping.facts.closesPorts
            ?? (bootstrapping.caHash != nil && !bootstrapping.facts.opensPorts)
    }

    /// See ``RaftPortGate``.
    package var isRaftPortClosed: Bool { isParticipating && raftPort.isClosed }

    /// See ``Observation/adoptedNames``.
    package var adoptedNames: [String: String] { lifecycle.observed.last?.adoptedNames ?? [:] }

    /// The target number of servers.
    package var wantedServers: Int { mesh.wantedServers }

    package var serverTarget: ServerTarget? { mesh.serverTarget }
    package var isScaling: Bool { mesh.isScaling }
    /// As last passed in ``ClusterInput/leaseVoters(_:)``.
    package var leaseVoters: Set<NodeID> { scaling.leaseVoters }

    /// Whether this machine is a voting server whose datastore works.
    package var isReadyServer: Bool { members.isReadyServer }

    /// The ready servers of the certified cluster.
    package var readyServers: [NodeID] { members.readyServers }

    /// This node's view of the cluster, for status output.
    package var view: ClusterView {
        var view = lifecycle.view(mesh: mesh)
        view.isDraining = lifecycle.stage.awaitsDrain
        if view.isDraining, let obstacle = planner.drain?.obstacle, !obstacle.isEmpty {
            view.reason += ": \(obstacle)"
        }
        return view
    }

    /// Whether `node` is known to be a datastore member at `address`.
    package func lists(_ node: NodeID, at address: IPAddress) -> Bool {
        members.lists(node, at: address)
    }

    /// As last passed in ``ClusterInput/evidence(_:)``.
    package var evidence: RosterEvidence { mesh.evidence }

    /// The cluster's machines as this node knows them.
    ///
    /// - Parameters:
    ///   - presence: detailed liveness; by default, it follows from the peers.
    ///   - revoked: nodes that were revoked with the admin key.
    package func roster(
        presence: [NodeID: MachinePresence] = [:], revoked: Set<NodeID> = [], at now: BootInstant
    ) -> Roster {
        let status = joinProgress.status(
            lifecycle, mesh: mesh, isBeingPromoted: isBeingPromoted, at: now)
        return health.roster(
            lifecycle: lifecycle, mesh: mesh, joinStatus: status.now,
            hasPublishedMembers: publisher.hasPublishedMembers, presence: presence,
            revoked: revoked, at: now)
    }

    /// When to call `timeout` next; `nil` if no timer is pending. Read it once after `init`.
    package var deadline: BootInstant? {
        guard isParticipating else { return nil }
        if case .inspecting = lifecycle.stage, lifecycle.pending == nil {
            return lifecycle.notBefore ?? .zero
        }
        let step = lifecycle.pending == nil ? planner.deadline(lifecycle.stage) : nil
        return earlier(
            earlier(lifecycle.deadline(mesh: mesh), joinProgress.due), earlier(scaling.due, step))
    }
}
