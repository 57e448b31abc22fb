import MeshBase

/// One local client's request for a lease. Its fencing number is never reused, and the session ends
/// when it loses the lease.
struct Session: Hashable, Sendable {
    enum Phase: UInt64, Hashable, Sendable {
        /// Polling until the lease is free.
        case waiting
        /// A round is writing this session as the holder.
        case acquiring
        /// The session is the holder and is collecting its first majority of grants.
        case gathering
        case held
        case releasing
        case lost
    }

    let id: UInt64
    var phase = Phase.waiting
    var number: UInt64 = 0
    /// The client must poll again by then, or the session is released.
    var wantedUntil: BootInstant
    /// The client must stop its work by then.
    var deadline: BootInstant?
    /// The latest deadline that was returned to the client.
    var reportedDeadline: BootInstant?
    var nonce: UInt64 = 0
    /// When the nonce was first sent.
    var askedAt: BootInstant?
    /// The voters that granted or rejected the request with this nonce.
    var grants: Set<NodeID> = []
    var rejections: Set<NodeID> = []
    var free: Set<NodeID> = []
    var holder: NodeID?
    var nextStep: BootInstant
    /// Whether an earlier session of this node has to end first.
    var isQueued: Bool = false
    // The remaining fields are for status output only.
    /// The voters that responded to the current query; `nil` before the first query.
    var answers: Set<NodeID>?
    /// How many voters responded to the previous query; `nil` before the second query.
    var answering: Int?
    /// The latest expiry of the holds that blocked this session.
    var blockedUntil: BootInstant?
    /// Whether a voter has no room for the name.
    var lacksRoom: Bool = false

    /// When the session is released, unless its client polls again.
    var endsAt: BootInstant { max(wantedUntil, reportedDeadline ?? .zero) }

    /// The session in a new generation, whose voters know nothing of its number.
    func withoutNumber(at now: BootInstant) -> Session {
        var session = self
        session.lacksRoom = false
        switch phase {
        case .acquiring, .gathering: session.abandonNumber(retryAt: now)
        case .held, .releasing: session.phase = .lost
        case .waiting, .lost: break
        }
        return session
    }

    /// The session under new voters. The grant of a former voter must not count toward their majority.
    func withoutGrants() -> Session {
        var session = self
        session.grants = []
        return session
    }

    /// Gives up a number under which no work has begun, to wait for another one.
    mutating func abandonNumber(retryAt: BootInstant) {
        (phase, number, nextStep) = (.waiting, 0, retryAt)
        askedAt = nil
        rejections = []
    }
}

extension LeaseManager {
    /// Requests the lease `name` and returns its status. The client must call again within L, or
    /// the lease is released.
    ///
    /// - Parameter session: a random number that is unique to the client.
    package mutating func campaign(_ name: String, session: UInt64, _ context: inout LeaseContext)
        -> LeaseStatus
    {
        let now = context.now
        precondition(LeaseRecord.isName(name), "the caller has checked the name")
        guard chain != nil else {
            return LeaseStatus(phase: .unavailable, cause: .noCluster)
        }
        var list = sessions[name] ?? []
        if let index = list.firstIndex(where: { $0.id == session }) {
            list[index].wantedUntil = now + timing.hold
        } else {
            guard sessions.values.reduce(0, { $0 + $1.count }) < Self.sessionLimit else {
                return LeaseStatus(
                    phase: .unavailable, cause: .tooManySessions(Self.sessionLimit))
            }
            list.append(Session(id: session, wantedUntil: now + timing.hold, nextStep: now))
        }
        sessions[name] = list
        advance(&context)
        var status = status(of: name, session: session, at: now)
        status.voters = voters
        status.quorum = chain?.quorum ?? 0
        status.answering = sessions[name]?.first { $0.id == session }?.answering
        return status
    }

    /// Only a reason to call ``campaign(_:session:_:)``, which returns the deadline.
    package func isGranted(_ name: String, session: UInt64) -> Bool {
        sessions[name]?.contains { $0.id == session && $0.phase == .held } ?? false
    }

    /// Releases the lease, or cancels the request for it.
    package mutating func release(_ name: String, session: UInt64, _ context: inout LeaseContext) {
        guard let index = sessions[name]?.firstIndex(where: { $0.id == session }) else { return }
        giveUp(name, index, at: context.now)
        advance(&context)
    }

    private mutating func giveUp(_ name: String, _ index: Int, at now: BootInstant) {
        let timing = self.timing
        switch sessions[name]?[index].phase {
        case .waiting, .lost: remove(name, index)
        case .acquiring, .gathering, .held:
            sessions[name]?[index].phase = .releasing
            sessions[name]?[index].deadline = nil
            // If the voters are unreachable, the holds expire by themselves.
            sessions[name]?[index].wantedUntil = now + timing.hold * 2
            sessions[name]?[index].nextStep = now
        case .releasing, nil: break
        }
    }

