import ClusterModel
import MeshBase

/// Tracks outages of the datastore on this machine, and collects the evidence for cluster health.
struct HealthMonitor: Sendable {
    /// A period during which the datastore on this machine should work and does not.
    struct Outage: Hashable, Sendable {
        var since: BootInstant
        /// Exits and failed starts, counted up to ``ClusterTiming/crashLoopCount``.
        var failures = 0
        var othersHaveQuorum: Bool

        var isCrashLoop: Bool { failures == ClusterTiming.crashLoopCount }

        mutating func noteFailure() { failures = min(failures + 1, ClusterTiming.crashLoopCount) }

        func isLong(at now: BootInstant) -> Bool { now - since >= ClusterTiming.bootLimit }
    }

    private(set) var outage: Outage?
    /// Since when this machine has been outside the cluster. Retries do not restart it.
    private var pending: (since: BootInstant, isWaiting: Bool)?

    /// The time spent waiting for other machines does not count against the start that follows.
    mutating func note(_ phase: ClusterView.Phase, isServing: Bool, at now: BootInstant) {
        if isServing || phase == .none {
            pending = nil
        } else if pending?.isWaiting != (phase == .waiting) {
            pending = (now, phase == .waiting)
        }
    }

    /// Starts or ends the outage.
    mutating func update(_ members: MemberView, at now: BootInstant) {
        guard !members.isServing, members.stage.joinedRole != nil else {
            outage = nil
            return
        }
        // No datastore works without a quorum, so failures count afresh when the quorum returns.
        let hasQuorum = members.othersHaveQuorum
        if outage?.othersHaveQuorum != hasQuorum {
            outage = Outage(since: now, othersHaveQuorum: hasQuorum)
        }
    }

    mutating func noteExit() { outage?.noteFailure() }

    mutating func note(_ report: HostReport) {
        switch report {
        case .startFailed(.inProgress, _), .paused: outage = nil
        case .startFailed: outage?.noteFailure()
        default: break
        }
    }

    private func condition(_ lifecycle: Lifecycle, _ members: MemberView, at now: BootInstant)
        -> LocalCondition
    {
        switch lifecycle.stage {
        case .running, .restarting, .paused:
            guard let last = lifecycle.observed.last else {
                let hasFailed = outage.map { $0.failures > 0 || $0.isLong(at: now) } ?? false
                return hasFailed ? .failing : .starting
            }
            guard last.isHealthy, lifecycle.isResponsive(at: now) else { return .failing }
            return members.isServing ? .working : .unlisted
        case .leaving: return .leaving
        case .inspecting, .empty, .bootstrapping, .halted, .requesting, .starting, .archivingData,
            .retired, .alarmed, .revoked:
            return .working
        }
    }

