import ClusterModel
import MeshBase

/// Drives the datastore on this machine through its stages, one host command at a time.
struct Lifecycle: Sendable {
    var stage = Stage.inspecting
    var pending: PendingCommand?
    /// The end of the backoff before the next command.
    var notBefore: BootInstant?
    /// Consecutive failures to start as a new member.
    var startFailures = 0
    /// Whether the start from a grant has outlasted its command, and has not failed.
    var isFirstStartSlow = false
    /// The generation in which older data was last archived.
    var archivedInGeneration: UInt32 = 0
    var lastError: FailureCause = ""
    /// Whether the last inspection failed. The next one that succeeds clears its error.
    var hasInspectionFailed = false
    /// The CA hash of the datastore on this machine that this mesh did not bootstrap.
    var foreignCA: Bytes32?
    /// Bounds the secrets that wait for the host.
    var receivedSecrets = RateLimit()
    /// The last `cluster move` on this machine.
    var move: ServerMoveRun?
    /// The server that has an extra slot for this machine.
    var sponsor: NodeID?
    var leaderPlacement = LeaderPlacement()
    // These two last for one stage.
    var observed = ObservedDatastore()
    var admissions = AdmissionQueue()

    struct PendingCommand: Hashable, Sendable {
        var command: HostCommand
        /// Keeps a hung executor from blocking the node forever.
        var expires: BootInstant
        /// What a slow start is waiting for.
        var progress: String?
    }

    func members(in mesh: MeshView) -> MemberView {
        MemberView(mesh: mesh, stage: stage, observed: observed)
    }

    /// Whether the local datastore responded recently.
    func isResponsive(at now: BootInstant) -> Bool {
        observed.isResponsive(isProbing: pending?.command.isProbe == true, at: now)
    }

    /// Call when a new generation begins, because this node may be its founder.
    mutating func resetBackoff() {
        startFailures = 0
        notBefore = nil
        lastError = ""
    }

    /// The next timer, except for an inspection that is due.
    func deadline(mesh: MeshView) -> BootInstant? {
        var next = earlier(notBefore, pending?.expires)
        let isIdle = pending == nil
        switch stage {
        case .bootstrapping(let run) where mesh.bootstrapping.readyCluster == nil:
            next = earlier(next, run.deadline)
        case .requesting(let attempt):
            next = earlier(next, attempt.sendAt)
            if attempt.target != nil { next = earlier(next, attempt.giveUpAt) }
        case .leaving(let departure) where isIdle:
            next = earlier(next, departure.sendAt)
            if departure.target != nil { next = earlier(next, departure.giveUpAt) }
        case .running where isIdle: next = earlier(next, observed.probeAt)
        case .halted(let cluster) where isIdle && notBefore == nil:
            guard mesh.bootstrapping.readyCluster == cluster else { break }
            next = earlier(next, mesh.startedAt.map { $0 + ClusterTiming.discoveryPeriod })
        default: break
        }
        return earlier(next, earlier(admissions.expiry, move?.deadline))
    }

    /// Reconciles the desired state with the actual state and issues the next command.
    mutating func advance(mesh: MeshView, _ context: inout ClusterContext) {
        guard mesh.isParticipating else { return }
        if let pending, pending.expires <= context.now.boot {
            lastError = "an operation on this machine timed out"
            self.pending = nil
            if case .starting = stage { stage = .inspecting }
        }
        if let wait = notBefore, wait <= context.now.boot { notBefore = nil }
        applyOwnRevocation(mesh: mesh, &context)
        admissions.expire(at: context.now.boot)
        switch stage {
        case .inspecting:
            if pending == nil, notBefore == nil { order(.inspect, &context) }
        case .empty: advanceEmpty(mesh: mesh, &context)
        case .bootstrapping(let run): advanceBootstrap(run, mesh: mesh, &context)
        case .halted(let cluster): advanceHalted(cluster, mesh: mesh, &context)
        case .requesting(let attempt):
            advanceRequest(attempt, mesh: mesh, &context)
        case .starting(let cluster, _):
            // A join can take minutes, so abort it if the cluster has been superseded.
            _ = supersede(cluster, mesh: mesh, &context)
        case .restarting(let cluster, _), .paused(let cluster, _, _):
            guard !supersede(cluster, mesh: mesh, &context) else { return }
            if pending == nil, notBefore == nil {
                shareSecret(mesh: mesh, &context)
                orderRestart(mesh: mesh, &context)
            }
        case .running(let cluster, let role):
            guard !supersede(cluster, mesh: mesh, &context) else { return }
            advanceRunning(role, mesh: mesh, &context)
        case .archivingData(let generation, let grounds):
            if pending == nil, notBefore == nil {
                order(.setAside(generation: generation, grounds), &context)
            }
        case .leaving(let departure): advanceLeaving(departure, mesh: mesh, &context)
        case .alarmed: adoptIfOrdered(mesh: mesh, &context)
        case .retired, .revoked: break
        }
    }

    private mutating func applyOwnRevocation(mesh: MeshView, _ context: inout ClusterContext) {
        let isRevoked = mesh.revoked.contains(mesh.configuration.node)
        if case .revoked = stage, !isRevoked { enter(.inspecting, at: context.now) }
        guard isRevoked, stage.role != nil else { return }
        context.act(.host(.stop(reason: "this machine was revoked")))
        enter(.revoked, at: context.now)
    }

    /// Issues a command that expects a report. At most one is outstanding.
    mutating func order(_ command: HostCommand, _ context: inout ClusterContext) {
        var expires = context.now.boot + ClusterTiming.commandLimit
        // A bootstrap may run until its own deadline.
        if case .found(_, _, let deadline, _) = command { expires = max(expires, deadline) }
        pending = PendingCommand(command: command, expires: expires)
        context.act(.host(command))
    }

