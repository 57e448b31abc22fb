import AdminLog
import Glibc
import ProcessSupport

/// Asks the operator before a change that cannot be undone. It writes to standard error, so that
/// standard output holds only the result.
package struct Prompt {
    /// Whether `--yes` confirms in advance.
    let isAssumed: Bool
    /// `--force` and `--dry-run`.
    package var isForced: Bool = false
    package var isDryRun: Bool = false
    /// Asked for a command that has no question of its own.
    package var defaultQuestion: String?
    let show: (String) -> Void
    private let read: () -> String?
    private var usesTerminal: Bool = false

    /// - Parameter read: returns a line, or `nil` if there is no operator to ask.
    package init(isAssumed: Bool, show: @escaping (String) -> Void, read: @escaping () -> String?) {
        self.isAssumed = isAssumed
        self.show = show
        self.read = read
    }

    /// Uses the terminal.
    package init(isAssumed: Bool) {
        self.init(
            isAssumed: isAssumed, show: { writeLine($0, to: STDERR_FILENO) },
            read: { isatty(STDIN_FILENO) == 1 ? readLine() : nil })
        usesTerminal = true
    }

    /// Whether a person can respond.
    var hasOperator: Bool { !usesTerminal || isatty(STDIN_FILENO) == 1 }

    /// Whether the command may ask which machines or entries it applies to.
    var isInteractive: Bool { !isAssumed && !isDryRun }

    /// Gets the consent that a command's risks and its own question require.
    ///
    /// - Returns: whether the operator was asked.
    @discardableResult
    package func approve(_ plan: [String], risks: [AdminRisk], question: String?)
        throws(CommandFailure) -> Bool
    {
        let question = question ?? defaultQuestion
        let blocking = risks.first {
            !isForced && ($0.requires == .force || $0.requires == .confirmationOrForce && isAssumed)
        }
        let isAsked =
            !isAssumed
            && (question != nil
                || risks.contains { [.confirmation, .confirmationOrForce].contains($0.requires) })
        guard isAsked || blocking != nil else { return false }
        showPlan(plan + risks.filter { $0 != blocking }.map(\.line))
        if let blocking {
            throw .refused(blocking.text, fix: "\(blocking.fix); to continue anyway, add --force")
        }
        try confirm(question ?? "Continue? \(Self.caution)")
        return true
    }

    /// Shows a change's plan before its progress, unless the command's question has shown it.
    package func announce(_ outcome: AdminOutcome) {
        if isAssumed, !outcome.effects.isEmpty { showPlan(outcome.effects) }
    }

    private func showPlan(_ lines: [String]) {
        show((["Plan:"] + lines).joined(separator: "\n") + "\n")
    }

    /// Asks a person, and lets a script continue.
    package func confirmOnTerminal(_ question: String) throws(CommandFailure) {
        if hasOperator, !isAssumed { try confirm(question) }
    }

    private func confirm(_ question: String) throws(CommandFailure) {
        let answer = try line("\(question) Type yes to continue:")
        guard listed(in: [answer.lowercased()]) == ["yes"] else {
            throw .refused("nothing was changed", fix: "to continue, type yes")
        }
    }

    static let caution: String = "You cannot undo this."

    func line(_ question: String) throws(CommandFailure) -> String {
        if usesTerminal { discardTypeAhead() }
        show(question)
        guard let answer = read() else {
            throw .refused(
                "the command needs your confirmation, and nothing was changed",
                fix: "run it on a terminal, or pass --yes")
        }
        return answer
    }
}
