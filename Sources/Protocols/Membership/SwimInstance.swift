import MeshBase

/// The failure detector: SWIM with Lifeguard's three refinements (arXiv 1707.00788), which also
/// uses tunnel traffic as evidence.
///
/// 1. `heard(from:)`: any authenticated packet proves its sender alive, so busy peers are not
///    probed.
/// 2. `timeout`: runs one probe per interval: a ping, three indirect pings, then suspicion. The
///    ``ProbePlan`` selects the targets. A settled mesh probes slowly, except for critical ones.
/// 3. `receive`: sends acks, serves indirect probes, merges rumors and refutes those about this
///    node.
/// 4. An expired suspicion marks a member dead. A packet from it marks it alive again.
///
/// Rumors piggyback on every message, and are also gossiped separately while any are queued. They
/// are authenticated only hop by hop: a malicious member can make a node look dead to peers that
/// have had no recent packet from it. Never base authorization on a member's state.
package struct SwimInstance: Sendable {
    package let local: NodeID
    package let timing: SwimTiming

    var incarnation: UInt32
    var hasLeft = false
    /// Lifeguard's local health multiplier, from 0 (healthy) to 8 (own timing is unreliable).
    package internal(set) var localHealth = 0
    package private(set) var lag: LocalLag = LocalLag()
    /// A decaying maximum of recent probe round-trip times.
    var slowestProbeRoundTrip = Duration.zero
    var sequence: UInt32 = 0

    var members: [NodeID: SwimMember] = [:]
    /// The keys of `members`, sorted.
    var order: [NodeID] = []
    /// The number of members that are alive or suspect.
    var presentCount = 0
    var unknownCount = 0
    /// Covers `members` and this node.
    var summary = TableSummary()
    var suspects: Set<NodeID> = []
    /// Secondhand departures that are being verified.
    var pendingDepartures: [NodeID: PendingDeparture] = [:]
    package private(set) var plan: ProbePlan = ProbePlan(targets: [])

    var probe: Probe?
    var nextProbe: BootInstant
    var probeRound: [NodeID] = []
    /// Targets to probe before the rest of the round, oldest first.
    var urgentProbes: [NodeID] = []
    /// When a settled mesh next probes a member that is not critical.
    var nextIdleProbe = BootInstant.zero
    var relays: [IndirectProbe] = []

    var queue: [NodeID: QueuedRumor] = [:]
    var nextGossip: BootInstant?
    var nextRevive: BootInstant
    var repairCursor = 0
    var lastRepair: BootInstant?
    /// Limits the responses to peers' requests for rows.
    var tableRequests = RateLimit()
    var lastTableRequest: BootInstant
    var countAtTableRequest = 0
    /// The time of the first request with the current number of members.
    var firstRequestAtCount: BootInstant
    var summaryAtTableRequest: TableSummary?
    /// When a member's state last changed.
    var lastChange: BootInstant
    /// Nodes that are reported alive but not admitted, oldest first.
    var unadmittedAlive: [NodeID] = []

    /// - Parameter incarnation: any initial value works; the mesh corrects one that is too low.
    package init(
        local: NodeID, timing: SwimTiming = SwimTiming(), incarnation: UInt32 = 0,
        at now: BootInstant
    ) {
        self.local = local
        self.timing = timing
        self.incarnation = incarnation
        nextProbe = now + timing.probeInterval
        nextRevive = now + timing.reviveInterval
        lastChange = now
        (lastTableRequest, firstRequestAtCount) = (now, now)
        summary.toggle(local, .alive)
    }
}

extension SwimInstance {
    /// Creates another node's instance with the same member table, to set up large simulations.
    package init(copying other: SwimInstance, as local: NodeID, at now: BootInstant) {
        self.init(local: local, timing: other.timing, at: now)
        (members, order) = (other.members, other.order)
        (presentCount, unknownCount) = (other.presentCount, other.unknownCount)
        suspects = other.suspects
        for (node, member) in members { summary.toggle(node, member.state) }
        expel(local)
    }
}

struct SwimMember: Sendable {
    var state: MemberState
    /// `nil` until the first rumor or packet, so that any first report is accepted.
    var incarnation: UInt32?
    var lastHeard: BootInstant?
    var suspicion: Suspicion?
    var leftAt: BootInstant?
    var isIntroduced: Bool = false
}

/// The one probe in progress.
struct Probe: Sendable {
    let target: NodeID
    let sequence: UInt32
    let sentAt: BootInstant
    /// When to send indirect probes; `nil` once they are sent.
    var indirectAt: BootInstant?
    let failsAt: BootInstant
    var helpers: [NodeID] = []
    var unresponsiveHelpers: [NodeID] = []
}

/// An indirect probe that this node makes for `origin`.
struct IndirectProbe: Sendable {
    let origin: NodeID
    let originSequence: UInt32
    let target: NodeID
    let sequence: UInt32
    /// When to send the origin a nack; `nil` once it is sent.
    var nackAt: BootInstant?
    let endsAt: BootInstant
}

/// A secondhand report that a member left.
struct PendingDeparture: Sendable {
    let rumor: Rumor
    let askedAt: BootInstant
    /// When the report is applied if the member has not responded.
    let endsAt: BootInstant
}

struct QueuedRumor: Sendable {
    var rumor: Rumor
    var sent = 0
    /// The first report of a member. Those come in crowds, so they are batched and gossiped for one
    /// round. Summaries repair what that misses.
    var isArrival = false
}

// MARK: - Member table

