import MeshBase
import NetAddress

/// A state machine without I/O that bootstraps, joins and monitors one node's datastore.
///
/// Inputs come from bootstrap consensus (`foundingChanged`), the mesh (`membershipChanged`,
/// `factChanged`), other coordinators (`receive`) and the host (`hostReported`). Each input updates
/// the state; the lifecycle then reconciles the desired and actual state and issues
/// at most one command. The design is level-triggered, so a lost event only causes a delay.
///
///     inspecting -> empty -> founding -> running (founder)
///                        \-> requesting -> starting -> running (joined) <-> restarting <-> paused
///     any -> archivingData -> empty
///     running -> leaving -> retired, or restarting if it is canceled
///     any stage with data -> revoked
///     running, restarting -> leaving -> archivingData (to rejoin)
///
/// The coordinator only connects its parts, each of which owns its state: ``MeshView``, ``Lifecycle``
/// with its ``AdmissionQueue`` and ``ObservedDatastore``, ``HealthMonitor``, ``JoinProgress``,
/// ``PromotionTimer``, ``ScalingProgress``, ``LeaderHandover``, ``RaftPortGate`` and ``FactPublisher``.
///
/// The founder discloses nothing that lets another machine join (CA, address, grant) before `ready`
/// is certified: only `running` servers of the certified cluster serve requests and publish facts.
package struct ClusterCoordinator: Sendable {
    private(set) var mesh: MeshView
    var lifecycle = Lifecycle()
    private(set) var health = HealthMonitor()
    private(set) var promotion = PromotionTimer()
    var scaling = ScalingProgress()
    private(set) var joinProgress = JoinProgress()
    private(set) var handover = LeaderHandover()
    private(set) var publisher = FactPublisher()
    private(set) var raftPort: RaftPortGate = RaftPortGate()

    package init(configuration: ClusterConfiguration) {
        mesh = MeshView(configuration: configuration)
    }

    // MARK: - Inputs

    /// Handles a change in bootstrap consensus. May be called with an unchanged summary.
    package mutating func foundingChanged(
        _ summary: FoundingSummary, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        if summary.generation > mesh.founding.generation { lifecycle.resetBackoff() }
        mesh.founding = summary
        mesh.owners = members.assignOwners()
        step(at: now, random: &random, into: &actions)
    }

    /// Replaces the list of known nodes, which includes this one.
    package mutating func membershipChanged(
        _ list: [ClusterPeer], at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        mesh.replacePeers(with: list, at: now.boot)
        mesh.owners = members.assignOwners()
        step(at: now, random: &random, into: &actions)
    }

    /// Replaces the set of revoked nodes. Ready servers remove these from the datastore, so the set
    /// must not contain nodes that are only pending.
    package mutating func revocationsChanged(
        _ nodes: Set<NodeID>, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        mesh.replaceRevoked(with: nodes, at: now.boot)
        applyAdminLog(at: now.boot)
        step(at: now, random: &random, into: &actions)
    }

    /// Replaces the set of forgotten nodes. Ready servers remove those that are down.
    mutating func forgottenChanged(
        _ nodes: Set<NodeID>, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        mesh.forgotten = nodes
        applyAdminLog(at: now.boot)
        step(at: now, random: &random, into: &actions)
    }

    /// Replaces the number of servers that the admin log sets.
    mutating func serverTargetChanged(
        _ target: ServerTarget?, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        mesh.serverTarget = target
        step(at: now, random: &random, into: &actions)
    }

    mutating func evidenceChanged(
        _ evidence: RosterEvidence, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        mesh.evidence = evidence
        step(at: now, random: &random, into: &actions)
    }

    /// Asks a server to take the datastore's leadership from `nodes`. Repeat the call until
    /// ``isLeaderMoved`` is set.
    package mutating func moveLeader(
        from nodes: [NodeID], at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        guard
            let (server, message) = handover.advance(
                from: nodes, members: members, at: now.boot, random: &random)
        else { return }
        guard server == configuration.node else {
            return actions.append(.send(to: server, message.encoded))
        }
        _ = lifecycle.admissions.handleHandover(
            handover.nonce, of: nodes, from: server, members: members,
            pending: lifecycle.pending?.command, at: now.boot, into: &actions)
        step(at: now, random: &random, into: &actions)
    }

    /// Handles a change in the ledger bucket `cluster`. `value` is `nil` for a deleted entry.
    package mutating func factChanged(
        owner: NodeID, key: String, value: [UInt8]?, at now: Now,
        random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        // An entry that is read at a start or during a join may be years old.
        let isRunning = mesh.confirmedList != nil || !isParticipating || lifecycle.stage == .retired
        var maintenance = mesh.maintenance
        maintenance.note(key: key, value: value, of: owner, at: now.boot) {
            isRunning && mesh.livenessPeriods[owner] != nil && members.votingServers.contains(owner)
        }
        mesh.maintenance = maintenance
        let ownConflict = mesh.conflicts[configuration.node]
        do throws(DecodingFailure) {
            guard
                try mesh.storeFact(
                    owner: owner, key: key, value: value, at: now.boot, into: &actions)
            else { return }
        } catch {
            actions.append(.dropped(.malformed))
            return
        }
        if key == ClusterFactKey.members {
            mesh.owners = members.assignOwners()
            if let own = mesh.memberFacts[configuration.node] { raftPort.noteStored(own.members) }
        }
        if key == ClusterFactKey.role, members.isProbeOutdated(byRoleOf: owner) {
            lifecycle.observed.noteChange(at: now.boot)
        }
        // An earlier run may have published a conflict that has been resolved since.
        if mesh.conflicts[configuration.node] != ownConflict, lifecycle.stage != .inspecting,
            !lifecycle.stage.isAlarmed
        {
            publisher.clearConflict(mesh: mesh, into: &actions)
        }
        step(at: now, random: &random, into: &actions)
    }

    /// Handles a join protocol message. The tunnel has authenticated `sender`.
    package mutating func receive(
        _ message: [UInt8], from sender: NodeID, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        guard let message = try? JoinMessage(decoding: message) else {
            actions.append(.dropped(.malformed))
            return
        }
        guard isParticipating || message == .handedOver(nonce: handover.nonce) else {
            actions.append(.dropped(.notTakingPart))
            return
        }
        guard sender != configuration.node, let peer = mesh.peers[sender] else {
            actions.append(.dropped(.unknownSender))
            return
        }
        let pending = lifecycle.pending?.command
        let refusal: ClusterDropReason? =
            switch message {
            case .request(let request):
                lifecycle.admissions.take(
                    request, from: peer, members: members, pending: pending, at: now, into: &actions
                )
            case .part(let part): lifecycle.take(part, from: sender, preference: configuration.role)
            case .wait(let nonce, let reason):
                lifecycle.handleWait(nonce, reason, from: sender, at: now, random: &random)
            case .refusal(let nonce, let reason):
                lifecycle.handleRejection(nonce, reason, from: sender, at: now, random: &random)
            case .confirm(let nonce, let memberID):
                lifecycle.handleConfirm(nonce, memberID, from: sender, at: now)
            case .leave(let nonce):
                lifecycle.admissions.handleLeave(
                    nonce, from: peer, members: members, roster(at: now.boot), pending: pending,
                    into: &actions)
            case .left(let nonce): lifecycle.handleLeft(nonce, from: sender)
            case .handOver(let nonce, let nodes):
                lifecycle.admissions.handleHandover(
                    nonce, of: nodes, from: sender, members: members, pending: pending,
                    at: now.boot, into: &actions)
            case .handedOver(let nonce): handover.finish(nonce, from: sender, at: now.boot)
            case .changeRole(let role):
                lifecycle.changeRole(
                    to: role, for: sender, mesh: mesh, roster(at: now.boot), at: now,
                    random: &random)
            case .secret(let sealed):
                lifecycle.handleSecret(
                    sealed, from: sender, mesh: mesh, at: now.boot, into: &actions)
            }
        if let refusal {
            actions.append(.dropped(refusal))
            return
        }
        step(at: now, random: &random, into: &actions)
    }

    /// Handles expired timers.
    package mutating func timeout(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        step(at: now, random: &random, into: &actions)
    }

    /// Handles the result of a host command, or an unsolicited datastore event.
    ///
    /// A report that matches no outstanding command belongs to an interrupted one and is dropped.
    /// `exited` and `secretSealed` need no outstanding command.
    package mutating func hostReported(
        _ report: HostReport, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        if case .exited(let reason) = report {
            handleExit(reason, at: now, random: &random, into: &actions)
        } else if case .secretSealed(let sealed, let node) = report {
            lifecycle.sendSecret(sealed, to: node, mesh: mesh, into: &actions)
        } else if case .stillStarting(let reason) = report, lifecycle.pending != nil {
            lifecycle.pending?.progress = reason
        } else if let command = lifecycle.pending?.command, report.answers(command) {
            finishCommand(with: report, at: now, random: &random, into: &actions)
        } else {
            actions.append(.dropped(.unexpected))
            return
        }
        step(at: now, random: &random, into: &actions)
    }

    /// Starts to leave. `cluster status` shows the progress.
    package mutating func leave(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) throws(Obstacle) {
        try lifecycle.leave(roster(revoked: mesh.revoked, at: now.boot), at: now, random: &random)
        publisher.publishNotReady(mesh: mesh, isLeaving: true, into: &actions)
        step(at: now, random: &random, into: &actions)
    }

    /// Starts to replace this machine's data with a copy from the other servers.
    package mutating func rejoin(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) throws(Obstacle) {
        try lifecycle.rejoin(
            mesh: mesh, roster(at: now.boot), at: now, random: &random, into: &actions)
        step(at: now, random: &random, into: &actions)
    }

    /// Starts to remove a dead member or agent from the datastore.
    ///
    /// - Parameter text: its datastore name, or its hostname if that is unique.
    /// - Returns: its datastore name.
    package mutating func remove(
        machine text: String, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) throws(ClusterRemoveError) -> String {
        let removal = try lifecycle.admissions.remove(
            machine: text, members: members, roster(at: now.boot),
            pending: lifecycle.pending?.command,
            random: &random)
        if removal.isQueued { step(at: now, random: &random, into: &actions) }
        return removal.name
    }

    // MARK: - Connecting the parts

    private mutating func finishCommand(
        with report: HostReport, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        health.note(report)
        raftPort.note(report)
        if case .moveLeader(let move) = lifecycle.pending?.command,
            case .revocation(let requester, let nonce) = move.cause
        {
            if requester == configuration.node {
                _ = handover.finish(nonce, from: requester, at: now.boot)
            } else {
                lifecycle.admissions.answer(requester, .handedOver(nonce: nonce), into: &actions)
            }
        }
        if case .adopt = lifecycle.pending?.command, report == .dataSetAside {
            lifecycle.lastError = ""
            publisher.clearConflict(mesh: mesh, into: &actions)
        }
        let isProbed = lifecycle.finishCommand(
            with: report, mesh: mesh, at: now, random: &random, into: &actions)
        mesh.owners = members.assignOwners()
        if case .startFailed(.dataLost, let cause) = report,
            case .restarting(let cluster, let role) = lifecycle.stage,
            mesh.hasRun(for: ClusterTiming.rejoinDelay, at: now.boot),
            roster(at: now.boot).obstacle(to: .replaceLostData) == nil
        {
            lifecycle.beginRejoin(
                cluster, role, .proof(cause.text), at: now, random: &random, into: &actions)
        }
        if isProbed {
            applyAdminLog(at: now.boot)
            publisher.publishProbeResult(members, into: &actions)
            lifecycle.placeLeader(mesh: mesh, at: now.boot)
        }
        guard case .inspected(let local) = report else { return }
        if case .leaving = lifecycle.stage { return }
        mesh.startedAt = mesh.startedAt ?? now.boot
        if case .foreign(let caHash) = local {
            publisher.publishConflict(caHash, into: &actions)
        } else {
            publisher.clearConflict(mesh: mesh, into: &actions)
        }
    }

    private mutating func handleExit(
        _ reason: FailureCause, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        let stage = lifecycle.stage
        lifecycle.handleExit(reason, at: now, random: &random, into: &actions)
        guard case .running = stage else { return }
        publisher.publishNotReady(mesh: mesh, into: &actions)
        health.update(members, at: now.boot)
        health.noteExit()
    }

    /// Runs after every input.
    private mutating func step(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        mesh.firstStepAt = mesh.firstStepAt ?? now.boot
        mesh.isDiscovering = !mesh.hasRun(for: ClusterTiming.discoveryPeriod, at: now.boot)
        let wasAlarmed = lifecycle.stage.isAlarmed
        if let due = lifecycle.move?.deadline, due <= now.boot {
            lifecycle.advanceMove(
                mesh: mesh, roster(at: now.boot), at: now, random: &random, into: &actions)
        }
        lifecycle.advance(mesh: mesh, at: now, random: &random, into: &actions)
        if lifecycle.stage.isAlarmed, !wasAlarmed {
            publisher.publishNotReady(mesh: mesh, into: &actions)
        }
        mesh.confirmedList = members.confirmedList
        promoteIfDue(at: now, random: &random, into: &actions)
        scale(at: now, random: &random, into: &actions)
        // Retract a "ready" fact that this run has not confirmed, and a departure that has ended.
        let isLeaving = if case .leaving = lifecycle.stage { true } else { false }
        if let fact = mesh.roleFacts[configuration.node], !members.isServing,
            fact.isReady || fact.isLeaving && !isLeaving && lifecycle.stage.joinedRole != nil
        {
            publisher.publishNotReady(mesh: mesh, isLeaving: isLeaving, into: &actions)
        }
        if case .retired = lifecycle.stage { publisher.clearAgentRole(mesh: mesh, into: &actions) }
        health.update(members, at: now.boot)
        health.note(lifecycle.viewPhase(mesh), isServing: members.isServing, at: now.boot)
        let role = lifecycle.stage.joinedRole

        if let status = joinProgress.update(
            lifecycle, mesh: mesh, isBeingPromoted: isBeingPromoted, at: now.boot)
        {
            if role != nil { promotion.finish() }
            publisher.publish(status, role: role, mesh: mesh, into: &actions)
        }
    }

    private mutating func promoteIfDue(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        let isListed = members.isAgentListedAsVoter
        let isCandidate = isListed || isPromotionCandidate(at: now.boot)
        let isSuccessor =
            isListed || isCandidate && members.slotSuccessors.contains(configuration.node)
        guard
            promotion.update(
                isCandidate: isCandidate, isIdle: lifecycle.pending == nil,
                isSuccessor: isSuccessor, at: now.boot)
        else { return }
        beginPromotion(at: now, random: &random, into: &actions)
    }

    private mutating func scale(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        guard mesh.serverTarget != nil || scaling.due != nil else { return }
        if mesh.isScaling, members.isTargetReportedReached {
            mesh.reachedTarget = mesh.serverTarget
        }
        let next =
            members.mayTakeScalingStep(at: now.boot) ? roster(at: now.boot).scalingStep : nil
        if next == .done, members.isReadyServer { mesh.reachedTarget = mesh.serverTarget }
        let role: DatastoreRole = lifecycle.stage.role == .server ? .agent : .server
        let isSelected =
            next == .change(RoleChange(configuration.node, to: role))
            && lifecycle.move?.state != .running
        if scaling.update(isSelected: isSelected, isIdle: lifecycle.pending == nil, at: now.boot) {
            if role == .server {
                beginPromotion(at: now, random: &random, into: &actions)
            } else {
                lifecycle.beginDemotion(
                    because: "an operator ran `cluster scale`", mesh: mesh, at: now, random: &random
                )
                lifecycle.advance(mesh: mesh, at: now, random: &random, into: &actions)
            }
        }
        scaling.finishIfSettled(members)
        if let fact = scaling.fact(members) { publisher.publish(fact, mesh: mesh, into: &actions) }
    }

    private mutating func beginPromotion(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        promotion.begin()
        publisher.publishNotReady(mesh: mesh, into: &actions)
        let reason = "this agent is being promoted to server"
        lifecycle.enter(
            .archivingData(generation: mesh.founding.generation, .order(reason)), at: now)
        lifecycle.advance(mesh: mesh, at: now, random: &random, into: &actions)
    }

    private func isPromotionCandidate(at now: BootInstant) -> Bool {
        guard case .running(let cluster, .agent) = lifecycle.stage, configuration.role != .agent,
            mesh.founding.readyCluster == cluster, lifecycle.observed.last != nil,
            // Cheap check first: this runs on every input, and the roster scans all machines.
            members.knownMembers.count < wantedServers
        else { return false }
        return roster(at: now).agentPromotion == .promotionCandidate(configuration.node)
    }

    /// Whether this former agent is joining as a server, by promotion or by `cluster move`.
    var isBeingPromoted: Bool {
        (promotion.isBeingPromoted || lifecycle.sponsor != nil) && lifecycle.stage.joinedRole == nil
    }

    var members: MemberView { lifecycle.members(in: mesh) }
}
