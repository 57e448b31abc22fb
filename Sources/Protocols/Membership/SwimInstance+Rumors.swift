import MeshBase

// MARK: - Input

extension SwimInstance {
    /// When an authenticated packet last arrived from a member; `nil` if none has.
    package func lastHeard(from node: NodeID) -> BootInstant? { members[node]?.lastHeard }

    /// Records an authenticated packet from `node`, which proves it alive regardless of rumors.
    package mutating func heard(from node: NodeID, _ context: inout SwimContext) {
        let now = context.now
        guard !hasLeft, let member = members[node] else { return }
        members[node]?.lastHeard = now
        if let departure = pendingDepartures[node], departure.askedAt < now {
            pendingDepartures[node] = nil
        }
        if probe?.target == node { probeSucceeded(at: now) }
        switch member.state {
        case .alive: return
        case .left:
            if let leftAt = member.leftAt, now - leftAt < SwimLimits.leaveGrace { return }
        case .unknown, .suspect, .dead: break
        }
        // "Alive" at the same incarnation does not override other nodes' state. Only the member can
        // raise its incarnation, so send it the rumor to refute.
        if let rumor = row(of: node) { send(rumor, to: node, &context) }
        let incarnation = member.incarnation ?? 0
        change(node, to: .alive, incarnation: incarnation, &context)
        if member.incarnation == nil {
            spread(
                Rumor(state: .alive, subject: node, incarnation: incarnation, accuser: local),
                isArrival: true, at: now)
        }
    }

    /// Handles a new session with `node`. A member that left and returned is pinged at once, so
    /// that it refutes its departure.
    package mutating func sessionBegan(with node: NodeID, _ context: inout SwimContext) {
        heard(from: node, &context)
        guard !hasLeft, members[node]?.state == .left, let departure = row(of: node) else { return }
        ask(about: departure, &context)
    }

    /// Handles a SWIM message from an authenticated sender.
    package mutating func receive(
        _ bytes: [UInt8], from sender: NodeID, _ context: inout SwimContext
    ) {
        guard !hasLeft else { return }
        guard members[sender] != nil else { return context.act(.dropped(.stranger)) }
        let message: SwimMessage
        do {
            message = try SwimMessage(decoding: bytes, sender: sender)
        } catch {
            return context.act(.dropped(.malformed(error)))
        }

        let answersProbe = message.kind == probe.map { .ack(sequence: $0.sequence) }
        merge(
            Rumor(
                state: .alive, subject: sender, incarnation: message.incarnation, accuser: sender),
            &context)
        heard(from: sender, &context)
        for rumor in message.rumors {
            if message.isRepair {
                mergeRow(rumor, &context)
            } else {
                merge(rumor, &context)
            }
        }
        if let theirs = message.summary {
            repair(sender, whoseSummaryIs: theirs, isRequest: message.kind == .gossip, &context)
        }
        switch message.kind {
        case .gossip: break
        case .ping(let sequence):
            send(.ack(sequence: sequence), to: sender, &context)
        case .pingRequest(let sequence, let target):
            guard target != local, members[target] != nil,
                beginIndirectProbe(
                    origin: sender, originSequence: sequence, target: target, &context)
            else { return context.act(.dropped(.busy)) }
        case .ack(let sequence):
            if let current = probe, answersProbe, current.helpers.contains(sender) {
                probeSucceeded(at: context.now)
                context.act(.reachedIndirectly(current.target))
            } else if !answersProbe,
                !finishIndirectProbe(sequence: sequence, target: sender, &context)
            {
                context.act(.dropped(.unexpected))
            }
        case .nack(let sequence):
            guard probe?.sequence == sequence,
                let index = probe?.unresponsiveHelpers.firstIndex(of: sender)
            else { return context.act(.dropped(.unexpected)) }
            probe?.unresponsiveHelpers.remove(at: index)
        }
    }

    /// Announces this node's departure to its probe targets. After this call only
    /// ``timeout(_:)`` has any effect, until ``deadline`` is `nil`.
    package mutating func leave(_ context: inout SwimContext) {
        guard !hasLeft else { return }
        let targets = probeTargets
        hasLeft = true
        probe = nil
        relays = []
        queue = [:]
        spread(
            Rumor(state: .left, subject: local, incarnation: incarnation, accuser: local),
            at: context.now)
        for target in targets { send(.gossip, to: target, &context) }
    }
}

// MARK: - Rumors

