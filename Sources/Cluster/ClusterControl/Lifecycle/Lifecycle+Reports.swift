import ClusterModel
import MeshBase

extension Lifecycle {

    /// Handles the result of the pending command. Returns whether a probe's result must be published.
    mutating func finishCommand(
        with report: HostReport, mesh: MeshView, _ context: inout ClusterContext
    ) -> Bool {
        let now = context.now
        pending = nil
        switch report {
        case .inspected(let local):
            if case .leaving = stage { break }
            if hasInspectionFailed { lastError = "" }
            hasInspectionFailed = false
            handleInspection(local, &context)
        case .founded(let cluster, let facts):
            guard case .bootstrapping(var run) = stage else { break }
            run.cluster = cluster
            run.facts = facts
            stage = .bootstrapping(run)
            context.act(.bootstrapReady(caHash: cluster.caHash, facts: facts))
        case .bootstrapFailed(_, let reason):
            guard case .bootstrapping = stage else { break }
            lastError = reason
            stage = .inspecting
            notBefore = now.boot + ClusterTiming.bootstrapRetry
            context.act(.bootstrapFailed(reason: reason.text))
        case .dataSetAside:
            archivedInGeneration = mesh.bootstrapping.generation
            foreignCA = nil
            // It would look like a failure of the new cluster.
            if mesh.bootstrapping.appointedSource != nil { lastError = "" }
            enter(.empty, at: now)
        case .requestMade(let bytes):
            guard case .requesting(var attempt) = stage else { break }
            guard !bytes.isEmpty, bytes.count <= JoinMessage.requestLimit else {
                lastError = "the certificate request is too large for a message"
                notBefore = now.boot + context.random.duration(in: ClusterTiming.fullRetryRange)
                break
            }
            attempt.signingRequest = bytes
            stage = .requesting(attempt)
        case .admitted(let joiner, _, _, _) where mesh.revoked.contains(joiner):
            observed.noteChange(at: now.boot)
        case .admitted, .postponed, .refused, .mustConfirm, .expelled:
            if admissions.finish(report, &context) {
                observed.noteChange(at: now.boot)
            }
        case .running(let cluster, let role):
            lastError = ""
            startFailures = 0
            isFirstStartSlow = false
            enter(.running(cluster, role), at: now)
        case .startFailed(let failure, let reason):
            handleStartFailure(failure, reason, at: now, random: &context.random)
        case .paused(let kind, let reason):
            guard let (cluster, role) = stage.membership else { break }
            stage = .paused(cluster, role, kind)
            lastError = FailureCause(reason, fault: kind == .damaged ? .differentData : nil)
            notBefore = now.boot + context.random.duration(in: ClusterTiming.restartRange)
        case .observed(let observation):
            guard case .running = stage else { break }
            observed.record(observation, mesh: mesh, at: now.boot)
            if observation.isHealthy { lastError = "" }
            return true
        case .unobservable(let reason):
            guard case .running = stage else { break }
            lastError = reason
            return observed.recordFailure(at: now.boot)
        case .evicted: observed.noteChange(at: now.boot)
        case .retired: enter(.retired, at: now)
        case .failed(let reason):
            handleFailure(reason, at: now, random: &context.random)
        case .exited, .stepTaken, .leaderMoved, .secretSealed, .stillStarting: break
        }
        return false
    }

    private mutating func handleInspection(_ local: LocalDatastore, _ context: inout ClusterContext)
    {
        switch local {
        case .foreign(let caHash):
            let reason =
                "this machine has a datastore that this mesh did not bootstrap (CA \(caHash)); "
                + "stop it, move its data elsewhere, and restart the node; to keep a K3s, run "
                + "`edgevpn-swift cluster adopt` on one of its servers"
            context.act(.alarm(reason))
            foreignCA = caHash
            stage = .alarmed(reason)
        case .none: stage = .empty
        case .retired: stage = .retired
        case .bootstrapping(let cluster): stage = .halted(cluster)
        case .server(let cluster): stage = .restarting(cluster, .server)
        case .agent(let cluster): stage = .restarting(cluster, .agent)
        }
    }

