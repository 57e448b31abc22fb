import ClusterModel
import MeshBase

/// Takes this machine through its own ``Turn``.
///
///     queued <-> draining -> changing -> returning -> (none)
///     changing -> failed, returning -> overdue -> (none)       only a reboot
struct TurnTaker: Sendable {
    struct Situation {
        let node: NodeID
        let plan: ChangePlan
        /// The most important first.
        let wanted: [PlannedChange]
        /// `nil` unless the datastore works on this machine.
        let machine: OwnMachine?
        let drain: Drain?
        /// Whether no host command is outstanding.
        let isIdle: Bool
    }

    private(set) var turn: Turn?
    private(set) var isRebootDue: Bool = false
    /// What commands and the other state machines have asked for.
    private var requests: Set<PlannedChange> = []
    private var phaseStart: BootInstant = .zero
    /// Since when this machine has held grants that it cannot use.
    private var blockedSince: BootInstant?
    /// A Node that was not ready before, for example without a network plugin, need not become so.
    private var wasNodeReady: Bool = true

    /// Several times as long as the servers take to agree. After it, they choose again.
    private static let grantLimit: Duration = .seconds(10)
    /// A drain outlasts a short failure of a server.
    private static let guardLimit: Duration = .seconds(30)
    /// After this time, a drain that a budget blocks lets a change of another kind go first.
    private static let drainLimit: Duration = .seconds(600)
    /// Enough for a shutdown, or for a slow first start of Kubernetes.
    private static let returnLimit: Duration = .seconds(900)

    mutating func request(_ change: PlannedChange, isWanted: Bool) {
        if isWanted { requests.insert(change) } else { requests.remove(change) }
        // A new command replaces the failed one, and a cancellation releases the other machines.
        if change == .reboot, turn?.isStalled == true { turn = nil }
    }

    /// Continues the turn of the previous run. Only a reboot is not requested again.
    mutating func resume(_ stored: Turn, at now: BootInstant) {
        let hasBegun = stored.phase != .queued && stored.phase != .draining
        guard stored.change == .reboot || hasBegun && stored.change != .external else { return }
        turn = stored
        phaseStart = now
        if stored.change != .reboot {
            enter(.returning, at: now)
        } else if !hasBegun {
            requests.insert(.reboot)
        }
    }

    func wanted(roleChange: PlannedChange?, _ machine: OwnMachine?) -> [PlannedChange] {
        let external: [PlannedChange] = machine?.cordon == .recent ? [.external] : []
        return [roleChange].compactMap(\.self) + requests.sorted { $0.rawValue < $1.rawValue }
            + external
    }

    func mayUncordon(_ machine: OwnMachine) -> Bool {
        switch turn?.phase {
        case nil, .queued, .failed: true
        case .draining, .changing: false
        case .returning, .overdue: machine.isNodeReady || !wasNodeReady
        }
    }

    /// - Returns: the change that may be made now.
    mutating func advance(_ situation: Situation, _ context: inout ClusterContext) -> PlannedChange?
    {
        let now = context.now.boot
        if let current = turn, current.change == .reboot, let boot = situation.machine?.boot,
            boot != current.boot
        {
            // A reboot by other means counts too.
            requests.remove(.reboot)
            turn?.boot = boot
            if current.phase == .queued { turn = nil } else { enter(.returning, at: now) }
            return nil
        }
        guard let current = turn else {
            if let change = situation.wanted.first { queue(change, situation, &context) }
            return nil
        }
        let entry = ChangePlan.Entry(node: situation.node, turn: current)
        switch current.phase {
        case .queued where !situation.wanted.contains(current.change),
            .draining where !situation.wanted.contains(current.change):
            turn = nil
        case .queued: wait(entry, situation, &context)
        case .draining: return drain(entry, situation, &context)
        case .changing: watch(current, situation, at: now)
        case .returning, .overdue: returnToService(current, situation.machine, at: now)
        case .failed: break
        }
        return nil
    }

