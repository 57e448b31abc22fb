import MeshBase

// MARK: - Input

extension SwimInstance {
    /// Any authenticated packet of `node`: it is alive, whatever anybody says.
    package mutating func heard(
        from node: NodeID, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        guard !hasLeft, let member = members[node] else { return }
        members[node]?.lastHeard = now
        if let farewell = reportedDepartures[node], farewell.askedAt < now {
            reportedDepartures[node] = nil
        }
        if probe?.target == node { probeSucceeded(at: now) }
        switch member.state {
        case .alive: return
        case .left:
            if let leftAt = member.leftAt, now - leftAt < SwimLimits.leaveGrace { return }
        case .unknown, .suspect, .dead: break
        }
        // The same incarnation does not outrank what others hold; only the member itself can say
        // more, so it has to learn what is said.
        tellSubject(node, at: now, into: &actions)
        let incarnation = member.incarnation ?? 0
        change(node, to: .alive, incarnation: incarnation, at: now, into: &actions)
        if member.incarnation == nil {
            spread(
                Rumor(state: .alive, subject: node, incarnation: incarnation, accuser: local),
                at: now)
        }
    }

    /// A new session with `node`. Whoever left and is back is asked at once, and denies that it is gone.
    package mutating func sessionBegan(
        with node: NodeID, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        heard(from: node, at: now, into: &actions)
        guard !hasLeft, members[node]?.state == .left, let farewell = row(of: node) else { return }
        ask(about: farewell, into: &actions)
    }

    /// A message of the membership protocol from an authenticated sender.
    package mutating func receive(
        _ bytes: [UInt8], from sender: NodeID, at now: BootInstant,
        into actions: inout [SwimAction]
    ) {
        guard !hasLeft else { return }
        guard members[sender] != nil else { return actions.append(.dropped(.stranger)) }
        let message: SwimMessage
        do {
            message = try SwimMessage(decoding: bytes, sender: sender)
        } catch {
            return actions.append(.dropped(.malformed(error)))
        }

        let answersProbe = message.kind == probe.map { .ack(sequence: $0.sequence) }
        merge(
            Rumor(
                state: .alive, subject: sender, incarnation: message.incarnation, accuser: sender),
            at: now, into: &actions)
        heard(from: sender, at: now, into: &actions)
        for rumor in message.rumors { merge(rumor, at: now, into: &actions) }
        switch message.kind {
        case .gossip: break
        case .ping(let sequence):
            send(.ack(sequence: sequence), to: sender, at: now, into: &actions)
        case .pingRequest(let sequence, let target):
            guard target != local, members[target] != nil,
                beginRelay(
                    origin: sender, originSequence: sequence, target: target, at: now,
                    into: &actions)
            else { return actions.append(.dropped(.busy)) }
        case .ack(let sequence):
            if let current = probe, answersProbe, current.helpers.contains(sender) {
                probeSucceeded(at: now)
            } else if !answersProbe,
                !finishRelay(sequence: sequence, target: sender, at: now, into: &actions)
            {
                actions.append(.dropped(.unexpected))
            }
        case .nack(let sequence):
            guard probe?.sequence == sequence,
                let index = probe?.silentHelpers.firstIndex(of: sender)
            else { return actions.append(.dropped(.unexpected)) }
            probe?.silentHelpers.remove(at: index)
        }
    }

    /// Says good-bye to everybody who watches; from now on only ``timeout(at:random:into:)`` does
    /// anything, until ``deadline`` is `nil`.
    package mutating func leave(at now: BootInstant, into actions: inout [SwimAction]) {
        guard !hasLeft else { return }
        let targets = probeTargets
        hasLeft = true
        probe = nil
        relays = []
        queue = [:]
        spread(
            Rumor(state: .left, subject: local, incarnation: incarnation, accuser: local), at: now)
        for target in targets { send(.gossip, to: target, at: now, into: &actions) }
    }
}

// MARK: - Rumors