    private mutating func remove(_ name: String, _ index: Int) {
        sessions[name]?.remove(at: index)
        if sessions[name]?.isEmpty ?? false { sessions[name] = nil }
    }

    private mutating func status(
        of name: String, session: UInt64, at now: BootInstant
    ) -> LeaseStatus {
        guard let index = sessions[name]?.firstIndex(where: { $0.id == session }),
            let own = sessions[name]?[index]
        else { return LeaseStatus(phase: .unavailable, cause: .lost) }
        switch own.phase {
        case .held:
            sessions[name]?[index].reportedDeadline = own.deadline
            return LeaseStatus(
                phase: .held, number: own.number, cause: .held, holder: node,
                deadline: own.deadline)
        case .lost:
            remove(name, index)
            return LeaseStatus(phase: .unavailable, number: own.number, cause: .lost)
        case .waiting, .acquiring, .gathering, .releasing:
            return LeaseStatus(
                phase: .waiting, cause: cause(of: own, for: name, at: now), holder: own.holder)
        }
    }

    private func cause(of session: Session, for name: String, at now: BootInstant)
        -> LeaseStatus.Cause
    {
        if let answering = session.answering, answering < chain?.quorum ?? 0 { return .fewVoters }
        if let holder = session.holder { return .holder(holder) }
        if let barred = session.blockedUntil, barred > now { return .barred(until: barred) }
        return session.lacksRoom || isVoter && !hasRoom(for: name) ? .tooManyNames : .deciding
    }

    mutating func stepSessions(_ name: String, _ context: inout LeaseContext) {
        let now = context.now
        for index in (sessions[name] ?? []).indices.reversed() {
            guard let session = sessions[name]?[index] else { continue }
            if let deadline = session.deadline, now >= deadline {
                sessions[name]?[index].phase = .lost
                sessions[name]?[index].deadline = nil
                sessions[name]?[index].nextStep = session.wantedUntil
            }
            if now >= session.endsAt {
                if session.phase == .releasing {
                    remove(name, index)
                } else {
                    giveUp(name, index, at: now)
                }
            }
        }
        // Only the first session that is not lost makes progress.
        guard let list = sessions[name], let index = list.firstIndex(where: { $0.phase != .lost })
        else { return }
        for later in list.indices where later > index {
            sessions[name]?[later].nextStep = max(list[later].endsAt, now + .milliseconds(1))
            sessions[name]?[later].isQueued = true
        }
        guard list[index].isQueued || now >= list[index].nextStep else { return }
        sessions[name]?[index].isQueued = false
        step(name, index, list[index], &context)
        // A sole voter finishes a release within the step, and the next session is then due.
        if sessions[name]?.count != list.count {
            stepSessions(name, &context)
        }
    }

    private mutating func step(
        _ name: String, _ index: Int, _ session: Session, _ context: inout LeaseContext
    ) {
        let now = context.now
        let timing = self.timing
        let key = LeaseMessage.Key.lease(name)
        switch session.phase {
        case .waiting:
            sessions[name]?[index].free = []
            sessions[name]?[index].answering = session.answers?.count
            sessions[name]?[index].answers = []
            sessions[name]?[index].nextStep =
                now + timing.queryInterval * Double.random(in: 0.5...1.5, using: &context.random)
            sendVoters(.query(name), &context)
            guard isVoter else { return }
            let state = record?.slots[name]?.accepted?.state ?? firstState
            let isFree = enqueue(node, for: name, at: now) && ownIsFree(name, at: now)
            seen(name, state, isFree: isFree, by: node, &context)
        case .acquiring:
            sessions[name]?[index].nextStep = now + timing.resend
            if rounds[key] == nil { sessions[name]?[index].phase = .waiting }
        case .gathering, .held:
            requestHolds(name, index, &context)
        case .releasing:
            sessions[name]?[index].nextStep = now + timing.resend
            // A round in progress may make this session the holder. `begin` lets it finish first.
            begin(.release(session: session.id), on: key, &context)
        case .lost: break
        }
    }

    private func ownIsFree(_ name: String, at now: BootInstant) -> Bool {
        guard let state = record?.slots[name]?.accepted?.state, state.holder != nil else {
            return true
        }
        guard let hold = holds[name], hold.number >= state.number else { return true }
        return hold.until <= now
    }

    /// Handles a voter's response to a query.
    mutating func seen(
        _ name: String, _ state: LeaseState, isFree: Bool, by voter: NodeID,
        _ context: inout LeaseContext
    ) {
        let timing = self.timing
        guard let index = sessions[name]?.firstIndex(where: { $0.phase != .lost }),
            let session = sessions[name]?[index], session.phase == .waiting
        else { return }
        sessions[name]?[index].answers?.insert(voter)
        sessions[name]?[index].holder = isFree ? nil : state.holder?.node
        guard isFree else { return }
        sessions[name]?[index].free.insert(voter)
        guard let free = sessions[name]?[index].free.count, free >= quorum,
            rounds[.lease(name)] == nil
        else { return }
        sessions[name]?[index].phase = .acquiring
        sessions[name]?[index].nextStep = context.now + timing.resend
        begin(.acquire(session: session.id), on: .lease(name), &context)
    }