    mutating func finishReboot(isAccepted: Bool, at now: BootInstant) {
        isRebootDue = false
        if !isAccepted { fail("`reboot` failed; the log of its node has the cause", at: now) }
    }

    private mutating func queue(
        _ change: PlannedChange, _ situation: Situation, _ context: inout ClusterContext
    ) {
        guard let machine = situation.machine else { return }
        turn = Turn(
            change, ticket: situation.plan.nextTicket, number: context.random.next(),
            boot: machine.boot)
        wasNodeReady = machine.isNodeReady
        // The other program does not wait for a grant.
        enter(change == .external ? .changing : .queued, at: context.now.boot)
    }

    private mutating func wait(
        _ entry: ChangePlan.Entry, _ situation: Situation, _ context: inout ClusterContext
    ) {
        let (plan, now) = (situation.plan, context.now.boot)
        guard plan.obstacle(to: entry) != nil else { return enter(.draining, at: now) }
        func isPossible(_ change: PlannedChange) -> Bool {
            change != .external && plan.obstacle(to: change, on: entry.node) == nil
        }
        if !isPossible(entry.turn.change), let other = situation.wanted.first(where: isPossible) {
            return queue(other, situation, &context)
        }
        blockedSince = plan.hasGrant(entry) ? blockedSince ?? now : nil
        guard let since = blockedSince, now - since >= Self.grantLimit else { return }
        turn?.number = context.random.next()
        blockedSince = nil
    }

    private mutating func drain(
        _ entry: ChangePlan.Entry, _ situation: Situation, _ context: inout ClusterContext
    ) -> PlannedChange? {
        let (plan, change, now) = (situation.plan, entry.turn.change, context.now.boot)
        turn?.detail = situation.drain?.obstacle ?? ""
        blockedSince = plan.obstacle(to: entry) == nil ? nil : blockedSince ?? now
        if let since = blockedSince {
            guard now - since >= Self.guardLimit else { return nil }
            turn?.number = context.random.next()
            enter(.queued, at: now)
            return nil
        }
        guard situation.drain?.isComplete ?? true else {
            let rival = plan.entries.first {
                $0.turn.phase == .queued && $0.turn.change != change
            }
            if rival != nil, now - phaseStart >= Self.drainLimit {
                queue(change, situation, &context)
            }
            return nil
        }
        guard situation.isIdle else { return nil }
        enter(.changing, at: now)
        isRebootDue = change == .reboot
        if isRebootDue { requests.remove(.reboot) }
        return change
    }

    private mutating func watch(_ current: Turn, _ situation: Situation, at now: BootInstant) {
        let isLate = now - phaseStart >= Self.returnLimit
        switch current.change {
        case .reboot: if isLate { fail("the machine did not shut down", at: now) }
        case .promotion, .demotion:
            if situation.machine != nil || isLate { enter(.returning, at: now) }
        case .external:
            // While the datastore is down, the other program is probably at work.
            if situation.wanted != [.external], situation.machine != nil || isLate { turn = nil }
        case .upgrade, .renewal, .urgentRenewal, .other:
            if !requests.contains(current.change) { enter(.returning, at: now) }
        }
    }

    private mutating func returnToService(
        _ current: Turn, _ machine: OwnMachine?, at now: BootInstant
    ) {
        let isBack = machine.map { $0.isNodeReady || !wasNodeReady } ?? false

        if isBack, machine?.cordon != .own {
            turn = nil
            return
        }
        let detail =
            machine == nil
            ? "its datastore does not work yet"
            : isBack ? "its Node is still cordoned" : "its Node is not ready yet"
        turn?.detail = detail
        guard now - phaseStart >= Self.returnLimit else { return }
        if current.change == .reboot { turn?.phase = .overdue } else { turn = nil }
    }

    private mutating func fail(_ detail: String, at now: BootInstant) {
        enter(.failed, at: now)
        turn?.detail = detail
    }

    private mutating func enter(_ phase: Turn.Phase, at now: BootInstant) {
        turn?.phase = phase
        turn?.detail = ""
        phaseStart = now
        blockedSince = nil
        isRebootDue = false
    }
}
