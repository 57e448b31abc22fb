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
        "run `edgevpn-swift doctor`; `edgevpn-swift cluster status` lists the reboots that are still pending"
    /// A machine that makes another change first lists its reboot only afterward.
    private static let listingLimit: Duration = .seconds(30)
    /// As long as the machine itself waits for its datastore.
    private static let rebootLimit: Duration = .seconds(900)

    /// Long enough for systemd to restart the node, which then resumes its turn.
    private static let restartLimit: Duration = .seconds(30)

    private var machines: [(machine: FleetModel.Machine, state: State)]
    private var progress: ProgressModel = ProgressModel(state: .running)
    private var lastStep: ContinuousClock.Instant = .now
    private var lastListing: ContinuousClock.Instant = .now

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

    /// - Parameter inside: the IDs of the cluster's servers and agents.
    package mutating func observe(
        _ changes: [PlannedChangeModel], inside: [String], at now: ContinuousClock.Instant
    ) -> ProgressModel {
        lastListing = now
        for index in machines.indices {
            let own = changes.first { $0.id == machines[index].machine.id }
            advance(index, own, isInside: inside.contains(machines[index].machine.id), at: now)
        }
        let reboots = changes.filter { change in machines.contains { $0.machine.id == change.id } }
        progress.waitingFor = reboots.first?.waitingFor
        let isDone = machines.allSatisfy { if case .done = $0.state { true } else { false } }
        if progress.state == .running, isDone { progress.state = .done }
        return progress
    }

    /// Returns the state while the local node does not respond; `nil` unless only its own reboot is left.
    package mutating func observeShutdown(at now: ContinuousClock.Instant) -> ProgressModel? {
        let remaining = machines.filter { if case .done = $0.state { false } else { true } }
        guard remaining.count == 1, remaining[0].machine.local else { return nil }
        switch remaining[0].state {
        case .begun: progress.state = .done
        case .waiting, .queued:
            let problem = "the node has stopped before the reboot began"
            progress.waitingFor = problem
            if now - lastListing >= Self.restartLimit { fail(problem) }
        case .unqueued, .done: return nil
        }
        return progress
    }

    private mutating func advance(
        _ index: Int, _ own: PlannedChangeModel?, isInside: Bool, at now: ContinuousClock.Instant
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
        case (.queued, "queued"), (.queued, "draining"), (.waiting, "queued"),
            (.waiting, "draining"):
            machines[index].state = .waiting
        case (.waiting, nil) where !isInside, (.begun, nil) where !isInside:
            fail("\(name) is no longer in the cluster")
        case (.waiting, nil): if own == nil { fail("the reboot of \(name) was canceled") }
        case (.queued, _), (.waiting, _):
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
