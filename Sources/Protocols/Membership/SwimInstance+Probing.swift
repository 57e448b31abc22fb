import MeshBase

extension SwimInstance {
    /// Advances the current probe or starts the next one.
    mutating func advanceProbe(_ context: inout SwimContext) {
        let now = context.now
        if var current = probe {
            if current.failsAt + lag.grace <= now {
                probeFailed(current, &context)
            } else if let due = current.indirectAt, due <= now {
                current.indirectAt = nil
                sendIndirectProbes(&current, &context)
                probe = current
            }
        }
        guard nextProbe <= now else { return }
        let interval = scaledByHealth(timing.probeInterval)
        let isIdle = isSettled(at: now) && plan.critical.isEmpty && urgentProbes.count <= 1
        // Whole seconds let an idle node share wake-ups with its other timers.
        let idleDue = (now + timing.idleProbeInterval - .seconds(1)).nextMultiple(of: .seconds(1))
        nextProbe = isIdle ? max(now + interval, idleDue) : now + interval
        guard probe == nil, let target = nextTarget(at: now, random: &context.random) else {
            return
        }
        if !plan.critical.contains(target) { nextIdleProbe = idleDue }
        sequence &+= 1
        probe = Probe(
            target: target, sequence: sequence, sentAt: now,
            indirectAt: now + scaledByHealth(timing.probeTimeout) + lag.grace / 4,
            failsAt: now + interval)
        send(.ping(sequence: sequence), to: target, &context)
    }

    /// Handles a probe response. Slow responses slow down probing to avoid needless indirect
    /// probes, which would add load to an already slow mesh.
    mutating func probeSucceeded(at now: BootInstant) {
        if let probe {
            slowestProbeRoundTrip = max(now - probe.sentAt, slowestProbeRoundTrip * 7 / 8)
        }
        probe = nil
        let needed = Int(slowestProbeRoundTrip / timing.probeTimeout)
        localHealth = min(max(localHealth - 1, needed), SwimLimits.localHealth)
    }

    /// Helpers that sent neither an ack nor a nack count against this node's local health, not
    /// against the target (Lifeguard, section IV-A).
    private mutating func probeFailed(_ failed: Probe, _ context: inout SwimContext) {
        probe = nil
        let penalty = failed.helpers.isEmpty ? 1 : failed.unresponsiveHelpers.count
        localHealth = min(SwimLimits.localHealth, localHealth + penalty)
        guard let member = members[failed.target], member.isPresent,
            let incarnation = member.incarnation
        else { return }
        accuse(
            Rumor(
                state: .suspect, subject: failed.target, incarnation: incarnation, accuser: local),
            &context)
    }

    private mutating func sendIndirectProbes(_ current: inout Probe, _ context: inout SwimContext) {
        var candidates = probeTargets.filter {
            $0 != current.target && members[$0]?.state == .alive && !plan.metered.contains($0)
        }
        candidates.shuffle(using: &context.random)
        current.helpers = Array(candidates.prefix(timing.indirectProbes))
        current.unresponsiveHelpers = current.helpers
        let request = SwimMessage.Kind.pingRequest(
            sequence: current.sequence, target: current.target)
        for helper in current.helpers { send(request, to: helper, &context) }
    }

    /// Returns an urgent target, or the next member of the shuffled round that has sent nothing
    /// lately. Returns `nil` if it is too early to probe that member.
    private mutating func nextTarget(
        at now: BootInstant, random: inout SeededGenerator
    ) -> NodeID? {
        while !urgentProbes.isEmpty {
            let target = urgentProbes.removeFirst()
            if hasBeenIdle(target, for: timing.probeInterval, at: now) { return target }
        }
        for _ in 0..<plan.targets.count {
            if probeRound.isEmpty { probeRound = probeTargets.shuffled(using: &random) }
            guard let target = probeRound.popLast() else { return nil }
            let isRoutine = isSettled(at: now) && !plan.critical.contains(target)
            let idleTime = idleTime(of: target, isRoutine: isRoutine)
            guard plan.targets.contains(target), hasBeenIdle(target, for: idleTime, at: now)
            else { continue }
            return isRoutine && now < nextIdleProbe ? nil : target
        }
        return nil
    }

