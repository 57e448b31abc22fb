import ArgumentParser
import Configuration
import HTTPAPI
import NodeClient
import Operations
import ProcessSupport

/// `--on`, `--dry-run` and `--force`, on the commands that change options.
struct RolloutOptions: ParsableArguments {
    @OptionGroup var targets: TargetOptions
    @OptionGroup var plan: DryRunOptions
    @Flag(
        name: [.long, .customLong("yes")],
        help: "With --on, continue although the plan has a value that cannot work.")
    var force = false

    /// Runs the command, unless it is an ordinary change of the local node.
    ///
    /// - Parameter change: `nil` for a reload.
    /// - Returns: whether the command has run.
    func run(_ change: OptionChange?, _ node: APIOptions, _ output: OutputOptions) async throws
        -> Bool
    {
        guard let fleet = try await targets.fleet(node) else {
            guard plan.dryRun else { return false }
            let local = try await node.ask(PlanConfig(change: change))
            try output.show(local) {
                Self.dryRun(
                    local.changes.map(\.text)
                        + local.problems.map { "warning: \($0.text); \($0.fix)" })
            }
            return true
        }
        let rollout = await Rollout(change, on: fleet)
        guard !plan.dryRun else {
            try output.show(fleet: rollout.plans) {
                Self.dryRun(FleetText.plan($0) + FleetText.failures($0))
            }
            return true
        }
        for line in FleetText.plan(rollout.plans) where !output.json { printError(line) }
        if !force { try rollout.requireNoMistake() }
        let results = await rollout.run()
        if fleet.single == nil {
            try output.show(fleet: results) {
                FleetText.table($0, ["APPLIED", "NEEDS A RESTART"]) {
                    [
                        [$0.applied, $0.restartRequired].map {
                            $0.isEmpty ? "-" : $0.joined(separator: ", ")
                        }
                    ]
                }
            }
        } else if let result = results.first?.result {
            try output.show(change: result, unchanged: change == nil ? "reloaded" : "saved")
        } else if let error = results.first?.error {
            throw APIClientError.answered(APIError(error.kind, error.error, fix: error.fix))
        }
        return true
    }

    private static func dryRun(_ lines: [String]) -> String {
        (["dry run: nothing was changed"] + (lines.isEmpty ? ["no option would change"] : lines))
            .joined(separator: "\n")
    }
}
