import JSONCoding
import Daemon
import HTTPAPI
import LinuxIO
import MeshBase
import ProcessSupport

/// What a command has found or done in one mesh. Scripts depend on its JSON form.
package struct MeshResult: Encodable, Sendable {
    package enum Status: String, Encodable, Sendable {
        case ok, problem, unreachable
        /// A change stopped before it came to this mesh.
        case skipped
    }

    package let mesh: String
    package var status: Status
    /// Why the status is not `ok`.
    package var problems: [String] = []
    package var notes: [String] = []
    var lastReachedUnixSeconds: Int64?
    /// The command's own JSON output.
    var result: JSONValue?
    /// The command's own text output.
    package var output: [String] = []
    /// Whether the command's arguments are invalid in this mesh.
    var isUsageError: Bool = false
    /// Whether the command ran and failed, unlike the visit around it.
    package var hasFailedCommand: Bool = false

    private enum CodingKeys: String, CodingKey {
        case mesh, status, problems, notes, lastReachedUnixSeconds, result
    }

    package init(_ mesh: String, _ status: Status = .ok, problems: [String] = []) {
        self.mesh = mesh
        self.status = status
        self.problems = problems
    }

    init(_ mesh: String, error: any Error) {
        let failure =
            error as? CommandFailure ?? (error as? APIClientError).map(CommandFailure.init)
        self.init(
            mesh, failure?.code == .unreachable ? .unreachable : .problem,
            problems: [errorSummary(failure?.description ?? "\(error)")])
    }

    /// Parses one value, or one value on each line as a list.
    package static func json(in output: String) -> JSONValue? {
        guard !output.isEmpty else { return nil }
        return JSONValue(parsing: output)
            ?? JSONValue(parsing: "[\(output.nonemptyLines.joined(separator: ","))]")
    }

    init(_ mesh: String, of command: CommandOutput) {
        self.init(mesh, command.succeeded ? .ok : .problem)
        result = Self.json(in: command.output)
        if result == nil { output = command.output.nonemptyLines }
        isUsageError = command.status == CommandExit.invalidUsage.rawValue
        guard !command.succeeded else { return }
        hasFailedCommand = true
        problems = [
            command.output.isEmpty
                ? errorSummary(command.errors) : "the command did not fully succeed"
        ]
    }

    /// One line for each problem and note. Text from the mesh is escaped.
    package var findingLines: [String] {
        (problems.map { "PROBLEM  \(mesh): \($0)" } + notes.map { "note     \(mesh): \($0)" })
            .map(\.printable)
    }

    /// The command's output, with the mesh's name before each line, and then the findings.
    package var lines: [String] { output.map { "\(mesh): \($0)".printable } + findingLines }
}

extension [MeshResult] {
    /// A known problem takes precedence over a lack of contact.
    package var exitStatus: CommandExit {
        if contains(where: { $0.status == .problem }) { return .operatingFailure }
        return allSatisfy { $0.status == .ok } ? .done : .unreachable
    }
}

/// Returns the last line of a failed command's messages, without its label.
func errorSummary(_ messages: String) -> String {
    String((messages.nonemptyLines.last ?? "the process was killed").trimmingPrefix("error: "))
}

extension String {
    var nonemptyLines: [String] { split(separator: "\n").map(String.init) }
}
