import ArgumentParser
import HTTPAPI
import NodeClient
import ProcessSupport

/// `--on`, on the commands that work for other machines.
struct TargetOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Run the command on a machine, a list separated by commas, a policy group, or all (beta).",
            valueName: "target"))
    var on: [String] = []
    @OptionGroup var meshes: MeshOptions

    /// Returns `nil` without `--on`.
    func fleet(_ node: APIOptions) async throws -> Fleet? {
        on.isEmpty ? nil : try await Fleet(on.joined(separator: ","), through: node.client())
    }
}

/// `--api` and `--on`, on the commands that must not run on several machines at once.
struct MachineOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Run the command on this machine (beta).", valueName: "machine"))
    var on: String?
    @OptionGroup var meshes: MeshOptions
    @OptionGroup var local: APIOptions

    func client(timeout: Duration = .seconds(10)) async throws -> APIClient {
        let client = try local.client(timeout: timeout)
        guard let on else { return client }
        guard let remote = try await Fleet(on, through: client).single else {
            throw CommandFailure.usageError(
                "--on", "this command runs on one machine at a time",
                fix: "specify one hostname or node ID")
        }
        return remote
    }

    func ask<Action: Operation>(_ operation: Action) async throws -> Action.Answer {
        try await client().ask(operation)
    }
}

extension OutputOptions {
    /// Prints the results for several machines, and exits with status 1 unless all have succeeded.
    func show<Value: Encodable>(
        fleet results: [FleetResult<Value>], isSuccess: (Value) -> Bool = { _ in true },
        text: ([FleetResult<Value>]) -> String
    ) throws {
        try show(results) { text(results) }
        if results.contains(where: { $0.result.map(isSuccess) != true }) {
            exitProgram(.operatingFailure)
        }
    }
}