    /// See ``ClusterCoordinator/roster(presence:revoked:at:)``.
    func roster(
        lifecycle: Lifecycle, mesh: MeshView, joinStatus: ClusterJoinStatus,
        hasPublishedMembers: Bool,
        presence: [NodeID: MachinePresence], revoked: Set<NodeID>, at now: BootInstant
    ) -> Roster {
        let (view, observed) = (lifecycle.members(in: mesh), lifecycle.observed)
        let cluster = mesh.bootstrapping.readyCluster ?? view.shownCluster
        var machines: [NodeID: Roster.Machine] = [:]
        machines.reserveCapacity(mesh.peers.count)
        for (id, peer) in mesh.peers {
            let fact = mesh.roleFacts[id].flatMap { $0.cluster == cluster ? $0 : nil }
            let mayBeAlive = mesh.mayBeAlive(
                peer, gracePeriod: ClusterTiming.discoveryPeriod, at: now)
            let known = presence[id] ?? (mayBeAlive ? .here : peer.isAlive ? .unheard : .silent)
            let presence =
                known == .here && mesh.evidence.unresponsive.contains(id) ? .silent : known
            machines[id] = Roster.Machine(
                name: peer.dnsLabel, presence: presence, role: fact?.role,
                isReady: fact?.isReady ?? true, joinStatus: mesh.joinStatuses[id],
                mayServe: peer.mayServe,
                mayBeBooting: mesh.mayBeBooting(id, presence, at: now))
            machines[id]?.isObserved = peer.isObserved
            machines[id]?.isInOtherHistory = mesh.evidence.inOtherHistory.contains(id)
            if mesh.joinStatuses[id]?.obstacle == .dataDiffers
                || observed.last?.differingServers.contains(where: { $0 == peer.ipv4 }) == true
            {
                machines[id]?.data = .differs
            }
            machines[id]?.wasRecentlyOnline = mesh.mayBeBooting(id, .stopped, at: now)
            machines[id]?.hasJustFailed = mesh.hasJustFailed(id, at: now)
            machines[id]?.isListedAsAgent = !peer.deniedRoles.contains(.agent)
            machines[id]?.rejectsServerToken = fact?.rejectsServerToken ?? false
            machines[id]?.isLeaving =
                id == mesh.configuration.node
                ? lifecycle.stage.isLeavingPermanently : fact?.isLeaving == true
        }
        if view.knownMembers.count < mesh.wantedServers {
            for id in view.slotSuccessors { machines[id]?.succeedsServer = true }
        }
        let unrecorded = lifecycle.membershipWithoutRecord(mesh)
        let condition = unrecorded == nil ? condition(lifecycle, view, at: now) : .failing
        if mesh.isParticipating {
            machines[mesh.configuration.node]?.role = lifecycle.stage.joinedRole ?? unrecorded?.role
            machines[mesh.configuration.node]?.isReady = condition == .working
            machines[mesh.configuration.node]?.joinStatus = joinStatus
        }
        // Right after startup, some peers have not been discovered yet.
        let isDiscoveryComplete =
            mesh.startedAt.map { now >= $0 + ClusterTiming.discoveryPeriod } ?? true
        let list = view.memberList
        let listedElsewhere = view.readyServersMembers?.map(\.name)
        let members = list.members.map { member in
            var result = Roster.Member(
                name: member.displayName, node: view.machine(behind: member),
                isVoter: !member.isLearner,
                isStarted: member.isStarted, isStalled: observed.isStalled(member, at: now))
            result.isRemovedElsewhere = listedElsewhere?.contains(member.name) == false
            return result
        }
        var roster = Roster(node: mesh.configuration.node)
        roster.bootstrapping = mesh.bootstrapping.phase
        roster.machines = machines
        roster.members = members.filter { isDiscoveryComplete || $0.node != nil }
        roster.agents = view.knownAgents.filter {
            isDiscoveryComplete || machines[$0.node] != nil
        }
        roster.serverLimit = mesh.wantedServers
        roster.serverTarget = mesh.serverTarget
        roster.isScaling = mesh.isScaling
        roster.scalingFacts = mesh.scalingFacts
        roster.isUpgrading = mesh.maintenance.upgraders.contains {
            mesh.peers[$0]?.isPresent == true
        }
        roster.isRestoring = mesh.maintenance.stoppers.contains {
            mesh.peers[$0]?.isPresent == true
        }
        roster.turns = mesh.turnFacts
        roster.revoked = revoked
        roster.forgotten = mesh.forgotten
        roster.detail = lifecycle.lastError.text
        roster.fault = lifecycle.lastError.fault
        roster.split = mesh.evidence.split
        roster.isVotingServer = view.isReadyServer
        roster.datastore = mesh.configuration.kind.choice
        roster.retryDelay = lifecycle.notBefore.map { $0 - now }
        // A machine outside the cluster does not know its datastore, and must not advise to discard it.
        roster.isRestorable =
            mesh.configuration.kind.isRestorable || mesh.configuration.kind == .none
        roster.isFounderStartFailing =
            cluster == nil && mesh.bootstrapping.isOwner && mesh.isParticipating
            && !lifecycle.lastError.text.isEmpty
        // A K3s without the EtcdIsVoter condition still lists the previous servers after a restore.
        // They cannot be voters if the datastore has responded without them.
        if view.isReadyServer, observed.failures == 0, roster.isMajorityUnreachable,
            let workedAfter = observed.workedAfter
        {
            let gone = roster.unreachableServers.filter { id in
                mesh.livenessPeriods[id].map { $0.until.map { $0 < workedAfter } ?? false }
                    ?? true
            }
            if gone == roster.unreachableServers {
                for (index, member) in roster.members.enumerated()
                where gone.contains(where: { $0 == member.node }) {
                    roster.members[index].isVoter = false
                }
            }
        }
        roster.condition = condition
        roster.isAdopted = mesh.bootstrapping.facts.isAdopted
        roster.isFull = lifecycle.stage.joinedRole == .server && observed.last?.isFull == true
        roster.etcdAlarm = lifecycle.stage.joinedRole == .server ? observed.last?.alarm : nil
        roster.areAgentsSelfReported = !view.canListMembers || observed.last == nil
        roster.maintainer = mesh.maintenance.maintainer(at: now)
        roster.misplacedLeader =
            view.isReadyServer ? lifecycle.leaderPlacement.overdue(at: now) : nil
        roster.siteFacts = mesh.siteFacts
        roster.timePending = pending.map { now - $0.since } ?? .zero
        roster.isCrashLooping = outage?.isCrashLoop ?? false
        roster.isOutageLong = outage?.isLong(at: now) ?? false
        roster.othersHaveQuorum = view.othersHaveQuorum
        roster.hasJustStarted = !mesh.hasRun(for: ClusterTiming.bootLimit, at: now)
        roster.isMemberListReliable =
            switch list.source {
            case .current, .thisRun: true
            case .ownFact: hasPublishedMembers || !roster.hasJustStarted
            case .earlierRun: !roster.hasJustStarted
            case .absentServers: false
            }
        return roster
    }
}
