import ClusterModel
import MeshBase
import NetAddress

/// A state machine without I/O that bootstraps, joins and monitors one node's datastore.
///
/// Inputs come from bootstrap consensus (`bootstrapChanged`), the mesh (`membershipChanged`,
/// `factChanged`), other coordinators (`receive`) and the host (`hostReported`). Each input updates
/// the state; the lifecycle then reconciles the desired and actual state and issues
/// at most one command. The design is level-triggered, so a lost event only causes a delay.
///
///     inspecting -> empty -> bootstrapping -> running (founder)
///                        \-> requesting -> starting -> running (joined) <-> restarting <-> paused
///     any -> archivingData -> empty
///     running -> leaving -> retired, or restarting if it is canceled
///     any stage with data -> revoked
///     running, restarting -> leaving -> archivingData (to rejoin)
///
/// The coordinator only connects its parts, each of which owns its state: ``MeshView``, ``Lifecycle``
/// with its ``AdmissionQueue`` and ``ObservedDatastore``, ``HealthMonitor``, ``JoinProgress``,
/// ``Planner``, ``PromotionTimer``, ``ScalingProgress``, ``LeaderHandover``, ``RaftPortGate`` and
/// ``FactPublisher``.
///
/// The founder discloses nothing that lets another machine join (CA, address, grant) before `ready`
/// is certified: only `running` servers of the certified cluster serve requests and publish facts.
package struct ClusterCoordinator: Sendable {
    var mesh: MeshView
    var lifecycle = Lifecycle()
    private(set) var health = HealthMonitor()
    var planner: Planner = Planner()
    var roleRequest: RoleRequest?
    var promotion = PromotionTimer()
    var scaling = ScalingProgress()
    private(set) var joinProgress = JoinProgress()
    private(set) var handover = LeaderHandover()
    var publisher = FactPublisher()
    private(set) var raftPort: RaftPortGate = RaftPortGate()

    package init(configuration: ClusterConfiguration) {
        mesh = MeshView(configuration: configuration)
    }

    // MARK: - Inputs

    /// Handles a change in bootstrap consensus. May be called with an unchanged summary.
    package mutating func bootstrapChanged(
        _ summary: BootstrapSummary, _ context: inout ClusterContext
    ) {
        if summary.generation > mesh.bootstrapping.generation { lifecycle.resetBackoff() }
        mesh.bootstrapping = summary
        mesh.owners = members.assignOwners()
        step(&context)
    }

    /// Replaces the list of known nodes, which includes this one.
    package mutating func membershipChanged(_ list: [ClusterPeer], _ context: inout ClusterContext)
    {
        mesh.replacePeers(with: list, at: context.now.boot)
        mesh.owners = members.assignOwners()
        step(&context)
    }

    /// Replaces the set of revoked nodes. Ready servers remove these from the datastore, so the set
    /// must not contain nodes that are only pending.
    package mutating func revocationsChanged(_ nodes: Set<NodeID>, _ context: inout ClusterContext)
    {
        mesh.replaceRevoked(with: nodes, at: context.now.boot)
        applyAdminLog(at: context.now.boot)
        step(&context)
    }

    /// Replaces the set of forgotten nodes. Ready servers remove those that are down.
    mutating func forgottenChanged(_ nodes: Set<NodeID>, _ context: inout ClusterContext) {
        mesh.forgotten = nodes
        applyAdminLog(at: context.now.boot)
        step(&context)
    }

    /// Replaces the number of servers that the admin log sets.
    mutating func serverTargetChanged(_ target: ServerTarget?, _ context: inout ClusterContext) {
        mesh.serverTarget = target
        step(&context)
    }

    mutating func evidenceChanged(_ evidence: RosterEvidence, _ context: inout ClusterContext) {
        mesh.evidence = evidence
        step(&context)
    }

    /// Asks a server to take the datastore's leadership from `nodes`. Repeat the call until
    /// ``isLeaderMoved`` is set.
    package mutating func moveLeader(from nodes: [NodeID], _ context: inout ClusterContext) {
        guard
            let (server, message) = handover.advance(
                from: nodes, members: members, at: context.now.boot, random: &context.random)
        else { return }
        guard server == configuration.node else {
            return context.act(.send(to: server, message.encoded))
        }
        _ = lifecycle.admissions.handleHandover(
            handover.nonce, of: nodes, from: server, members: members,
            pending: lifecycle.pending?.command, &context)
        step(&context)
    }

    /// Handles a change in the ledger bucket `cluster`. `value` is `nil` for a deleted entry.
    package mutating func factChanged(
        owner: NodeID, key: String, value: [UInt8]?, _ context: inout ClusterContext
    ) {
        // An entry that is read at a start or during a join may be years old.
        let isRunning = mesh.confirmedList != nil || !isParticipating || lifecycle.stage == .retired
        var maintenance = mesh.maintenance
        maintenance.note(key: key, value: value, of: owner, at: context.now.boot) {
            isRunning && mesh.livenessPeriods[owner] != nil && members.votingServers.contains(owner)
        }
        mesh.maintenance = maintenance
        let ownConflict = mesh.conflicts[configuration.node]
        do throws(DecodingFailure) {
            guard
                try mesh.storeFact(owner: owner, key: key, value: value, &context)
            else { return }
        } catch {
            context.act(.dropped(.malformed))
            return
        }
        if key == ClusterFactKey.members {
            mesh.owners = members.assignOwners()
            if let own = mesh.memberFacts[configuration.node] { raftPort.noteStored(own.members) }
        }
        if key == ClusterFactKey.role, members.isProbeOutdated(byRoleOf: owner) {
            lifecycle.observed.noteChange(at: context.now.boot)
        }
        // An earlier run may have published a conflict that has been resolved since.
        if mesh.conflicts[configuration.node] != ownConflict, lifecycle.stage != .inspecting,
            !lifecycle.stage.isAlarmed
        {
            publisher.clearConflict(mesh: mesh, &context)
        }
        step(&context)
    }

    /// Handles a join protocol message. The tunnel has authenticated `sender`.
    package mutating func receive(
        _ message: [UInt8], from sender: NodeID, _ context: inout ClusterContext
    ) {
        let now = context.now
        guard let message = try? JoinMessage(decoding: message) else {
            context.act(.dropped(.malformed))
            return
        }
        guard isParticipating || message == .handedOver(nonce: handover.nonce) else {
            context.act(.dropped(.notTakingPart))
            return
        }
        guard sender != configuration.node, let peer = mesh.peers[sender] else {
            context.act(.dropped(.unknownSender))
            return
        }
        let pending = lifecycle.pending?.command
        let refusal: ClusterDropReason? =
            switch message {
            case .request(let request):
                lifecycle.admissions.take(
                    request, from: peer, members: members, pending: pending, &context)
            case .part(let part): lifecycle.take(part, from: sender, preference: configuration.role)
            case .wait(let nonce, let reason):
                lifecycle.handleWait(nonce, reason, from: sender, at: now, random: &context.random)
            case .refusal(let nonce, let reason):
                lifecycle.handleRejection(
                    nonce, reason, from: sender, at: now, random: &context.random)
            case .confirm(let nonce, let memberID):
                lifecycle.handleConfirm(nonce, memberID, from: sender, at: now)
            case .leave(let nonce):
                lifecycle.admissions.handleLeave(
                    nonce, from: peer, members: members, roster(at: now.boot), pending: pending,
                    &context)
            case .left(let nonce): lifecycle.handleLeft(nonce, from: sender)
            case .handOver(let nonce, let nodes):
                lifecycle.admissions.handleHandover(
                    nonce, of: nodes, from: sender, members: members, pending: pending, &context)
            case .handedOver(let nonce): handover.finish(nonce, from: sender, at: now.boot)
            case .changeRole(let role): requestRole(role, from: sender, at: now.boot)
            case .secret(let sealed):
                lifecycle.handleSecret(sealed, from: sender, mesh: mesh, &context)
            }
        if let refusal {
            context.act(.dropped(refusal))
            return
        }
        step(&context)
    }

    /// Handles expired timers.
    package mutating func timeout(_ context: inout ClusterContext) {
        step(&context)
    }

    /// Handles the result of a host command, or an unsolicited datastore event.
    ///
    /// A report that matches no outstanding command belongs to an interrupted one and is dropped.
    /// `exited` and `secretSealed` need no outstanding command.
    package mutating func hostReported(_ report: HostReport, _ context: inout ClusterContext) {
        if case .exited(let reason) = report {
            handleExit(reason, &context)
        } else if case .secretSealed(let sealed, let node) = report {
            lifecycle.sendSecret(sealed, to: node, mesh: mesh, &context)
        } else if case .stillStarting(let reason) = report, lifecycle.pending != nil {
            lifecycle.pending?.progress = reason
        } else if let command = lifecycle.pending?.command, report.answers(command) {
            finishCommand(with: report, &context)
        } else {
            context.act(.dropped(.unexpected))
            return
        }
        step(&context)
    }

    /// Starts to leave. `cluster status` shows the progress.
    package mutating func leave(_ context: inout ClusterContext) throws(Obstacle) {
        try lifecycle.leave(
            roster(revoked: mesh.revoked, at: context.now.boot), drains: members.runsPods,
            at: context.now,
            random: &context.random)
        publisher.publishNotReady(mesh: mesh, isLeaving: true, &context)
        step(&context)
    }

    /// Starts to replace this machine's data with a copy from the other servers.
    package mutating func rejoin(_ context: inout ClusterContext) throws(Obstacle) {
        try lifecycle.rejoin(mesh: mesh, roster(at: context.now.boot), &context)
        step(&context)
    }

    /// Starts to remove a dead member or agent from the datastore.
    ///
    /// - Parameter text: its datastore name, or its hostname if that is unique.
    /// - Returns: its datastore name.
    package mutating func remove(machine text: String, _ context: inout ClusterContext)
        throws(ClusterRemoveError) -> String
    {
        let removal = try lifecycle.admissions.remove(
            machine: text, members: members, roster(at: context.now.boot),
            pending: lifecycle.pending?.command,
            random: &context.random)
        if removal.isQueued { step(&context) }
        return removal.name
    }

    // MARK: - Connecting the parts

    private mutating func finishCommand(with report: HostReport, _ context: inout ClusterContext) {
        let now = context.now
        health.note(report)
        raftPort.note(report)
        if case .step(let step) = lifecycle.pending?.command {
            planner.finish(step, with: report, at: now.boot)
            // The next probe shows the Node without its cordon.
            if step == .uncordon { lifecycle.observed.noteChange(at: now.boot) }
        }
        if case .moveLeader(let move) = lifecycle.pending?.command,
            case .revocation(let requester, let nonce) = move.cause
        {
            if requester == configuration.node {
                _ = handover.finish(nonce, from: requester, at: now.boot)
            } else {
                lifecycle.admissions.answer(requester, .handedOver(nonce: nonce), &context)
            }
        }
        if case .adopt = lifecycle.pending?.command, report == .dataSetAside {
            lifecycle.lastError = ""
            publisher.clearConflict(mesh: mesh, &context)
        }
        let isProbed = lifecycle.finishCommand(with: report, mesh: mesh, &context)
        mesh.owners = members.assignOwners()
        if case .startFailed(.dataLost, let cause) = report,
            case .restarting(let cluster, let role) = lifecycle.stage,
            mesh.hasRun(for: ClusterTiming.rejoinDelay, at: now.boot),
            roster(at: now.boot).obstacle(to: .replaceLostData) == nil
        {
            lifecycle.beginRejoin(cluster, role, .proof(cause.text), &context)
        }
        if isProbed {
            applyAdminLog(at: now.boot)
            publisher.publishProbeResult(members, &context)
            lifecycle.placeLeader(mesh: mesh, at: now.boot)
        }
        guard case .inspected(let local) = report else { return }
        if case .leaving = lifecycle.stage { return }
        mesh.startedAt = mesh.startedAt ?? now.boot
        if case .foreign(let caHash) = local {
            publisher.publishConflict(caHash, &context)
        } else {
            publisher.clearConflict(mesh: mesh, &context)
        }
    }

    private mutating func handleExit(_ reason: FailureCause, _ context: inout ClusterContext) {
        let stage = lifecycle.stage
        lifecycle.handleExit(reason, &context)
        guard case .running = stage else { return }
        publisher.publishNotReady(mesh: mesh, &context)
        health.update(members, at: context.now.boot)
        health.noteExit()
    }

    /// Runs after every input.
    private mutating func step(_ context: inout ClusterContext) {
        let now = context.now
        mesh.firstStepAt = mesh.firstStepAt ?? now.boot
        mesh.isDiscovering = !mesh.hasRun(for: ClusterTiming.discoveryPeriod, at: now.boot)
        let wasAlarmed = lifecycle.stage.isAlarmed
        if let due = lifecycle.move?.deadline, due <= now.boot {
            advanceMove(&context)
        }
        lifecycle.advance(mesh: mesh, &context)
        if lifecycle.stage.isAlarmed, !wasAlarmed {
            publisher.publishNotReady(mesh: mesh, &context)
        }
        mesh.confirmedList = members.confirmedList
        plan(&context)
        // Retract a "ready" fact that this run has not confirmed, and a departure that has ended.
        let isLeaving = if case .leaving = lifecycle.stage { true } else { false }
        if let fact = mesh.roleFacts[configuration.node], !members.isServing,
            fact.isReady || fact.isLeaving && !isLeaving && lifecycle.stage.joinedRole != nil
        {
            publisher.publishNotReady(mesh: mesh, isLeaving: isLeaving, &context)
        }
        if case .retired = lifecycle.stage { publisher.clearAgentRole(mesh: mesh, &context) }
        health.update(members, at: now.boot)
        health.note(lifecycle.viewPhase(mesh), isServing: members.isServing, at: now.boot)
        let role = lifecycle.stage.joinedRole

        if let status = joinProgress.update(
            lifecycle, mesh: mesh, isBeingPromoted: isBeingPromoted, at: now.boot)
        {
            if role != nil { promotion.finish() }
            publisher.publish(status, role: role, mesh: mesh, &context)
        }
    }

    /// Whether this former agent is joining as a server, by promotion or by `cluster move`.
    var isBeingPromoted: Bool {
        (promotion.isBeingPromoted || lifecycle.sponsor != nil) && lifecycle.stage.joinedRole == nil
    }

    var members: MemberView { lifecycle.members(in: mesh) }
}
