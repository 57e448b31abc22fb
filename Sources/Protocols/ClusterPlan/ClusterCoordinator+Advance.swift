import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// Reconciles the desired state with the actual state and issues the next command.
    mutating func advance(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        guard isParticipating else { return }
        if let pending, pending.expires <= now.boot {
            lastErrorMessage = "an operation on this machine timed out"
            self.pending = nil
            if case .starting = stage { stage = .inspecting }
        }
        if let wait = notBefore, wait <= now.boot { notBefore = nil }
        admissions.expire(at: now.boot)
        switch stage {
        case .inspecting:
            if pending == nil, notBefore == nil { order(.inspect, at: now, into: &actions) }
        case .empty: advanceEmpty(at: now, random: &random, into: &actions)
        case .founding(let run): advanceFounding(run, at: now, into: &actions)
        case .halted(let cluster): advanceHalted(cluster, at: now, into: &actions)
        case .requesting(let attempt):
            advanceRequest(attempt, at: now, random: &random, into: &actions)
        case .starting(let cluster, _):
            // A join can take minutes, so abort it if the cluster has been superseded.
            _ = supersede(cluster, at: now, into: &actions)
        case .restarting(let cluster, _):
            guard !supersede(cluster, at: now, into: &actions) else { return }
            if pending == nil, notBefore == nil {
                order(.restartExisting(servers: serverAddresses), at: now, into: &actions)
            }
        case .running(let cluster, let role):
            guard !supersede(cluster, at: now, into: &actions) else { return }
            advanceRunning(cluster, role, at: now, into: &actions)
        case .archivingData(let generation, let reason):
            if pending == nil, notBefore == nil {
                order(.setAside(generation: generation, reason: reason), at: now, into: &actions)
            }
        case .leaving(let departure): advanceLeaving(departure, at: now, into: &actions)
        case .alarmed, .retired: break
        }
    }

    /// Issues a command that expects a report. At most one is outstanding.
    mutating func order(
        _ command: HostCommand, at now: Now, into actions: inout [ClusterAction]
    ) {
        var expires = now.boot + ClusterTiming.commandLimit
        // A bootstrap may run until its own deadline.
        if case .found(_, _, let deadline) = command { expires = max(expires, deadline) }
        pending = PendingCommand(command: command, expires: expires)
        actions.append(.host(command))
    }

    /// This machine's identity for certificates, once its IPv4 address is settled.
    var hostIdentity: HostIdentity? {
        peers[configuration.node].flatMap { identity(of: $0) }
    }

    func identity(of peer: ClusterPeer) -> HostIdentity? {
        guard let ipv4 = peer.ipv4, ipv4.isIPv4 else { return nil }
        var identity = HostIdentity(
            name: datastoreName(of: peer), node: peer.id, ipv4: ipv4, ipv6: peer.ipv6,
            dnsName: "\(peer.dnsLabel).\(configuration.zone)")
        identity.routesPods = peer.routesPods
        return identity
    }

    /// This machine's identity as the founder, whose settings apply to the whole cluster.
    private var founderIdentity: HostIdentity? {
        var identity = hostIdentity
        identity?.routesPods = peers.values.allSatisfy { $0.routesPods || !$0.isAlive }
        return identity
    }

    private mutating func advanceEmpty(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        guard pending == nil, notBefore == nil else { return }
        if let cluster = founding.readyCluster {
            stage = .requesting(JoinAttempt(cluster: cluster))
            advance(at: now, random: &random, into: &actions)
            return
        }
        // Consensus waits for an abandoned start's data to be archived, even if the start created
        // none.
        if founding.phase == .fenced, !founding.isOwner, archivedInGeneration != founding.generation
        {
            let reason = "the bootstrap on this machine was abandoned"
            order(
                .setAside(generation: founding.generation &- 1, reason: reason), at: now,
                into: &actions)
            return
        }
        guard founding.phase == .starting, founding.isOwner,
            let deadline = founding.startDeadline, now.boot < deadline,
            let identity = founderIdentity
        else { return }
        let generation = founding.generation
        stage = .founding(FoundingRun(generation: generation, deadline: deadline))
        order(
            .found(identity, generation: generation, deadline: deadline), at: now, into: &actions)
    }

    private mutating func advanceFounding(
        _ run: FoundingRun, at now: Now, into actions: inout [ClusterAction]
    ) {
        if let ready = founding.readyCluster {
            if founding.isOwner, ready == run.cluster, !hasOtherMembers(ready) {
                actions.append(.host(.release(ready)))
                enter(.running(ready, .server), at: now)
                lastErrorMessage = ""
                advanceRunning(ready, .server, at: now, into: &actions)
            } else if !founding.isOwner || run.cluster != nil
                || ready.generation != run.generation
            {
                abandon(run.generation, "another bootstrap was certified", at: now, into: &actions)
            }
            // If the certificate arrives before the local health report, wait for that report.
            return
        }
        if founding.generation > run.generation {
            abandon(run.generation, "this bootstrap was abandoned", at: now, into: &actions)
            return
        }
        guard founding.phase == .starting, founding.isOwner, let deadline = founding.startDeadline
        else {
            halt(run, "the bootstrap claim expired", into: &actions)
            return
        }
        if deadline != run.deadline {
            // This run's start period has ended. With a quorum of one, the hold is renewed at the
            // same instant, so nothing else reports the timeout.
            guard run.cluster != nil || now.boot < run.deadline else {
                halt(run, "the datastore was not ready in time", into: &actions)
                return
            }
            var renewed = run
            renewed.deadline = deadline
            stage = .founding(renewed)
            if now.boot < deadline {
                actions.append(.host(.extendDeadline(deadline)))
                // The new start period is unaware that the datastore is already running.
                if let cluster = run.cluster {
                    actions.append(.foundingReady(caHash: cluster.caHash, facts: run.facts))
                }
            }
        }
        if now.boot >= deadline {
            halt(run, "the bootstrap was not certified in time", into: &actions)
        }
    }

    /// Whether another machine has already joined the certified cluster. If so, the founder has
    /// released it, and uncertified local data means that the disk was rolled back. Starting that
    /// data would create a second, single-server cluster.
    private func hasOtherMembers(_ cluster: ClusterIdentity) -> Bool {
        roleFacts.contains { $0.key != configuration.node && $0.value.cluster == cluster }
    }

    /// Stops the datastore and keeps its data. The claim may resume later and its READY proposal
    /// may still be certified, so a restart must use the same CA.
    private mutating func halt(
        _ run: FoundingRun, _ reason: String, into actions: inout [ClusterAction]
    ) {
        actions.append(.host(.stop(reason: reason)))
        pending = nil
        lastErrorMessage = reason
        stage = run.cluster.map { .halted($0) } ?? .inspecting
    }

    /// Stops the datastore and moves its data to a backup directory.
    private mutating func abandon(
        _ generation: UInt32, _ reason: String, at now: Now,
        into actions: inout [ClusterAction]
    ) {
        actions.append(.host(.stop(reason: reason)))
        lastErrorMessage = reason
        enter(.archivingData(generation: generation, reason: reason), at: now)
        order(.setAside(generation: generation, reason: reason), at: now, into: &actions)
    }

    private mutating func advanceHalted(
        _ cluster: ClusterIdentity, at now: Now, into actions: inout [ClusterAction]
    ) {
        guard pending == nil, notBefore == nil else { return }
        if let ready = founding.readyCluster {
            if founding.isOwner, ready == cluster, !hasOtherMembers(cluster) {
                // Right after startup, the other servers may not have been discovered yet.
                if let startedAt, now.boot < startedAt + ClusterTiming.discoveryPeriod { return }
                actions.append(.host(.release(cluster)))
                enter(.restarting(cluster, .server), at: now)
                order(.restartExisting(servers: serverAddresses), at: now, into: &actions)
            } else {
                abandon(
                    cluster.generation, "another bootstrap was certified", at: now, into: &actions)
            }
            return
        }
        if founding.generation > cluster.generation {
            abandon(
                cluster.generation, "this bootstrap was abandoned", at: now, into: &actions)
            return
        }
        guard founding.phase == .starting, founding.isOwner,
            founding.generation == cluster.generation,
            let deadline = founding.startDeadline, now.boot < deadline,
            let identity = founderIdentity
        else { return }
        stage = .founding(FoundingRun(generation: cluster.generation, deadline: deadline))
        order(
            .found(identity, generation: cluster.generation, deadline: deadline), at: now,
            into: &actions)
    }

    /// Yields to a certified cluster of a later generation, and raises an alarm on any other
    /// mismatch. Returns whether the stage changed.
    private mutating func supersede(
        _ cluster: ClusterIdentity, at now: Now, into actions: inout [ClusterAction]
    ) -> Bool {
        // Only a reset ends a ready generation, and it discards that generation's cluster.
        if founding.generation > cluster.generation, founding.readyCluster == nil {
            abandon(cluster.generation, "the bootstrap was reset", at: now, into: &actions)
            return true
        }
        guard let ready = founding.readyCluster, ready != cluster else { return false }
        if ready.generation > cluster.generation || founding.isChosen {
            abandon(
                cluster.generation,
                founding.isChosen
                    ? "an operator chose to keep another cluster"
                    : "a later bootstrap was certified",
                at: now, into: &actions)
            return true
        }
        let reason =
            "the datastore on this machine does not belong to the certified cluster; move its "
            + "state directory elsewhere to join, or use another token"
        actions.append(.host(.stop(reason: reason)))
        actions.append(.alarm(reason))
        enter(.alarmed(reason), at: now)
        publishNotReady(into: &actions)
        return true
    }

    /// Changes the stage and clears the previous stage's state.
    mutating func enter(_ next: Stage, at now: Now) {
        stage = next
        pending = nil
        notBefore = nil
        observed = ObservedDatastore(probeAt: now.boot)
        admissions = AdmissionQueue()
    }
}
