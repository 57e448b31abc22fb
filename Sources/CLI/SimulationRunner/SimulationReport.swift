import ProcessSupport
import Simulator

/// The report of one run.
package struct SimulationReport: Encodable {
    var headline: String
    var lines: [String]
    var standing: [String] = []
    var events: Int
    var violation: String?
    /// Whether a replay reached the log's final state.
    var replaysExactly: Bool?
    /// The first line at which a node's log differs from its replay.
    var difference: NodeLogReplay.Difference?
}

extension SimulationReport {
    init(_ world: BootstrapSimulation) {
        headline = world.headline
        lines = world.trace
        standing = world.statusLines
        events = world.eventCount
        violation = world.violation
    }

    init(_ run: DeploymentRun) {
        headline = "seed \(run.deployment.seed): \(run.deployment.machines.count) complete nodes"
        lines = run.simulation.trace
        standing = run.deployment.summary
        events = run.simulation.steps
        violation = run.failure?.text
    }

    init(_ replay: NodeLogReplay) {
        headline = "bootstrap log of a node" + (replay.isFull ? ", up to its size limit" : "")
        lines = replay.trace
        standing = replay.statusLines
        events = replay.steps
        violation = replay.violation
        replaysExactly = replay.difference == nil
        difference = replay.difference
    }

    package var hasFailed: Bool { violation != nil || difference != nil }

    package var text: String {
        var all = [headline] + lines + standing
        if let difference {
            all.append("line \(difference.line) in the log:    \(difference.written)")
            all.append("line \(difference.line) in the replay: \(difference.replayed)")
        }
        if let replaysExactly {
            all.append(
                replaysExactly
                    ? "the replay matches the log"
                    : "the replay differs from the log")
        }
        all.append(
            "\(counted(events, "event")); "
                + (violation.map { "BROKEN: \($0)" } ?? "all invariants hold"))
        return all.joined(separator: "\n")
    }
}
