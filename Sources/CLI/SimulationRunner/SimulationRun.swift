import ClusterHost
import ProcessSupport
import Simulator

/// Runs one scenario, or replays a log.
package struct SimulationRun {
    private let world: SimulationKind
    /// The maximum number of events.
    private let steps: Int?

    package init(world: SimulationKind, steps: Int? = nil) {
        self.world = world
        self.steps = steps
    }

    /// - Parameter log: a file for every event of a bootstrap scenario.
    package func simulate(_ seed: UInt64, log: String? = nil) throws -> SimulationReport {
        switch world {
        case .bootstrapping:
            let world = BootstrapSimulation(seed: seed, keeping: log == nil ? .trace : .everything)
            world.run(steps: steps ?? .max)
            if let log { try save(BootstrapLog.lines(of: world), to: log) }
            return SimulationReport(world)
        case .crowds:
            let world = BootstrapSimulation(scenario: .crowded(seed), seed: seed, keeping: .trace)
            world.run(steps: steps ?? .max)
            return SimulationReport(world)
        case .leases:
            var world = LeaseSimulation(seed: seed, recordsTrace: true)
            world.run(steps: steps ?? .max)
            return SimulationReport(
                headline: "seed \(seed): six machines and one lease", lines: world.trace,
                events: world.events, violation: world.violation)
        case .nodes:
            return SimulationReport(DeploymentRun(Deployment(seed: seed)).shrunk())
        }
    }

    /// Replays a simulation's log or a node's bootstrap log.
    package func replayLog(_ file: String) throws -> SimulationReport {
        let text = try contents(of: file, option: "--replay")
        if NodeLogReplay.recognizes(text) { return try replayNodeLog(text, file) }
        let log: BootstrapLog
        do throws(BootstrapLogProblem) {
            log = try BootstrapLog(text)
        } catch {
            throw CommandFailure.usageError(
                "--replay", "\(file): \(error)",
                fix: "create a log with `simulate --seed N --log FILE` or `up --bootstrap-log "
                    + "FILE`")
        }
        let (world, isSame) = log.replay(steps: steps ?? .max)
        var report = SimulationReport(world)
        report.replaysExactly = isSame
        return report
    }

    private func replayNodeLog(_ text: String, _ file: String) throws -> SimulationReport {
        let replay: NodeLogReplay
        do throws(BootstrapLogProblem) {
            replay = try NodeLogReplay(
                text, steps: steps ?? .max, datastores: Datastore.kinds)
        } catch {
            throw CommandFailure.usageError(
                "--replay", "\(file): \(error)",
                fix: "use the log as the node wrote it, or edit only values")
        }
        return SimulationReport(replay)
    }
}
