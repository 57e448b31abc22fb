import ClusterModel
import MeshBase

/// Tracks how long this machine has waited to join, and decides when to report an obstacle.
struct JoinProgress: Sendable {
    /// When this machine began waiting to join the certified cluster.
    private(set) var waitingSince: BootInstant?
    /// When the status next changes without any input.
    private(set) var due: BootInstant?

    /// Returns the status to publish; `nil` while there is no cluster to join and nothing to correct.
    mutating func update(
        _ lifecycle: Lifecycle, mesh: MeshView, isBeingPromoted: Bool, at now: BootInstant
    ) -> ClusterJoinStatus? {
        guard mesh.isParticipating,
            mesh.bootstrapping.phase == .ready || mesh.bootstrapping.phase == .alarm
        else {
            self = JoinProgress()
            // An alarm can end before the cluster is ready.
            let own = mesh.configuration
            return mesh.joinStatuses[own.node]?.obstacle == .alarm
                ? ClusterJoinStatus(preference: own.role, obstacle: .none) : nil
        }
        switch lifecycle.stage {
        case .inspecting, .empty, .requesting, .starting: waitingSince = waitingSince ?? now
        case .bootstrapping, .halted, .restarting, .paused, .running, .archivingData, .leaving,
            .retired,
            .alarmed, .revoked:
            waitingSince = nil
        }
        let result = status(lifecycle, mesh: mesh, isBeingPromoted: isBeingPromoted, at: now)
        due = result.until
        return result.now
    }

    /// Returns the current status, and when it will next change without any input.
    func status(_ lifecycle: Lifecycle, mesh: MeshView, isBeingPromoted: Bool, at now: BootInstant)
        -> (now: ClusterJoinStatus, until: BootInstant?)
    {
        let (obstacle, due) = obstacle(lifecycle, mesh: mesh)
        let preference = mesh.configuration.role
        if obstacle == .none, isBeingPromoted {
            return (ClusterJoinStatus(preference: preference, obstacle: .becomesServer), nil)
        }
        let isDue = due.map { $0 <= now } ?? true
        var shown = isDue ? obstacle : .none
        if shown == .none, isFillingServerSlot(lifecycle, mesh: mesh, at: now) {
            shown = .becomesServer
        }
        return (ClusterJoinStatus(preference: preference, obstacle: shown), isDue ? nil : due)
    }

    /// Whether this machine is about to become one of the servers that the cluster lacks. The
    /// datastore may list it already, as a learner.
    private func isFillingServerSlot(_ lifecycle: Lifecycle, mesh: MeshView, at now: BootInstant)
        -> Bool
    {
        let own = mesh.configuration
        guard own.role != .agent, lifecycle.stage.role != .agent,
            mesh.peers[own.node]?.mayServe == true, mesh.bootstrapping.readyCluster != nil
        else { return false }
        let isJoining =
            switch lifecycle.stage {
            // A request without a response must not delay a promotion forever.
            case .empty, .requesting: now - (waitingSince ?? now) < ClusterTiming.postponementLimit
            case .starting: true
            // A slow first start passes through these stages.
            case .inspecting, .restarting: lifecycle.isFirstStartSlow
            case .bootstrapping, .halted, .paused, .running, .archivingData, .leaving, .retired,
                .alarmed,
                .revoked:
                false
            }
        guard isJoining else { return false }
        let members = lifecycle.members(in: mesh)
        let others = members.knownMembers.filter {
            $0.isVoter || members.machine(behind: $0) != own.node
        }
        return others.count < mesh.wantedServers
    }

    /// What blocks this machine from joining, and when to start reporting it.
    private func obstacle(_ lifecycle: Lifecycle, mesh: MeshView) -> (
        JoinObstacle, due: BootInstant?
    ) {
        if mesh.bootstrapping.phase == .alarm { return (.alarm, nil) }
        switch lifecycle.stage {
        case .alarmed: return (.foreignDatastore, nil)
        case .paused(_, _, .requested): return (.paused, nil)
        case .paused(_, _, .damaged): return (.dataDiffers, nil)
        case .requesting(let attempt) where lifecycle.startFailures == 0:
            switch attempt.answer {
            case .replaces: return (.none, nil)
            case .none:
                return (.noServer, waitingSince.map { $0 + ClusterTiming.postponementLimit })
            case .noServer:
                return (.noServer, waitingSince.map { $0 + ClusterTiming.serverSearchLimit })
            case .wait(.full): return (.noPlace, nil)
            case .wait:
                return (.postponed, waitingSince.map { $0 + ClusterTiming.postponementLimit })
            case .refused(.notNamed): return (.notNamed, nil)
            case .refused(.deniedByPolicy): return (.deniedByPolicy, nil)
            case .refused(.addressInUse): return (.addressInUse, nil)
            case .refused: return (.refused, nil)
            }
        // The servers would remove this learner for an earlier failure.
        case .starting
        where lifecycle.pending?.progress != nil && mesh.configuration.kind.catchUpLimit != nil:
            return (.none, nil)
        case .requesting, .starting, .inspecting, .empty:
            return (lifecycle.startFailures > 0 ? .startFails : .none, nil)
        case .bootstrapping, .halted, .restarting, .paused, .running, .archivingData, .leaving,
            .retired,
            .revoked:
            return (.none, nil)
        }
    }
}