extension SwimInstance {
    /// Admits a node whose certificate was verified. Rumors about other nodes are ignored.
    ///
    /// Returns `false` if the table is full.
    @discardableResult
    package mutating func admit(_ node: NodeID) -> Bool {
        guard node != local, members[node] == nil else { return true }
        guard members.count < SwimLimits.members else { return false }
        members[node] = SwimMember(state: .unknown)
        unknownCount += 1
        order.insert(node, at: order.firstIndex { node < $0 } ?? order.count)
        return true
    }

    /// Returns and clears the nodes that were reported alive but are not admitted.
    package mutating func takeUnadmittedAlive() -> [NodeID] {
        defer { unadmittedAlive = [] }
        return unadmittedAlive
    }

    /// Forgets a node whose membership ended.
    package mutating func expel(_ node: NodeID) {
        guard let member = members.removeValue(forKey: node) else { return }
        updateCounts(of: node, from: member.state, to: .unknown)
        unknownCount -= 1
        order.removeAll { $0 == node }
        urgentProbes.removeAll { $0 == node }
        queue[node] = nil
        pendingDepartures[node] = nil
        probeRound.removeAll { $0 == node }
        relays.removeAll { $0.origin == node || $0.target == node }
        if probe?.target == node { probe = nil }
    }

    /// Replaces the members that this node monitors.
    package mutating func setProbePlan(_ plan: ProbePlan, at now: BootInstant) {
        self.plan = plan
        if !plan.critical.isEmpty { resumeFullRate(at: now) }
    }

    package func state(of node: NodeID) -> MemberState? {
        node == local ? (hasLeft ? .left : .alive) : members[node]?.state
    }

    /// Every admitted member with its state, sorted by node.
    package var table: [(node: NodeID, state: MemberState)] {
        order.compactMap { node in members[node].map { (node, $0.state) } }
    }

    /// The plan's targets that are alive or suspect, sorted.
    package var probeTargets: [NodeID] {
        plan.targets.filter { members[$0]?.isPresent == true }.sorted()
    }

    func isSettled(at now: BootInstant) -> Bool { now - lastChange >= timing.settlingTime }

    /// Updates what is derived from the members' states.
    private mutating func updateCounts(
        of node: NodeID, from former: MemberState, to state: MemberState
    ) {
        if state == .suspect { suspects.insert(node) } else { suspects.remove(node) }
        presentCount += (state.isPresent ? 1 : 0) - (former.isPresent ? 1 : 0)
        unknownCount += (state == .unknown ? 1 : 0) - (former == .unknown ? 1 : 0)
        summary.toggle(node, former)
        summary.toggle(node, state)
    }
}

extension SwimMember {
    var isPresent: Bool { state.isPresent }
}

// MARK: - Time

extension SwimInstance {
    /// When to call ``timeout(_:)`` next.
    package var deadline: BootInstant? {
        guard !hasLeft else { return nextGossip }
        return earlier(probingDeadline, nextTableRequest)
    }

    private var probingDeadline: BootInstant? {
        var next = earlier(nextGossip, nextProbe)
        next = earlier(next, nextRevive)
        if let probe { next = earlier(next, probe.indirectAt ?? probe.failsAt + lag.grace) }
        for relay in relays { next = earlier(next, relay.nackAt ?? relay.endsAt) }
        next = earlier(next, pendingDepartures.values.map(\.endsAt).min())
        for node in suspects {
            next = earlier(next, members[node]?.suspicion.map { $0.deadline + lag.grace })
        }
        return next
    }

    /// Runs all expired timers. It is safe to call early or repeatedly.
    package mutating func timeout(_ context: inout SwimContext) {
        if !hasLeft, let due = probingDeadline {
            lag.record(due: due, at: context.now)
            if context.now - due > SwimLimits.stall { restartTimers(at: context.now) }
        }
        gossipIfDue(&context)
        guard !hasLeft else { return }
        expireSuspicions(&context)
        expirePendingDepartures(&context)
        advanceIndirectProbes(&context)
        advanceProbe(&context)
        reviveIfDue(&context)
        requestRowsIfDue(&context)
    }

    /// Restarts the timers after this node stalled. Their expiry is no evidence against peers, so
    /// every suspect gets a full timeout again.
    private mutating func restartTimers(at now: BootInstant) {
        localHealth = 0
        slowestProbeRoundTrip = .zero
        probe = nil
        relays = []
        pendingDepartures = [:]
        nextProbe = now + timing.probeInterval
        nextRevive = now + timing.reviveInterval
        for node in members.keys { members[node]?.suspicion?.start = now }
    }

    private mutating func expireSuspicions(_ context: inout SwimContext) {
        let expired = suspects.filter { node in
            members[node]?.suspicion.map { $0.deadline + lag.grace <= context.now } ?? false
        }
        for node in expired.sorted() {
            guard let incarnation = members[node]?.incarnation else { continue }
            adopt(
                Rumor(state: .dead, subject: node, incarnation: incarnation, accuser: local),
                &context)
        }
    }

    /// Sets a member's state. All changes go through here, so that each is reported once.
    mutating func change(
        _ node: NodeID, to state: MemberState, incarnation: UInt32?, _ context: inout SwimContext
    ) {
        guard var member = members[node] else { return }
        let isNews = member.state != state
        updateCounts(of: node, from: member.state, to: state)
        member.state = state
        member.incarnation = incarnation
        if state != .suspect { member.suspicion = nil }
        member.leftAt = state == .left ? context.now : nil
        members[node] = member
        guard isNews else { return }
        lastChange = context.now
        resumeFullRate(at: context.now)
        context.act(.memberChanged(node, state))
    }
}