extension SwimInstance {
    /// Believes a rumor when it outranks what is known: first by incarnation, then alive <
    /// suspect < dead < left. The order is total, so all members end with the same belief.
    mutating func merge(
        _ rumor: Rumor, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        guard rumor.subject != local else { return answer(rumor, at: now) }
        guard let member = members[rumor.subject] else {
            if rumor.state == .alive { noteStranger(rumor.subject) }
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
        switch rumor.state {
        case .unknown: return
        case .left where !rumor.isFirstHand && silence.map { $0 <= SwimLimits.silence } ?? false:
            return verify(rumor, at: now, into: &actions)
        case .alive, .left:
            change(
                rumor.subject, to: rumor.state, incarnation: rumor.incarnation, at: now,
                into: &actions)
            spread(rumor, at: now)
        case .suspect, .dead:
            // A direct answer outweighs a rumour, but the subject must get the chance to refute.
            if let silence, silence <= timing.probeInterval {
                return tell(rumor, at: now, into: &actions)
            }
            if rumor.state == .suspect {
                accuse(rumor, at: now, into: &actions)
            } else if let silence, silence <= SwimLimits.silence, !hadItsChance(member, at: now) {
                var accusation = rumor
                accusation.state = .suspect
                accuse(accusation, at: now, into: &actions)
            } else {
                change(
                    rumor.subject, to: .dead, incarnation: rumor.incarnation, at: now,
                    into: &actions)
                spread(rumor, at: now)
            }
        }
    }

    /// Only the member itself says good-bye. When others pass it on and it was heard a moment ago, it is
    /// asked, and what it does not deny is believed.
    private mutating func verify(
        _ farewell: Rumor, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        guard reportedDepartures[farewell.subject] == nil else { return }
        let timeout = scaledByHealth(timing.probeTimeout)
        reportedDepartures[farewell.subject] = ReportedDeparture(
            rumor: farewell, askedAt: now, endsAt: now + timeout)
        ask(about: farewell, into: &actions)
        // Others ask at the same time.
        spread(farewell, at: now)
    }

    /// Has the subject of a rumor say what it has to say to it.
    private mutating func ask(about rumor: Rumor, into actions: inout [SwimAction]) {
        sequence &+= 1
        var message = SwimMessage(kind: .ping(sequence: sequence), incarnation: incarnation)
        message.rumors = [rumor]
        actions.append(.send(to: rumor.subject, message.encode()))
    }

    mutating func endFarewells(at now: BootInstant, into actions: inout [SwimAction]) {
        for node in reportedDepartures.keys.sorted() {
            guard let farewell = reportedDepartures[node], farewell.endsAt <= now else { continue }
            reportedDepartures[node] = nil
            guard members[node]?.isOutranked(by: farewell.rumor) == true else { continue }
            change(
                node, to: .left, incarnation: farewell.rumor.incarnation, at: now, into: &actions)
        }
    }

    private mutating func noteStranger(_ node: NodeID) {
        guard !livingStrangers.contains(node) else { return }
        if livingStrangers.count == SwimLimits.strangers { livingStrangers.removeFirst() }
        livingStrangers.append(node)
    }

    /// Whether the member was suspected for long enough to answer a probe.
    private func hadItsChance(_ member: SwimMember, at now: BootInstant) -> Bool {
        member.suspicion.map { now - $0.start >= timing.probeInterval * 2 } ?? !member.isPresent
    }

    /// What is said about this node: anything but "alive" is refuted by a higher incarnation.
    private mutating func answer(_ rumor: Rumor, at now: BootInstant) {
        // What is further ahead is believed by nobody.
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

    /// Begins a suspicion, or adds an accuser to the one that runs.
    mutating func accuse(
        _ rumor: Rumor, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        if members[rumor.subject]?.state == .suspect,
            members[rumor.subject]?.incarnation == rumor.incarnation
        {
            return merge(rumor, at: now, into: &actions)
        }
        let present = present.count
        let wanted = timing.suspicionFactor - 2
        let thousandths = timing.suspicionFactor * meshScale(members: present + 1)
        let minimum = timing.probeInterval * thousandths / 1_000
        change(
            rumor.subject, to: .suspect, incarnation: rumor.incarnation, at: now, into: &actions)
        members[rumor.subject]?.suspicion = Suspicion(
            start: now, minimum: minimum, maximum: minimum * timing.suspicionCeiling,
            // Too small a mesh for so many second opinions must not wait for them.
            confirmationsWanted: present - 1 < wanted ? 0 : wanted, accuser: rumor.accuser)
        spread(rumor, at: now)
        if rumor.accuser != local { hurryProbe(of: rumor.subject) }
    }

    /// Queues a rumor for every message that leaves; a newer one about the same node replaces it.
    mutating func spread(_ rumor: Rumor, at now: BootInstant) {
        queue[rumor.subject] = QueuedRumor(rumor: rumor)
        nextGossip = nextGossip ?? now
    }

    mutating func gossipIfDue(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [SwimAction]
    ) {
        guard let due = nextGossip, due <= now else { return }
        guard !queue.isEmpty else {
            nextGossip = nil
            return
        }
        nextGossip = now + timing.gossipInterval
        var targets = probeTargets
        targets.shuffle(using: &random)
        for target in targets.prefix(timing.gossipFanout) where !queue.isEmpty {
            send(.gossip, to: target, at: now, into: &actions)
        }
        // Without anybody to tell, news would keep the timer running for ever.
        if targets.isEmpty { queue = [:] }
    }

    /// Tells a member what this node holds against it, if anything.
    private mutating func tellSubject(
        _ node: NodeID, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        guard let rumor = row(of: node), rumor.state != .alive else { return }
        tell(rumor, at: now, into: &actions)
    }

    private mutating func tell(
        _ rumor: Rumor, at now: BootInstant, into actions: inout [SwimAction]
    ) {
        var message = SwimMessage(kind: .gossip, incarnation: incarnation)
        message.rumors = [rumor]
        actions.append(.send(to: rumor.subject, message.encode()))
    }

    /// The table's row of `node` as a rumor.
    private func row(of node: NodeID) -> Rumor? {
        guard let member = members[node], let incarnation = member.incarnation else { return nil }
        return Rumor(
            state: member.state, subject: node, incarnation: incarnation,
            accuser: member.suspicion?.accusers.first ?? local)
    }
}

// MARK: - Output

extension SwimInstance {
    /// Sends a message with as many rumors as fit: first what the receiver must refute, then
    /// news, least told first, then a few rows of the table.
    mutating func send(
        _ kind: SwimMessage.Kind, to target: NodeID, at now: BootInstant,
        into actions: inout [SwimAction]
    ) {
        var message = SwimMessage(kind: kind, incarnation: incarnation)
        var room = SwimLimits.messageBytes - message.headerCount
        func add(_ rumor: Rumor) -> Bool {
            guard rumor.encodedCount <= room,
                !message.rumors.contains(where: { $0.subject == rumor.subject })
            else { return false }
            message.rumors.append(rumor)
            room -= rumor.encodedCount
            return true
        }
        if let held = row(of: target), held.state != .alive { _ = add(held) }

        let limit = timing.retransmitFactor * ((meshScale(members: members.count) + 999) / 1_000)
        let news = queue.values.sorted {
            ($0.sent, $0.rumor.subject) < ($1.sent, $1.rumor.subject)
        }
        for queued in news {
            let subject = queued.rumor.subject
            guard add(queued.rumor) else { continue }
            queue[subject] =
                queued.sent + 1 < limit
                ? QueuedRumor(rumor: queued.rumor, sent: queued.sent + 1) : nil
        }
        if kind != .gossip {
            for rumor in nextFillers(at: now) { _ = add(rumor) }
        }
        actions.append(.send(to: target, message.encode()))
    }

    private mutating func nextFillers(at now: BootInstant) -> [Rumor] {
        guard !ring.isEmpty else { return [] }
        var rumors: [Rumor] = []
        let isCalm = now - lastChange >= SwimLimits.calm
        let count = isCalm ? SwimLimits.calmFillerRumors : SwimLimits.fillerRumors
        for _ in 0..<min(count, ring.count) {
            fillerCursor = (fillerCursor + 1) % ring.count
            if let rumor = row(of: ring[fillerCursor].node) { rumors.append(rumor) }
        }
        return rumors
    }
}

extension SwimMember {
    func isOutranked(by rumor: Rumor) -> Bool {
        guard let lead = incarnationLead(of: rumor.incarnation, over: incarnation ?? 0) else {
            // Nobody but the member itself can tell that it counts from elsewhere.
            return rumor.isFirstHand
        }
        guard incarnation != nil else { return true }
        return lead == 0 ? rumor.state.rawValue > state.rawValue : lead > 0
    }
}

/// How far `incarnation` is ahead of `known`, as serial numbers are compared (RFC 1982): there is no
/// highest one that could not be refuted. `nil` for more than refutations explain.
func incarnationLead(of incarnation: UInt32, over known: UInt32) -> Int32? {
    let lead = Int32(bitPattern: incarnation &- known)
    return lead.magnitude <= SwimLimits.incarnationLead ? lead : nil
}
