import ClusterModel
import MeshBase

/// This machine's part in the planned changes. Each takes the same steps:
///
/// 1. The machine publishes a ``Turn`` (``TurnTaker``).
/// 2. The servers grant the next turn of the ``ChangePlan``, one after a snapshot (``TurnGranter``).
/// 3. The machine stops attracting Service traffic, cordons its Node and evicts its pods (``Drain``).
/// 4. If the guard still allows it, the change is made: by the lifecycle, by the state machine of an
///    upgrade or a renewal, or by a reboot. Each of these moves etcd's leadership away.
/// 5. Once the datastore works and the Node is ready, the machine uncordons it and ends its turn.
///
/// The ledger and the Node hold all that matters, so a restart only causes a delay.
struct Planner: Sendable {
    private(set) var taker: TurnTaker = TurnTaker()
    private var granter: TurnGranter = TurnGranter()
    private(set) var drain: Drain?
    private var isOutOfService: Bool = false
    private var hasResumed: Bool = false
    /// Keeps a failing uncordon from being repeated at once.
    private var uncordonAt: BootInstant = .zero

    /// `nil` until this machine has read the fact of its previous run.
    var fact: TurnFact? {
        guard hasResumed else { return nil }
        var fact = TurnFact(turn: taker.turn, grant: granter.grant)
        fact.isOutOfService = isOutOfService
        return fact
    }

    mutating func request(_ change: PlannedChange, isWanted: Bool) {
        taker.request(change, isWanted: isWanted)
    }

    /// - Parameter roleChange: the role change that this machine is due to make.
    /// - Parameter roster: called only while there is something to plan, because it scans all machines.
    /// - Returns: whether that role change must be made now.
    mutating func advance(
        roleChange: PlannedChange?, _ members: MemberView, isIdle: Bool, roster: () -> Roster,
        _ context: inout ClusterContext
    ) -> Bool {
        let (mesh, now) = (members.mesh, context.now.boot)
        // Before that, the fact of the previous run may not have been read.
        guard mesh.startedAt != nil, mesh.bootstrapping.readyCluster != nil else { return false }
        if !hasResumed { resume(mesh.turnFacts[mesh.configuration.node], at: now) }
        let machine = members.isServing ? members.observed.last?.own : nil
        if members.stage.isOutside { taker = TurnTaker() }
        let wanted = taker.wanted(roleChange: roleChange, machine)
        let grants = members.stage.joinedRole == .server
        var isDue = false
        if taker.turn != nil || !wanted.isEmpty
            || grants && mesh.turnFacts.values.contains(where: { $0.turn != nil })
        {
            // This machine's own entry comes back from the ledger later.
            var current = roster()
            current.turns[current.node] = fact
            let plan = ChangePlan(current)
            if grants { granter.advance(plan, on: current.node, isServing: members.isServing) }
            let situation = TurnTaker.Situation(
                node: current.node, plan: plan, wanted: wanted, machine: machine, drain: drain,
                isIdle: isIdle)
            isDue = taker.advance(situation, &context)?.changesRole == true
        } else {
            granter = TurnGranter()
        }
        if !grants { granter = TurnGranter() }
        guard mesh.configuration.kind.isKubernetes else { return isDue }
        updateDrain(members.stage, at: now)
        updateService(members)
        return isDue
    }

    /// The next step on this machine. Call it only while no command is outstanding.
    func dueStep(_ members: MemberView, at now: BootInstant) -> ChangeStep? {
        if let drain, members.stage.mayDrain, let step = drain.step(at: now) { return step }
        guard members.isServing, let machine = members.observed.last?.own else { return nil }
        if taker.isRebootDue { return .reboot }
        if granter.isSnapshotDue { return .snapshot }
        let isDue = machine.cordon == .own && taker.mayUncordon(machine) && uncordonAt <= now
        return isDue ? .uncordon : nil
    }

    /// Only the drain needs a timer. The probes drive everything else.
    func deadline(_ stage: Stage) -> BootInstant? { stage.mayDrain ? drain?.dueAt : nil }

    /// - Parameter report: `stepTaken` or `failed`.
    mutating func finish(_ step: ChangeStep, with report: HostReport, at now: BootInstant) {
        switch step {
        case .snapshot: granter.finishSnapshot()
        case .drain: drain?.finishPass(with: report, at: now)
        case .uncordon: uncordonAt = now + ClusterTiming.busyProbeInterval
        case .reboot: taker.finishReboot(isAccepted: report == .stepTaken(obstacle: nil), at: now)
        }
    }

    private mutating func resume(_ stored: TurnFact?, at now: BootInstant) {
        hasResumed = true
        granter = TurnGranter(grant: stored?.grant)
        isOutOfService = stored?.isOutOfService ?? false
        if let turn = stored?.turn { taker.resume(turn, at: now) }
    }

    private mutating func updateDrain(_ stage: Stage, at now: BootInstant) {
        let planned = taker.turn.flatMap { $0.phase == .draining ? $0.change.drain : nil }
        let scope = stage.awaitsDrain ? .all : planned
        if scope != drain?.scope { drain = scope.map { Drain($0, at: now) } }
    }

    /// The servers cannot update the Services' machines while the API is down, as in a restore.
    private mutating func updateService(_ members: MemberView) {
        let isDrained = taker.turn.map {
            $0.isUnderWay && ($0.change.drain != nil || $0.change == .external)
        }
        switch members.stage {
        case _ where isDrained == true: isOutOfService = true
        case .paused, .leaving, .archivingData: isOutOfService = true
        default: if members.isServing { isOutOfService = false }
        }
    }
}

extension Stage {
    /// Whether this machine leaves or rejoins as soon as its pods are gone.
    var awaitsDrain: Bool {
        if case .leaving(let departure) = self { departure.awaitsDrain } else { false }
    }

    fileprivate var mayDrain: Bool {
        if case .running = self { true } else { awaitsDrain }
    }

    fileprivate var isOutside: Bool { self == .retired || self == .revoked || isLeavingPermanently }
}