extension SwimInstance {
    /// Applies a rumor if it outranks the known state: first by incarnation, then alive < suspect <
    /// dead < left. The order is total, so all members converge.
    mutating func merge(_ rumor: Rumor, _ context: inout SwimContext) {
        let now = context.now
        guard rumor.subject != local else { return answer(rumor, at: now) }
        guard let member = members[rumor.subject] else {
            if rumor.state == .alive { recordUnadmittedAlive(rumor.subject) }
            return
        }
        if member.state == .suspect, rumor.state == .suspect,
            rumor.incarnation == member.incarnation
        {
            if members[rumor.subject]?.suspicion?.confirm(by: rumor.accuser) == true {
                spread(rumor, at: now)
            }
            return
        }
        guard member.isOutranked(by: rumor) else { return }
        let silence = member.lastHeard.map { now - $0 }
        // An idle node receives nothing from its own targets for longer, but can still ask them.
        let canVerify =
            silence.map {
                $0 <= SwimLimits.silence || plan.targets.contains(rumor.subject) && member.isPresent
            } ?? false
        switch rumor.state {
        case .unknown: return
        case .left where !rumor.isFirstHand && canVerify:
            return verify(rumor, &context)
        case .alive, .left:
            adopt(rumor, &context)
        case .suspect, .dead:
            // Recent direct contact outweighs a rumor, but the subject needs a chance to refute it.
            if let silence, silence <= timing.probeInterval {
                return send(rumor, to: rumor.subject, &context)
            }
            if rumor.state == .suspect {
                accuse(rumor, &context)
            } else if canVerify, !hadTimeToRefute(member, at: now) {
                var accusation = rumor
                accusation.state = .suspect
                accuse(accusation, &context)
            } else {
                adopt(rumor, &context)
            }
        }
    }

    /// Applies a rumor that a member is alive, dead or gone, and passes it on.
    mutating func adopt(_ rumor: Rumor, _ context: inout SwimContext) {
        let isFirst = members[rumor.subject]?.state == .unknown
        change(rumor.subject, to: rumor.state, incarnation: rumor.incarnation, &context)
        spread(rumor, isArrival: isFirst && rumor.state != .dead, at: context.now)
        if !isFirst { sendToMeteredTargets(rumor, &context) }
    }

    /// Verifies a secondhand departure of a recently seen member. Pings the member and applies the
    /// departure unless the member responds.
    private mutating func verify(_ departure: Rumor, _ context: inout SwimContext) {
        guard pendingDepartures[departure.subject] == nil else { return }
        let timeout = scaledByHealth(timing.probeTimeout)
        pendingDepartures[departure.subject] = PendingDeparture(
            rumor: departure, askedAt: context.now, endsAt: context.now + timeout)
        ask(about: departure, &context)
        // Let other nodes verify it in parallel.
        spread(departure, at: context.now)
    }

    /// Pings the subject of a rumor with that rumor, so that it can refute it.
    private mutating func ask(about rumor: Rumor, _ context: inout SwimContext) {
        sequence &+= 1
        send(rumor, as: .ping(sequence: sequence), to: rumor.subject, &context)
    }

    mutating func expirePendingDepartures(_ context: inout SwimContext) {
        for node in pendingDepartures.keys.sorted() {
            guard let departure = pendingDepartures[node], departure.endsAt <= context.now else {
                continue
            }
            pendingDepartures[node] = nil
            guard members[node]?.isOutranked(by: departure.rumor) == true else { continue }
            change(node, to: .left, incarnation: departure.rumor.incarnation, &context)
            sendToMeteredTargets(departure.rumor, &context)
        }
    }

    private mutating func recordUnadmittedAlive(_ node: NodeID) {
        guard !unadmittedAlive.contains(node) else { return }
        if unadmittedAlive.count == SwimLimits.nonMembers { unadmittedAlive.removeFirst() }
        unadmittedAlive.append(node)
    }

    /// Whether the member has been suspected long enough to respond to a probe.
    private func hadTimeToRefute(_ member: SwimMember, at now: BootInstant) -> Bool {
        member.suspicion.map { now - $0.start >= timing.probeInterval * 2 + lag.grace } ?? !member
            .isPresent
    }

    /// Handles a rumor about this node. Refutes anything but "alive" with a higher incarnation.
    private mutating func answer(_ rumor: Rumor, at now: BootInstant) {
        // No node accepts an incarnation that is too far ahead.
        guard let lead = incarnationLead(of: rumor.incarnation, over: incarnation), lead >= 0 else {
            return
        }
        if rumor.state == .alive {
            incarnation = rumor.incarnation
            return
        }
        incarnation = rumor.incarnation &+ 1
        if rumor.state == .suspect { localHealth = min(SwimLimits.localHealth, localHealth + 1) }
        spread(
            Rumor(state: .alive, subject: local, incarnation: incarnation, accuser: local),
            at: now)
    }

    /// Starts a suspicion, or adds an accuser to the current one.
    mutating func accuse(_ rumor: Rumor, _ context: inout SwimContext) {
        if members[rumor.subject]?.state == .suspect,
            members[rumor.subject]?.incarnation == rumor.incarnation
        {
            return merge(rumor, &context)
        }
        let wanted = timing.suspicionFactor - 2
        let thousandths = timing.suspicionFactor * meshScale(members: presentCount + 1)
        let minimum = timing.probeInterval * thousandths / 1_000
        change(rumor.subject, to: .suspect, incarnation: rumor.incarnation, &context)
        members[rumor.subject]?.suspicion = Suspicion(
            start: context.now, minimum: minimum, maximum: minimum * timing.suspicionCeiling,
            // Do not wait for more confirmations than a small mesh can provide.
            confirmationsWanted: presentCount - 1 < wanted ? 0 : wanted, accuser: rumor.accuser)
        spread(rumor, at: context.now)
        if rumor.accuser != local { probeSoon(rumor.subject, at: context.now) }
    }

