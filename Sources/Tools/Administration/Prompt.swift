import Glibc
import ProcessSupport

/// Asks the operator before a change that cannot be undone. It writes to standard error, so that
/// standard output holds only the result.
package struct Prompt {
    /// Whether `--yes` confirms in advance.
    let isAssumed: Bool
    let show: (String) -> Void
    private let read: () -> String?

    /// - Parameter read: returns a line, or `nil` if there is no operator to ask.
    package init(isAssumed: Bool, show: @escaping (String) -> Void, read: @escaping () -> String?) {
        self.isAssumed = isAssumed
        self.show = show
        self.read = read
    }

    /// Uses the terminal.
    package init(isAssumed: Bool) {
        self.init(
            isAssumed: isAssumed, show: { write(bytes: Array("\($0)\n".utf8), to: STDERR_FILENO) },
            read: { isatty(STDIN_FILENO) == 1 ? readLine() : nil })
    }

    func line(_ question: String) throws(CommandFailure) -> String {
        show(question)
        guard let answer = read() else {
            throw .refused(
                "the command needs your confirmation, and nothing was changed",
                fix: "run it on a terminal, or pass --yes")
        }
        return answer
    }

    func confirm(_ action: String, isPermanent: Bool = true) throws(CommandFailure) {
        guard !isAssumed else { return }
        let caution = isPermanent ? " You cannot undo this." : ""
        let answer = try line("\(action)\(caution) Type yes to continue:")
        guard listed(in: [answer.lowercased()]) == ["yes"] else {
            throw .refused("nothing was changed", fix: "to continue, type yes")
        }
    }
}
