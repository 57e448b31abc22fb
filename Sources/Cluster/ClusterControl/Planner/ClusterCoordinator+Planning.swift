import ClusterModel
import MeshBase

/// Connects the ``Planner`` to what wants a change, and to the lifecycle that makes it.
extension ClusterCoordinator {
    /// This machine's turn.
    package var turn: Turn? { planner.taker.turn }

    /// The machines that should get no new connections to Services, if others can serve them.
    package var machinesOutOfService: Set<NodeID> { mesh.outOfService }

    mutating func plan(_ context: inout ClusterContext) {
        // `cluster scale` also runs on machines outside the cluster.
        if mesh.isScaling, members.isTargetReportedReached {
            mesh.reachedTarget = mesh.serverTarget
        }
        guard isParticipating else { return }
        let now = context.now.boot
        let intents = [successionIntent(&context), scalingIntent(at: now), moveIntent(at: now)]
        let intent = intents.compactMap(\.self).first
        var next = planner
        let isDue = next.advance(
            roleChange: intent?.change, members, isIdle: lifecycle.pending == nil,
            roster: { roster(at: now) }, &context)
        planner = next
        if isDue, let intent { changeRole(for: intent, &context) }
        if let drain = planner.drain, drain.isComplete || drain.isImpossible {
            lifecycle.finishDrain(mesh: mesh, &context)
        }
        if lifecycle.pending == nil, let step = planner.dueStep(members, at: now) {
            lifecycle.order(.step(step), &context)
        }
        scaling.finishIfSettled(members)
        if let fact = scaling.fact(members) { publisher.publish(fact, mesh: mesh, &context) }
        if let fact = planner.fact {
            publisher.publish(fact, isServer: members.isReadyServer, mesh: mesh, &context)
        }
    }

    /// Handles a request for another role, which only a voting server may make.
    mutating func requestRole(_ role: DatastoreRole, from sender: NodeID, at now: BootInstant)
        -> ClusterDropReason?
    {
        guard members.votingServers.contains(sender),
            configuration.role != (role == .server ? .agent : .server)
        else { return .unexpected }
        if role == .server, lifecycle.stage.role != .server { lifecycle.sponsor = sender }
        roleRequest = RoleRequest(role, from: sender, at: now)
        return nil
    }

    // MARK: - Intents

    private mutating func successionIntent(_ context: inout ClusterContext) -> RoleIntent? {
        let isListed = members.isAgentListedAsVoter
        let isCandidate = isListed || isPromotionCandidate(at: context.now.boot)
        let isSuccessor =
            isListed || isCandidate && members.slotSuccessors.contains(configuration.node)
        guard
            promotion.update(
                isCandidate: isCandidate, isSuccessor: isSuccessor, at: context.now.boot)
        else { return nil }
        guard isListed else { return .succession }
        // This machine counts as a server that is down, so the guard would never give it a turn.
        if lifecycle.pending == nil { changeRole(for: .succession, &context) }
        return nil
    }

    private func isPromotionCandidate(at now: BootInstant) -> Bool {
        guard case .running(let cluster, .agent) = lifecycle.stage, configuration.role != .agent,
            mesh.bootstrapping.readyCluster == cluster, lifecycle.observed.last != nil,
            // Cheap check first: this runs on every input, and the roster scans all machines.
            members.knownMembers.count < wantedServers
        else { return false }
        return roster(at: now).agentPromotion == .promotionCandidate(configuration.node)
    }

    private mutating func scalingIntent(at now: BootInstant) -> RoleIntent? {

        let next = members.mayTakeScalingStep(at: now) ? roster(at: now).scalingStep : nil
        if next == .done, members.isReadyServer { mesh.reachedTarget = mesh.serverTarget }
        let role: DatastoreRole = lifecycle.stage.role == .server ? .agent : .server
        let isSelected =
            next == .change(RoleChange(configuration.node, to: role))
            && lifecycle.move?.state != .running
        return scaling.update(isSelected: isSelected, at: now) ? .scaling(to: role) : nil
    }

    private func moveIntent(at now: BootInstant) -> RoleIntent? {
        guard let request = roleRequest, now < request.expires,
            case .running(_, let role) = lifecycle.stage, role != request.role,
            role == .agent || members.votingServers.count > wantedServers
        else { return nil }
        return .move(to: request.role, by: request.sender)
    }

    // MARK: - The change

    private mutating func changeRole(for intent: RoleIntent, _ context: inout ClusterContext) {
        guard case .running(let cluster, let role) = lifecycle.stage else { return }
        let reason: String
        switch intent {
        case .succession: reason = "this agent is being promoted to server"
        case .scaling:
            reason =
                role == .agent
                ? "this agent is being promoted to server" : "an operator ran `cluster scale`"
            scaling.begin()
        case .move(_, let sender):
            reason = "an operator ran `cluster move` on \(members.hostname(sender))"
        }
        roleRequest = nil
        if role == .agent {
            promotion.begin()
            publisher.publishNotReady(mesh: mesh, &context)
            lifecycle.enter(
                .archivingData(generation: cluster.generation, .order(reason)), at: context.now)
        } else if members.votingServers.count > wantedServers {
            // The member keeps running until its removal, so that it can hand over the leadership.
            let departure = LeaveAttempt(
                cluster: cluster, role: .server,
                nonce: context.random.bytes(JoinMessage.nonceCount),
                rejoinGrounds: .order(reason))
            lifecycle.enter(.leaving(departure), at: context.now)
        }
        lifecycle.advance(mesh: mesh, &context)
    }
}