    /// Queues a rumor to piggyback on outgoing messages, replacing any about the same node.
    mutating func spread(_ rumor: Rumor, isArrival: Bool = false, at now: BootInstant) {
        queue[rumor.subject] = QueuedRumor(rumor: rumor, isArrival: isArrival)
        nextGossip = nextGossip.map { isArrival ? $0 : min($0, now + timing.gossipInterval) } ?? now
    }

    mutating func gossipIfDue(_ context: inout SwimContext) {
        guard let due = nextGossip, due <= context.now else { return }
        guard !queue.isEmpty else {
            nextGossip = nil
            return
        }
        let isUrgent = queue.values.contains { !$0.isArrival }
        nextGossip = context.now + (isUrgent ? timing.gossipInterval : timing.probeInterval)
        var targets = probeTargets
        targets.shuffle(using: &context.random)
        for target in targets.prefix(timing.gossipFanout) where !queue.isEmpty {
            send(.gossip, to: target, &context)
        }
        // With no targets, queued rumors would keep the timer running forever.
        if targets.isEmpty { queue = [:] }
    }

    /// Sends a message that carries only `rumor`.
    private func send(
        _ rumor: Rumor, as kind: SwimMessage.Kind = .gossip, to target: NodeID,
        _ context: inout SwimContext
    ) {
        var message = SwimMessage(kind: kind, incarnation: incarnation)
        message.rumors = [rumor]
        context.act(.send(to: target, message.encode()))
    }

    /// Tells the metered targets that a member is alive, which they otherwise learn from the ledger.
    package func announceArrival(of node: NodeID, _ context: inout SwimContext) {
        guard let rumor = row(of: node), rumor.state == .alive else { return }
        sendToMeteredTargets(rumor, &context)
    }

    /// A metered node has one source of rumors and repairs its table rarely, so random gossip could
    /// leave it with a wrong state for minutes.
    private func sendToMeteredTargets(_ rumor: Rumor, _ context: inout SwimContext) {
        guard plan.targets.count > 1 else { return }
        for target in plan.metered.sorted() where target != rumor.subject {
            send(rumor, to: target, &context)
        }
    }

    /// Returns the table row of `node` as a rumor.
    func row(of node: NodeID) -> Rumor? {
        guard let member = members[node], let incarnation = member.incarnation else { return nil }
        return Rumor(
            state: member.state, subject: node, incarnation: incarnation,
            accuser: member.suspicion?.accusers.first ?? local)
    }
}

// MARK: - Output

extension SwimInstance {
    /// Sends a message with as many rumors as fit: first the one that the receiver must refute,
    /// then queued rumors (least transmitted first).
    mutating func send(_ kind: SwimMessage.Kind, to target: NodeID, _ context: inout SwimContext) {
        var message = SwimMessage(kind: kind, incarnation: incarnation)
        if kind != .gossip { message.summary = summary }
        var room = SwimLimits.messageBytes - message.overhead
        func add(_ rumor: Rumor) -> Bool {
            guard rumor.encodedCount <= room,
                !message.rumors.contains(where: { $0.subject == rumor.subject })
            else { return false }
            message.rumors.append(rumor)
            room -= rumor.encodedCount
            return true
        }
        if let held = row(of: target), held.state != .alive { _ = add(held) }

        let scale = (meshScale(members: members.count) + 999) / 1_000
        let limit = plan.isAllMetered ? 1 : timing.retransmitFactor * scale
        let news = queue.values.sorted {
            ($0.sent, $0.rumor.subject) < ($1.sent, $1.rumor.subject)
        }
        for queued in news {
            let subject = queued.rumor.subject
            guard add(queued.rumor) else { continue }
            queue[subject]?.sent += 1
            if queued.sent + 1 >= min(limit, queued.isArrival ? timing.gossipFanout : limit) {
                queue[subject] = nil
            }
        }
        context.act(.send(to: target, message.encode()))
    }
}

extension SwimMember {
    func isOutranked(by rumor: Rumor) -> Bool {
        guard let lead = incarnationLead(of: rumor.incarnation, over: incarnation ?? 0) else {
            // Only the member itself may report an incarnation that is this far off.
            return rumor.isFirstHand
        }
        guard incarnation != nil else { return true }
        return lead == 0 ? rumor.state.rawValue > state.rawValue : lead > 0
    }
}

/// Returns how far `incarnation` is ahead of `known` in serial number arithmetic (RFC 1982), which
/// has no irrefutable maximum. Returns `nil` if refutations cannot explain the distance.
func incarnationLead(of incarnation: UInt32, over known: UInt32) -> Int32? {
    let lead = Int32(bitPattern: incarnation &- known)
    return lead.magnitude <= SwimLimits.incarnationLead ? lead : nil
}
