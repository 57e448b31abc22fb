import Glibc
import LinuxIO
import Operations
import ProcessSupport

/// Resolves a path for the node, which has a different working directory.
package func absolutePath(_ path: String, option: String) throws -> String {
    guard let real = SystemFile.realPath(path) else {
        throw CommandFailure.usageError(
            option, "\(path): \(String(cString: strerror(errno)))",
            fix: "specify a file on this machine")
    }
    return real
}

/// Prints the steps of a long-running operation as they complete.
package struct ProgressPrinter {
    private let isSilent: Bool

    package init(isSilent: Bool) { self.isSilent = isSilent }

    /// - Parameter fix: the advice to print on failure.
    /// - Parameter ask: fetches the current state.
    /// - Returns: the final state.
    package func printUntilDone(
        _ begun: ProgressModel, fix: String, _ ask: () async throws -> ProgressModel
    ) async throws -> ProgressModel {
        var state = begun
        var shown = 0
        while true {
            if !isSilent {
                for step in state.steps.dropFirst(shown) { writeLine(step.printable) }
            }
            shown = max(shown, state.steps.count)
            switch state.state {
            case .running: break
            case .done: return state
            case .failed:
                throw CommandFailure.operating(state.problem ?? "the operation failed", fix: fix)
            case .none:
                throw CommandFailure.operating(
                    "the node restarted during the operation",
                    fix: "the node resumes or rolls back automatically; check "
                        + "`edgevpn-swift cluster status`")
            }
            try await Task.sleep(for: .milliseconds(500))
            state = try await ask()
        }
    }
}