    mutating func orderRestart(mesh: MeshView, _ context: inout ClusterContext) {
        order(.restartExisting(servers: members(in: mesh).serverAddresses), &context)
    }

    /// Starts the datastore as the founder, if this machine holds the claim and has time left.
    mutating func foundIfOwner(mesh: MeshView, _ context: inout ClusterContext) {
        guard mesh.bootstrapping.phase == .starting, mesh.bootstrapping.isOwner,
            let deadline = mesh.bootstrapping.startDeadline, context.now.boot < deadline,
            let identity = mesh.hostIdentity
        else { return }
        let generation = mesh.bootstrapping.generation
        stage = .bootstrapping(BootstrapRun(generation: generation, deadline: deadline))
        order(
            .found(
                identity, generation: generation, deadline: deadline,
                source: mesh.bootstrapping.appointedSource ?? .empty), &context)
    }

    private mutating func advanceEmpty(mesh: MeshView, _ context: inout ClusterContext) {
        guard pending == nil, notBefore == nil else { return }
        if let cluster = mesh.bootstrapping.readyCluster {
            stage = .requesting(JoinAttempt(cluster: cluster))
            advance(mesh: mesh, &context)
            return
        }
        // Consensus waits for an abandoned start's data to be archived, even if the start created
        // none.
        // An appointed founder may have the remains of a join.
        let isBlocked =
            mesh.bootstrapping.phase == .refused && mesh.bootstrapping.appointedSource != nil
        if mesh.bootstrapping.phase == .fenced || isBlocked, !mesh.bootstrapping.isOwner,
            archivedInGeneration != mesh.bootstrapping.generation
        {
            let reason = "the bootstrap on this machine was abandoned"
            order(
                .setAside(generation: mesh.bootstrapping.generation &- 1, .order(reason)), &context)
            return
        }
        foundIfOwner(mesh: mesh, &context)
    }

    mutating func advanceRunning(
        _ role: DatastoreRole, mesh: MeshView, _ context: inout ClusterContext
    ) {
        let now = context.now
        guard pending == nil else { return }
        let isProbeDue = observed.probeAt.map { $0 <= now.boot } ?? false
        // A steady stream of requests must not starve the health probe.
        if isProbeDue, let last = observed.lastResponseAt,
            now.boot - last > ClusterTiming.silenceLimit
        {
            return probe(mesh: mesh, &context)
        }
        if let move = admissions.handover.take() {
            return order(.moveLeader(move), &context)
        }
        if role == .server, let leaver = admissions.dequeueRemoval(at: now.boot) {
            order(
                .expel(leaver.identity, nonce: leaver.nonce, reason: leaver.reason.rawValue),
                &context)
            return
        }
        if role == .server,
            let admission = admissions.dequeueAdmission(
                members: members(in: mesh), extraServer: move?.extraServer, &context)
        {
            order(.admit(admission), &context)
            return
        }
        if let stalled = members(in: mesh).memberToEvict(at: now.boot) {
            observed.incomplete.removeAll { $0.id == stalled.id }
            order(.evict(memberID: stalled.id), &context)
            return
        }
        if isProbeDue { probe(mesh: mesh, &context) }
    }

    private mutating func probe(mesh: MeshView, _ context: inout ClusterContext) {
        shareSecret(mesh: mesh, &context)
        observed.probeStartedAt = context.now.boot
        let own = mesh.configuration
        let site = own.kind.isKubernetes ? mesh.siteMap.sites[own.node] : nil
        let command = HostCommand.probe(
            servers: members(in: mesh).serverAddresses, site: site,
            isSiteExplicit: site != nil && mesh.siteFacts[own.node]?.name != nil)
        order(command, &context)
    }

    /// Stops the datastore and moves its data to a backup directory.
    mutating func abandon(_ generation: UInt32, _ reason: String, _ context: inout ClusterContext) {
        context.act(.host(.stop(reason: reason)))
        lastError = FailureCause(reason)
        enter(.archivingData(generation: generation, .order(reason)), at: context.now)
        order(.setAside(generation: generation, .order(reason)), &context)
    }

    /// Yields to a certified cluster of a later generation, and raises an alarm on any other
    /// mismatch. Returns whether the stage changed.
    private mutating func supersede(
        _ cluster: ClusterIdentity, mesh: MeshView, _ context: inout ClusterContext
    ) -> Bool {
        // Only a reset ends a ready generation, and it discards that generation's cluster.
        if mesh.bootstrapping.generation > cluster.generation,
            mesh.bootstrapping.readyCluster == nil
        {
            abandon(cluster.generation, "the bootstrap was reset", &context)
            return true
        }
        guard let ready = mesh.bootstrapping.readyCluster, ready != cluster else { return false }
        if ready.generation > cluster.generation || mesh.bootstrapping.isChosen {
            abandon(
                cluster.generation,
                mesh.bootstrapping.isChosen
                    ? "an operator chose to keep another cluster"
                    : "a later bootstrap was certified", &context)
            return true
        }
        let reason =
            "the datastore on this machine does not belong to the certified cluster; move its "
            + "state directory elsewhere to join, or use another token"
        context.act(.host(.stop(reason: reason)))
        context.act(.alarm(reason))
        enter(.alarmed(reason), at: context.now)
        return true
    }

    /// Changes the stage and clears the previous stage's state.
    mutating func enter(_ next: Stage, at now: Now) {
        stage = next
        if case .running = next { sponsor = nil }
        pending = nil
        notBefore = nil
        observed = ObservedDatastore(probeAt: now.boot)
        admissions = AdmissionQueue()
        leaderPlacement.restartWait()
    }
}
