import Operations

/// Derives the progress of `cluster reboot` from the planned changes that the local node lists.
package struct RebootProgress {
    private enum State {
        case unqueued
        /// The machine has accepted the request, which the local node has not listed yet.
        case queued(ContinuousClock.Instant)
        case waiting, begun, done
    }

    static let fix: String =
        "run `edgevpn-swift doctor`; the other reboots wait, unless you run `edgevpn-swift cluster reboot --cancel --on all`"
    /// A machine that makes another change first lists its reboot only afterward.
    private static let listingLimit: Duration = .seconds(30)
    /// As long as the machine itself waits for its datastore.
    private static let rebootLimit: Duration = .seconds(900)

    private var machines: [(machine: FleetModel.Machine, state: State)]
    private var progress: ProgressModel = ProgressModel(state: .running)
    private var lastStep: ContinuousClock.Instant = .now

    package init(_ machines: [FleetModel.Machine]) {
        self.machines = machines.map { ($0, .unqueued) }
    }

    /// Whether the local node lists every request so far.
    var hasSeenQueued: Bool {
        !machines.contains { if case .queued = $0.state { true } else { false } }
    }

    package mutating func noteQueued(_ machine: FleetModel.Machine, at now: ContinuousClock.Instant)
    {
        for index in machines.indices where machines[index].machine == machine {
            machines[index].state = .queued(now)
        }
    }

    package mutating func observe(_ changes: [PlannedChangeModel], at now: ContinuousClock.Instant)
        -> ProgressModel
    {
        for index in machines.indices {
            let own = changes.first { $0.id == machines[index].machine.id }
            advance(index, own, at: now)
        }
        let reboots = changes.filter { change in machines.contains { $0.machine.id == change.id } }
        progress.waitingFor = reboots.first?.waitingFor
        let isDone = machines.allSatisfy { if case .done = $0.state { true } else { false } }
        if progress.state == .running, isDone { progress.state = .done }
        return progress
    }

    /// Returns the final state if the local node has stopped for its own reboot.
    mutating func observeShutdown() -> ProgressModel? {
        let remaining = machines.filter { if case .done = $0.state { false } else { true } }
        guard remaining.count == 1, remaining[0].machine.local else { return nil }
        switch remaining[0].state {
        case .begun: break
        case .waiting, .queued:
            progress.steps.append("\(remaining[0].machine.hostname): its node has stopped")
        case .unqueued, .done: return nil
        }
        progress.state = .done
        return progress
    }

    private mutating func advance(
        _ index: Int, _ own: PlannedChangeModel?, at now: ContinuousClock.Instant
    ) {
        let (name, reboot) = (machines[index].machine.hostname, own?.change == "reboot" ? own : nil)
        switch (machines[index].state, reboot?.phase) {
        case (.unqueued, _), (.done, _): break
        case (.queued(let since), nil):
            if own != nil { machines[index].state = .queued(now) }
            if own == nil, now - since >= Self.listingLimit {
                fail("\(name) has not published its reboot")
            }
        case (.queued(let since), "failed"), (.queued(let since), "overdue"):
            // This may still be the previous command's.
            if now - since >= Self.listingLimit { machines[index].state = .waiting }
        case (_, "failed"), (_, "overdue"): fail(reboot?.waitingFor ?? "")
        case (.queued, _), (.waiting, "queued"), (.waiting, "draining"):
            machines[index].state = .waiting
        case (.waiting, nil): if own == nil { fail("the reboot of \(name) was canceled") }
        case (.waiting, _):
            progress.steps.append("\(name): rebooting")
            machines[index].state = .begun
            lastStep = now
        case (.begun, nil):
            progress.steps.append("\(name): back in service")
            machines[index].state = .done
        case (.begun, _):
            if now - lastStep >= Self.rebootLimit {
                fail("\(name) has not returned from its reboot")
            }
        }
    }

    private mutating func fail(_ problem: String) {
        progress.state = .failed
        progress.problem = problem
    }
}