    /// Handles a value that a majority accepted.
    mutating func chosen(
        _ name: String, _ state: LeaseState, by intent: Round.Intent, at now: BootInstant
    ) {
        switch intent {
        case .acquire(let id):
            guard let index = sessions[name]?.firstIndex(where: { $0.id == id }),
                state.holder == LeaseHolder(node: node, session: id)
            else { return }
            sessions[name]?[index].number = state.number
            sessions[name]?[index].nextStep = now
            if sessions[name]?[index].phase == .acquiring {
                sessions[name]?[index].phase = .gathering
            }
        case .release(let id):
            guard let index = sessions[name]?.firstIndex(where: { $0.id == id }) else { return }
            remove(name, index)
        case .settle, .change: break
        }
    }

    /// Records that a voter blocks new holders until `end` at the latest.
    mutating func markBlocked(_ name: String, until end: BootInstant, at now: BootInstant) {
        for index in (sessions[name] ?? []).indices {
            // Repeated rejections refer to the same hold, so do not extend the estimate.
            if let known = sessions[name]?[index].blockedUntil, known > now { continue }
            sessions[name]?[index].blockedUntil = end
        }
    }

    /// Retries a failed round after a random delay, to avoid colliding with a competing node.
    mutating func pause(
        _ key: LeaseMessage.Key, at now: BootInstant, random: inout SeededGenerator
    ) {
        let timing = self.timing
        guard case .lease(let name) = key else { return }
        let pause = timing.resend * Double.random(in: 0.2...2, using: &random)
        for index in (sessions[name] ?? []).indices {
            if sessions[name]?[index].phase == .acquiring {
                sessions[name]?[index].phase = .waiting
                sessions[name]?[index].nextStep = now + pause
            }
        }
    }

    private mutating func requestHolds(_ name: String, _ index: Int, _ context: inout LeaseContext)
    {
        let now = context.now
        let timing = self.timing
        guard let session = sessions[name]?[index] else { return }
        var nonce = session.nonce
        // The first request is retransmitted, so that its grants add up despite loss and delay.
        if session.phase == .held || session.askedAt.map({ now - $0 >= timing.renewal }) ?? true {
            guard session.rejections.isEmpty || session.phase == .held else {
                sessions[name]?[index].abandonNumber(retryAt: now + timing.resend)
                return
            }
            nonce = context.random.next()
            sessions[name]?[index].nonce = nonce
            sessions[name]?[index].askedAt = now
            sessions[name]?[index].grants = []
        }
        let interval = session.phase == .held ? timing.renewal : timing.resend
        sessions[name]?[index].nextStep = min(now + interval, session.deadline ?? .distantFuture)
        let milliseconds = UInt32(clamping: timing.hold.clampedNanoseconds / 1_000_000)
        sendVoters(
            .hold(name, number: session.number, nonce: nonce, milliseconds: milliseconds), &context)
        if grantOwn(name, number: session.number, at: now) {
            granted(name, nonce: nonce, by: node, at: now)
        }
    }

    mutating func granted(_ name: String, nonce: UInt64, by voter: NodeID, at now: BootInstant) {
        let timing = self.timing
        guard let index = sessions[name]?.firstIndex(where: { $0.nonce == nonce }),
            let session = sessions[name]?[index], let askedAt = session.askedAt,
            session.phase == .gathering || session.phase == .held
        else { return }
        sessions[name]?[index].grants.insert(voter)
        guard let grants = sessions[name]?[index].grants.count, grants >= quorum else { return }
        let deadline = askedAt + timing.hold
        guard now < deadline else { return }
        sessions[name]?[index].deadline = max(deadline, session.deadline ?? .zero)
        if session.phase == .gathering {
            sessions[name]?[index].phase = .held
            sessions[name]?[index].nextStep = askedAt + timing.renewal
        }
    }

    /// Handles a rejected hold, which means that a voter knows a later fencing number. The other
    /// voters may still grant it, and their holds would block every node if the session gave up.
    mutating func holdRefused(
        _ name: String, nonce: UInt64, by voter: NodeID, at now: BootInstant
    ) {
        let retry = now + timing.resend
        guard let index = sessions[name]?.firstIndex(where: { $0.nonce == nonce }),
            sessions[name]?[index].phase == .gathering
        else { return }
        sessions[name]?[index].rejections.insert(voter)
        guard !hasQuorum(without: sessions[name]?[index].rejections ?? []) else { return }
        sessions[name]?[index].abandonNumber(retryAt: retry)
    }
}
