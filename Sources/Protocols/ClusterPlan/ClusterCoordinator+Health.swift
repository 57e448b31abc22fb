import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// Collects this node's inputs for evaluating cluster health.
    ///
    /// - Parameters:
    ///   - presence: detailed liveness; defaults to ``ClusterPeer/isAlive``.
    ///   - revoked: nodes that were revoked with the admin key.
    package func evidence(
        presence: [NodeID: MachinePresence] = [:], revoked: Set<NodeID> = [], at now: BootInstant
    ) -> ClusterHealthState {
        let cluster = founding.readyCluster
        var machines: [NodeID: ClusterHealthState.Machine] = [:]
        machines.reserveCapacity(peers.count)
        for (id, peer) in peers {
            let fact = roleFacts[id].flatMap { $0.cluster == cluster ? $0 : nil }
            let presence = presence[id] ?? (peer.isAlive ? .here : .silent)
            machines[id] = ClusterHealthState.Machine(
                name: peer.dnsLabel, presence: presence, role: fact?.role,
                isReady: fact?.isReady ?? true, standing: joinStatuses[id], mayServe: peer.mayServe,
                mayBeBooting: mayBeBooting(id, presence, at: now))
        }
        let condition = condition(at: now)
        if isParticipating {
            machines[configuration.node]?.role = ownRole
            machines[configuration.node]?.isReady = condition == .working
            machines[configuration.node]?.standing = standing(at: now).now
        }
        // Right after startup, some peers have not been discovered yet.
        let isDiscoveryComplete =
            startedAt.map { now >= $0 + ClusterTiming.discoveryPeriod } ?? true
        let list = memberList
        let members = list.members.map { member in
            ClusterHealthState.Member(
                name: member.name, node: machine(behind: member), isVoter: !member.isLearner,
                isStarted: member.isStarted, isStalled: isStalled(member, at: now))
        }
        var evidence = ClusterHealthState(
            node: configuration.node, founding: founding.phase, machines: machines,
            members: members.filter { isDiscoveryComplete || $0.node != nil },
            agents: knownAgents.filter { isDiscoveryComplete || machines[$0.node] != nil },
            serverLimit: wantedServers, revoked: revoked, detail: lastErrorMessage,
            isRestorable: configuration.kind.isRestorable)
        evidence.isFounderStartFailing =
            cluster == nil && isParticipating && !lastErrorMessage.isEmpty
        // A K3s without the EtcdIsVoter condition still lists the previous servers after a restore.
        // They cannot be voters if the datastore has responded without them.
        if isReadyServer, observed.failures == 0, evidence.isMajorityUnreachable,
            let lastResponseAt = observed.lastResponseAt
        {
            let gone = evidence.unreachableServers.filter { id in
                livenessPeriods[id].map { $0.until.map { $0 < lastResponseAt } ?? false } ?? true
            }
            if gone == evidence.unreachableServers {
                for (index, member) in evidence.members.enumerated()
                where gone.contains(where: { $0 == member.node }) {
                    evidence.members[index].isVoter = false
                }
            }
        }
        evidence.condition = condition
        evidence.isCrashLooping = outage?.isCrashLoop ?? false
        evidence.isOutageLong = outage?.isLong(at: now) ?? false
        evidence.othersHaveQuorum = outage?.othersHaveQuorum ?? false
        evidence.hasJustStarted = !hasRun(for: ClusterTiming.bootLimit, at: now)
        evidence.isMemberListReliable =
            switch list.source {
            case .current, .thisRun: true
            case .earlierRun: !evidence.hasJustStarted
            case .absentServers: false
            }
        return evidence
    }

    private func isStalled(_ member: DatastoreMember, at now: BootInstant) -> Bool {
        observed.incomplete.contains {
            $0.id == member.id && now - $0.since >= ClusterTiming.slowMemberLimit
        }
    }

    /// This machine's role in the datastore, once it has joined.
    var ownRole: DatastoreRole? {
        switch stage {
        case .running(_, let role), .restarting(_, let role): role
        case .leaving(let departure): departure.role
        case .inspecting, .empty, .founding, .halted, .requesting, .starting, .archivingData,
            .retired, .alarmed:
            nil
        }
    }

    // MARK: - Published join status

    /// Returns the status to publish now, and when it will next change without any input.
    func standing(at now: BootInstant) -> (now: ClusterJoinStatus, until: BootInstant?) {
        let (obstacle, due) = obstacle
        if obstacle == .none, isBeingPromoted {
            return (
                ClusterJoinStatus(preference: configuration.role, obstacle: .becomesServer), nil
            )
        }
        let isDue = due.map { $0 <= now } ?? true
        return (
            ClusterJoinStatus(preference: configuration.role, obstacle: isDue ? obstacle : .none),
            isDue ? nil : due
        )
    }

    /// What blocks this machine from joining, and when to start reporting it.
    private var obstacle: (JoinObstacle, due: BootInstant?) {
        if founding.phase == .alarm { return (.alarm, nil) }
        switch stage {
        case .alarmed: return (.foreignDatastore, nil)
        case .requesting(let attempt) where startFailures == 0:
            switch attempt.answer {
            case .none, .replaces: return (.none, nil)
            case .noServer:
                return (.noServer, waitingToJoinSince.map { $0 + ClusterTiming.serverSearchLimit })
            case .wait(.full): return (.noPlace, nil)
            case .wait:
                return (.postponed, waitingToJoinSince.map { $0 + ClusterTiming.postponementLimit })
            case .refused(.notNamed): return (.notNamed, nil)
            case .refused(.addressInUse): return (.addressInUse, nil)
            case .refused: return (.refused, nil)
            }
        case .requesting, .starting, .inspecting, .empty:
            return (startFailures > 0 ? .startFails : .none, nil)
        case .founding, .halted, .restarting, .running, .archivingData, .leaving, .retired:
            return (.none, nil)
        }
    }

    /// Publishes state that peers cannot observe. A node with no obstacle and no relevant role
    /// preference publishes nothing, because a mesh may have a thousand agents.
    mutating func publishJoinStatus(at now: Now, into actions: inout [ClusterAction]) {
        guard isParticipating, founding.phase == .ready || founding.phase == .alarm else {
            waitingToJoinSince = nil
            joinStatusDue = nil
            return
        }
        switch stage {
        case .inspecting, .empty, .requesting, .starting:
            waitingToJoinSince = waitingToJoinSince ?? now.boot
        case .founding, .halted, .restarting, .running, .archivingData, .leaving, .retired,
            .alarmed:
            waitingToJoinSince = nil
        }
        if ownRole != nil { isBeingPromoted = false }
        let (standing, due) = standing(at: now.boot)
        joinStatusDue = due
        let isPromotable = ownRole == .agent && configuration.role == .auto
        let former = published[ClusterFactKey.standing] ?? joinStatuses[configuration.node]?.encoded
        guard standing.obstacle != .none || isPromotable || former != nil,
            former != standing.encoded
        else { return }
        publish(ClusterFactKey.standing, standing.encoded, into: &actions)
    }
}