    /// How long a target may send nothing before it is probed.
    private func idleTime(of target: NodeID, isRoutine: Bool) -> Duration {
        if plan.metered.contains(target) { return timing.meteredProbeInterval }
        guard isRoutine else { return timing.probeInterval }
        return plan.remote.contains(target) ? timing.remoteProbeInterval : timing.idleProbeInterval
    }

    /// Whether a present member has sent nothing for `duration`.
    private func hasBeenIdle(_ node: NodeID, for duration: Duration, at now: BootInstant) -> Bool {
        guard let member = members[node], member.isPresent else { return false }
        return member.lastHeard.map { now - $0 >= duration } ?? true
    }

    /// Probes a target within one interval, because there is other evidence that it has failed.
    package mutating func probeSoon(_ node: NodeID, at now: BootInstant) {
        guard probe?.target != node, plan.targets.contains(node), !urgentProbes.contains(node)
        else { return }
        urgentProbes.append(node)
        resumeFullRate(at: now)
    }

    /// Ends the long pause of an idle node.
    mutating func resumeFullRate(at now: BootInstant) {
        nextProbe = min(nextProbe, now + scaledByHealth(timing.probeInterval))
    }

    func scaledByHealth(_ duration: Duration) -> Duration {
        duration * (localHealth + 1)
    }

    /// Pings one absent member every 10 to 60 s. The member learns its state and refutes it, which
    /// reconnects the two sides of a healed partition.
    mutating func reviveIfDue(_ context: inout SwimContext) {
        guard nextRevive <= context.now else { return }
        let pause = max((context.now - lastChange) / 10, timing.reviveInterval)
        nextRevive = context.now + min(pause, SwimLimits.longestRevivePause)
        guard presentCount < members.count, !plan.isAllMetered else { return }
        let absent = order.filter {
            members[$0]?.isPresent == false && (!plan.hasMeteredUplink || plan.targets.contains($0))
        }
        guard let node = absent.randomElement(using: &context.random) else { return }
        sequence &+= 1
        send(.ping(sequence: sequence), to: node, &context)
    }

    // MARK: Indirect probes

    /// Starts an indirect probe for `origin`. Returns `false` if too many are in progress.
    mutating func beginIndirectProbe(
        origin: NodeID, originSequence: UInt32, target: NodeID, _ context: inout SwimContext
    ) -> Bool {
        guard relays.count < SwimLimits.relays else { return false }
        sequence &+= 1
        relays.append(
            IndirectProbe(
                origin: origin, originSequence: originSequence, target: target,
                sequence: sequence, nackAt: context.now + timing.probeTimeout * 3 / 5,
                endsAt: context.now + timing.probeInterval))
        send(.ping(sequence: sequence), to: target, &context)
        return true
    }

    mutating func advanceIndirectProbes(_ context: inout SwimContext) {
        relays.removeAll { $0.endsAt <= context.now }
        for index in relays.indices {
            guard let due = relays[index].nackAt, due <= context.now else { continue }
            relays[index].nackAt = nil
            let relay = relays[index]
            send(.nack(sequence: relay.originSequence), to: relay.origin, &context)
        }
    }

    /// Forwards the target's ack to the origin. Returns `false` if no indirect probe matches.
    mutating func finishIndirectProbe(
        sequence: UInt32, target: NodeID, _ context: inout SwimContext
    ) -> Bool {
        guard
            let index = relays.firstIndex(where: {
                $0.sequence == sequence && $0.target == target
            })
        else { return false }
        let relay = relays.remove(at: index)
        send(.ack(sequence: relay.originSequence), to: relay.origin, &context)
        return true
    }
}
