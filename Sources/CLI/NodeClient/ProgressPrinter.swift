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

/// Follows a long-running operation, and prints its steps and what it waits for.
package struct ProgressPrinter {
    /// Most waits are part of a normal step, and end before this.
    private static let quietPeriod: Duration = .seconds(3)

    private let step: (String) -> Void
    private let wait: (String) -> Void

    package init(isSilent: Bool) {
        step = { if !isSilent { writeLine($0) } }
        wait = printError
    }

    /// - Parameter show: prints a line of any kind.
    package init(show: @escaping (String) -> Void) { (step, wait) = (show, show) }

    /// - Parameter fix: the advice to print on failure.
    /// - Parameter ask: fetches the current state.
    /// - Returns: the final state.
    @discardableResult
    package func printUntilDone(
        _ begun: ProgressModel = ProgressModel(state: .running), fix: String,
        _ ask: () async throws -> ProgressModel
    ) async throws -> ProgressModel {
        for effect in begun.effects ?? [] { wait(effect.printable) }
        var state = begun
        var shown = 0
        var reason: (text: String?, since: ContinuousClock.Instant) = (nil, .now)
        var shownReason: String?
        while true {
            for line in state.steps.dropFirst(shown) { step(line.printable) }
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
            if state.waitingFor != reason.text { reason = (state.waitingFor, .now) }
            if let text = reason.text, text != shownReason, .now - reason.since >= Self.quietPeriod
            {
                wait("still waiting: \(text.printable)")
                shownReason = text
            }
            try await Task.sleep(for: .milliseconds(500))
            state = try await ask()
        }
    }
}
