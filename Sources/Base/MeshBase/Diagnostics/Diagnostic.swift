/// The result of a check. Every finding that the API publishes or a command prints derives from it.
package struct Diagnostic: Hashable, Sendable {
    package enum Level: Hashable, Comparable, Sendable {
        case good
        /// Describes the machine or its network. Only `doctor --verbose` prints it.
        case detail
        /// Everything works, but the operator should act some day.
        case note
        /// Not seen to work yet, and expected to work soon.
        case starting
        /// Cannot work until other machines start.
        case waiting
        case problem
        /// The cluster is unavailable, or this machine is not part of it.
        case outage
    }

    /// A stable identifier for scripts, such as `quorum-lost`.
    package var code: String
    /// The heading under which `doctor` lists it.
    package var section: String
    package var level: Level
    /// `nil` if the finding is not about a single machine.
    package var machine: Remedy.Machine?
    /// One sentence, without a final period.
    package var text: String
    package var remedy: Remedy

    package init(
        code: String, section: String = "cluster", level: Level, machine: Remedy.Machine? = nil,
        text: String, remedy: Remedy
    ) {
        self.code = code
        self.section = section
        self.level = level
        self.machine = machine
        self.text = text
        self.remedy = remedy
    }

    package init(
        code: some FindingCode, _ level: Level, _ text: String, remedy: Remedy = Remedy()
    ) {
        self.init(
            code: code.rawValue, section: code.section, level: level, text: text, remedy: remedy)
    }

    /// The remedy in one line; `nil` if there is none.
    package var fix: String? { remedy.steps.isEmpty ? nil : remedy.text }

    /// Whether the finding keeps the machine from being healthy, or asks the operator to act.
    package var needsAttention: Bool {
        level > .note || level == .note && !remedy.steps.isEmpty && !remedy.isWaiting
    }

    /// The text and the remedy, for a log or a list of warnings.
    package var message: String { remedy.steps.isEmpty ? text : "\(text): \(remedy.text)" }
}

/// The codes of a module's findings. Scripts depend on the raw values, so they never change.
///
/// The comment of each case becomes its row in docs/reference/findings.md. Write it for an operator,
/// and end it with the levels in parentheses.
package protocol FindingCode: RawRepresentable<String>, CaseIterable, Sendable {
    /// The heading under which `doctor` lists the finding.
    var section: String { get }
}

extension Diagnostic {
    /// Reads a finding from the `status` of a node that cannot diagnose itself.
    package init(_ finding: Finding) {
        self.init(
            code: finding.code, level: finding.level == .note ? .note : .problem,
            text: finding.text,
            remedy: finding.fix.isEmpty ? Remedy() : Remedy(.manual(finding.fix)))
    }
}

extension Finding {
    package init(_ diagnostic: Diagnostic) {
        let level: Level =
            switch diagnostic.level {
            case .good, .detail, .note, .starting, .waiting: .note
            case .problem: .problem
            case .outage: .outage
            }
        self.init(
            code: diagnostic.code, level: level, machine: diagnostic.machine?.id?.description,
            hostname: diagnostic.machine?.name, text: diagnostic.text, fix: diagnostic.remedy.text)
    }
}
