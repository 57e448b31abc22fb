import ClusterModel
import MeshBase

/// The machines' command executors. They run one command at a time, and `stop` interrupts them.
extension BootstrapSimulation {
    func order(_ command: HostCommand, on machine: BootstrapMachine) {
        if case .stop = command { interrupt(machine) }
        if case .release(let cluster) = command {
            machine.releasesAfterOthersJoined = machine.knowsOthers(in: cluster)
        }
        machine.host.accept(command)
        beginNextStep(on: machine)
    }

    private func beginNextStep(on machine: BootstrapMachine) {
        guard let command = machine.host.beginNext() else { return }
        let usual = Int(SimulatedHost.duration(of: command).clampedNanoseconds / 1_000_000)
        var range = usual / 2...usual * 2
        // Starting a datastore may take almost until the founder's deadline.
        if case .found(_, let generation, _, _) = command {
            if !isHealing { range = 500...7_000 }
            checker.starts(generation, on: machine, in: self)
            tell("\(machine.name) bootstraps a datastore, generation \(generation)")
        }
        add(
            .hostDone(
                machine: machine.index, life: machine.life, ticket: machine.host.ticket,
                fails: !isHealing && rng.chance(scenario.hostFailure)),
            after: rng.pause(range))
    }

    func finishStep(on machine: BootstrapMachine, life: Int, ticket: Int, fails: Bool) {
        guard machine.life == life, machine.host.ticket == ticket else { return }
        guard !machine.isAsleep else {
            // The step continues when the machine resumes.
            add(
                .hostDone(machine: machine.index, life: life, ticket: ticket, fails: fails),
                after: .seconds(1))
            return
        }
        guard let command = machine.host.current else { return }
        machine.host.current = nil
        let report =
            (fails ? SimulatedHost.failure(of: command) : nil) ?? perform(command, on: machine)
        beginNextStep(on: machine)
        if let report { tell(report, to: machine) }
    }

    /// Aborts the long commands queued before a `stop`, and completes the short ones.
    private func interrupt(_ machine: BootstrapMachine) {
        for command in machine.host.takeUnfinished() {
            switch command {
            case .found, .startJoined, .startAgent, .restartExisting, .admit, .adopt, .inspect,
                .makeRequest, .probe, .evict, .expel, .retire, .moveLeader, .shareSecret,
                .acceptSecret, .step:
                if case .found = command, machine.random.next() & 1 == 0 {
                    // The interrupted start may already have written data to disk.
                    _ = perform(command, on: machine)
                    machine.host.isRunning = false
                }
                let report = SimulatedHost.failure(of: command) ?? .failed(reason: "interrupted")
                schedule(report, on: machine)
            case .release, .setAside, .stop, .extendDeadline:
                if let report = perform(command, on: machine) { schedule(report, on: machine) }
            }
        }
    }

    private func schedule(_ report: HostReport, on machine: BootstrapMachine) {
        machine.reportCount += 1
        machine.reports[machine.reportCount] = report
        add(
            .hostReport(
                machine: machine.index, life: machine.life, number: machine.reportCount),
            after: .milliseconds(1))
    }

    /// Randomly completes or discards the command that was running when the machine crashed.
    func leaveUnfinished(_ machine: BootstrapMachine) {
        guard let command = machine.host.current, machine.random.next() & 1 == 0 else { return }
        machine.host.current = nil
        _ = perform(command, on: machine)
    }

    private func perform(_ command: HostCommand, on machine: BootstrapMachine) -> HostReport? {
        switch command {
        case .found(_, let generation, let deadline, _):
            machine.host.deadline = max(machine.host.deadline, deadline)
            let isLate = clock(of: machine).boot >= deadline
            guard !isLate || !scenario.rules.obeysDeadline else {
                return .bootstrapFailed(generation: generation, reason: "the deadline passed")
            }
        case .release(let cluster): checker.releases(cluster, on: machine, in: self)
        case .admit(let admission): checker.admits(admission.cluster, on: machine)
        case .restartExisting, .startJoined, .startAgent: checker.restarts(machine)
        default: break
        }
        let wasRunning = machine.host.isRunning
        let before = machine.disk.data
        let report = datastores.execute(
            command, of: machine.identity, data: &machine.disk.data,
            isRunning: &machine.host.isRunning, random: &machine.random, at: now)
        if machine.host.isRunning != wasRunning || machine.disk.data != before {
            tell(
                "\(machine.name) datastore \(machine.host.isRunning ? "runs" : "is stopped"), "
                    + "\(describe(machine.disk.data))")
        }
        return report
    }
}
