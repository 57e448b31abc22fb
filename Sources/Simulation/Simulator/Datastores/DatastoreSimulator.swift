import ClusterModel
import MeshBase

/// A machine's command executor. It runs one command at a time, and `stop` interrupts it.
struct SimulatedHost {
    /// Pending commands, oldest first.
    private var queue: [HostCommand] = []
    var current: HostCommand?
    /// Identifies the running command, so that the completion of an interrupted one is ignored.
    private(set) var ticket = 0
    /// Whether the datastore process is running.
    var isRunning = false
    /// The deadline of an uncertified datastore, on the machine's clock.
    var deadline: BootInstant = .zero

    /// Queues a command. Only a new deadline applies at once.
    mutating func accept(_ command: HostCommand) {
        if case .extendDeadline(let new) = command { deadline = new } else { queue.append(command) }
    }

    /// Starts the oldest pending command and returns it, unless one is running.
    mutating func beginNext() -> HostCommand? {
        guard current == nil, !queue.isEmpty else { return nil }
        current = queue.removeFirst()
        ticket += 1
        return current
    }

    /// Removes the running command and the pending ones, and returns them in order.
    mutating func takeUnfinished() -> [HostCommand] {
        defer { (current, queue) = (nil, []) }
        return (current.map { [$0] } ?? []) + queue
    }

    mutating func powerOff() {
        queue = []
        current = nil
        isRunning = false
    }

    /// Returns the typical duration of a command.
    static func duration(of command: HostCommand) -> Duration {
        switch command {
        case .found: .milliseconds(1_600)
        case .startJoined: .milliseconds(1_200)
        case .admit: .milliseconds(700)
        case .startAgent, .restartExisting: .milliseconds(300)
        case .inspect, .extendDeadline, .release, .stop, .setAside, .adopt, .makeRequest, .probe,
            .evict,
            .expel, .retire, .moveLeader, .shareSecret, .acceptSecret, .step:
            .milliseconds(20)
        }
    }

    /// Returns the report for a failed command, or `nil` if the command cannot fail.
    static func failure(of command: HostCommand) -> HostReport? {
        let reason: FailureCause = "simulated failure"
        switch command {
        case .found(_, let generation, _, _):
            return .bootstrapFailed(generation: generation, reason: reason)
        case .startJoined, .startAgent, .restartExisting:
            return .startFailed(.transient, reason: reason)
        case .admit(let admission):
            return .postponed(
                joiner: admission.joiner.node, nonce: admission.nonce, .unhealthy)
        case .probe: return .unobservable(reason: reason)
        case .adopt, .makeRequest, .evict, .expel, .retire, .moveLeader, .step:
            return .failed(reason: reason)
        case .inspect, .extendDeadline, .release, .stop, .setAside, .shareSecret, .acceptSecret:
            return nil
        }
    }
}

/// Executes the nodes' commands to their hosts on the ``SimulatedDatastores``.
package final class DatastoreSimulator: SimulationPart {
    unowned let simulation: Simulation
    /// Called when a maintenance task has taken effect, before the node receives its result.
    package var maintenanceObserver: ((_ machine: Int, MaintenanceTask) -> Void)?
    /// These stay down after a planned reboot, until ``Simulation/heal()``.
    package var machinesThatFailToBoot: Set<Int> = []

    init(in simulation: Simulation) { self.simulation = simulation }

    /// Accepts a command from the node's coordinator.
    func order(_ command: HostCommand, on machine: SimulatedMachine) {
        simulation.safety.checkHostCommand(command, of: machine)
        if case .stop = command { interrupt(machine) }
        machine.host.accept(command)
        beginNextStep(on: machine)
    }

    /// Aborts the long commands queued before a `stop`, and completes the short ones.
    private func interrupt(_ machine: SimulatedMachine) {
        for command in machine.host.takeUnfinished() {
            switch command {
            case .found(_, let generation, _, _):
                // The interrupted start may already have written data to disk.
                if simulation.chance(0.5) {
                    _ = perform(command, on: machine)
                    machine.host.isRunning = false
                }
                schedule(
                    .bootstrapFailed(generation: generation, reason: "interrupted"), on: machine)
            case .startJoined, .startAgent, .restartExisting:
                schedule(.startFailed(.transient, reason: "interrupted"), on: machine)
            case .admit, .adopt, .inspect, .makeRequest, .probe, .evict, .expel, .retire,
                .moveLeader, .step:
                schedule(.failed(reason: "interrupted"), on: machine)
            case .release, .setAside, .stop, .extendDeadline, .shareSecret, .acceptSecret:
                if let report = perform(command, on: machine) { schedule(report, on: machine) }
            }
        }
    }

    private func schedule(_ report: HostReport, on machine: SimulatedMachine) {
        simulation.after(.milliseconds(1), on: machine) { $0.step(machine, .host(report)) }
    }

    private func beginNextStep(on machine: SimulatedMachine) {
        guard let command = machine.host.beginNext() else { return }
        let (usual, ticket) = (SimulatedHost.duration(of: command), machine.host.ticket)
        simulation.after(simulation.random.duration(in: usual / 2...usual * 2), on: machine) {
            $0.hosts.finishStep(on: machine, ticket: ticket)
        }
    }

    /// Completes the running command.
    private func finishStep(on machine: SimulatedMachine, ticket: Int) {
        guard machine.host.ticket == ticket, let command = machine.host.current else { return }
        machine.host.current = nil
        let report: HostReport? =
            SimulatedHost.failure(of: command).flatMap {
                simulation.chance(simulation.faults.hostFailure) ? $0 : nil
            }
            ?? perform(command, on: machine)
        simulation.safety.checkDatastores()
        if machine.actionsUntilCrash != nil {
            // The command took effect, but the machine crashes before the report.
            simulation.crashNow(machine)
            return
        }
        beginNextStep(on: machine)
        if let report { simulation.step(machine, .host(report)) }
    }

    private func perform(_ command: HostCommand, on machine: SimulatedMachine) -> HostReport? {
        guard let node = machine.id else { return nil }
        if case .found(_, let generation, let deadline, _) = command {
            machine.host.deadline = max(machine.host.deadline, deadline)
            guard machine.clock.local(now) < deadline else {
                return .bootstrapFailed(generation: generation, reason: "the deadline passed")
            }
        }
        if command.isProbe, let report = probeApart(node) {
            return write(after: report, on: node)
        }
        switch command {
        case .probe where lacksQuorum(on: machine):
            return simulation.datastores.probeWithoutQuorum(on: node, data: machine.disk.datastore)
        case .probe: electLeaderIfLost(machine)
        case .step(.reboot): reboot(machine, node)
        case .admit where lacksQuorum(on: machine), .expel where lacksQuorum(on: machine):
            return .failed(reason: "no quorum")
        case .found(let identity, _, _, _): machine.disk.clusterAddress = identity.ipv4
        case .startJoined(let delivery), .startAgent(let delivery):
            machine.disk.clusterAddress = delivery.identity.ipv4
        default: break
        }
        let wasRunning = machine.host.isRunning
        let report = simulation.datastores.execute(
            command, of: node, data: &machine.disk.datastore, isRunning: &machine.host.isRunning,
            random: &simulation.random, at: now)
        if machine.host.isRunning != wasRunning {
            simulation.tell("\(machine.name) datastore \(wasRunning ? "stops" : "runs")")
        }
        return write(after: report, on: node)
    }
}