    private mutating func handleStartFailure(
        _ failure: StartFailure, _ reason: FailureCause, at now: Now, random: inout SeededGenerator
    ) {
        if let (cluster, role) = stage.membership { stage = .restarting(cluster, role) }
        lastError = reason
        if case .starting = stage { isFirstStartSlow = true }
        if failure != .inProgress { isFirstStartSlow = false }
        switch failure {
        case .removed:
            switch stage {
            case .starting(let cluster, _), .restarting(let cluster, _):
                enter(.archivingData(generation: cluster.generation, .proof(reason.text)), at: now)
            default: break
            }
        case .transient, .badGrant, .dataLost, .inProgress:
            var pause = random.duration(in: ClusterTiming.restartRange)
            var limit = ClusterTiming.agentBackoffLimit
            if case .starting(_, let role) = stage {
                if role == .server { limit = ClusterTiming.startBackoffLimit }
                enter(.inspecting, at: now)
                for _ in 0..<startFailures { pause *= ClusterTiming.startBackoffFactor }
                if failure != .inProgress {
                    startFailures = min(startFailures + 1, ClusterTiming.startFailureLimit)
                }
            } else if case .restarting = stage, failure == .badGrant {
                enter(.inspecting, at: now)
            }
            notBefore = now.boot + min(pause, limit)
        }
    }

    /// Handles a command that failed at an unknown point, inspecting the disk again where needed.
    private mutating func handleFailure(
        _ reason: FailureCause, at now: Now, random: inout SeededGenerator
    ) {
        lastError = reason
        switch stage {
        case .running: return
        case .bootstrapping, .starting: stage = .inspecting
        case .inspecting: hasInspectionFailed = true
        case .empty, .halted, .requesting, .restarting, .paused, .archivingData, .leaving,
            .retired, .alarmed, .revoked:
            break
        }
        notBefore = now.boot + random.duration(in: ClusterTiming.retryRange)
    }

    mutating func handleExit(_ reason: FailureCause, _ context: inout ClusterContext) {
        lastError = reason
        switch stage {
        case .bootstrapping(let run):
            context.act(.bootstrapFailed(reason: reason.text))
            stage = run.cluster.map { .halted($0) } ?? .inspecting
            pending = nil
            notBefore = context.now.boot + ClusterTiming.bootstrapRetry
        case .running(let cluster, let role):
            enter(.restarting(cluster, role), at: context.now)
            notBefore = context.now.boot + context.random.duration(in: ClusterTiming.restartRange)
        case .inspecting, .empty, .halted, .requesting, .starting, .restarting, .paused,
            .archivingData,
            .leaving, .retired, .alarmed, .revoked:
            break
        }
    }
}

extension HostReport {
    /// Whether this report is a valid result of `command`.
    func answers(_ command: HostCommand) -> Bool {
        switch (command, self) {
        case (.inspect, .inspected), (.setAside, .dataSetAside), (.adopt, .dataSetAside),
            (.makeRequest, .requestMade),
            (.startJoined, .running), (.startJoined, .startFailed), (.startAgent, .running),
            (.startAgent, .startFailed), (.restartExisting, .running),
            (.restartExisting, .startFailed), (.restartExisting, .paused), (.probe, .observed),
            (.probe, .unobservable):
            true
        case (.found(_, let generation, _, _), .founded(let cluster, _)):
            cluster.generation == generation
        case (.found(_, let generation, _, _), .bootstrapFailed(let failed, _)):
            failed == generation
        case (.admit(let admission), .admitted(let joiner, let nonce, _, _)),
            (.admit(let admission), .postponed(let joiner, let nonce, _)),
            (.admit(let admission), .refused(let joiner, let nonce, _)),
            (.admit(let admission), .mustConfirm(let joiner, let nonce, _)):
            joiner == admission.joiner.node && nonce == admission.nonce
        case (.evict(let ordered), .evicted(let memberID)): memberID == ordered
        case (.expel(let leaver, let nonce, _), .expelled(let node, let answered)):
            node == leaver.node && answered == nonce
        case (.retire, .retired), (.moveLeader, .leaderMoved), (.step, .stepTaken): true
        case (_, .failed): true
        default: false
        }
    }
}
