/// The result of a check. Every finding that the API publishes or a command prints derives from it.
package struct Diagnostic: Hashable, Sendable {
    package enum Level: Codable, Hashable, Comparable, Sendable {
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

    /// For how long, and in how many consecutive checks, a condition has held.
    package struct Streak: Codable, Hashable, Sendable {
        package var duration: Duration
        package var checks: Int

        package init(_ duration: Duration = .zero, checks: Int = 1) {
            self.duration = duration
            self.checks = checks
        }
    }

    package let declaration: FindingCode
    /// The heading under which `doctor` lists it.
    package var section: String
    package var level: Level
    /// `nil` if the finding is not about a single machine.
    package var machine: Remedy.Machine?
    /// One sentence, without a final period.
    package var summary: String
    /// The last error, if there is one.
    package var cause: String
    package var remedy: Remedy
    /// Set only if the declaration has a threshold or a deadline.
    package var streak: Streak = Streak()

    /// The declaration supplies what is left out.
    package init(
        _ code: FindingCode, _ level: Level, _ text: String? = nil, cause: String = "",
        about machine: Remedy.Machine? = nil, remedy: Remedy? = nil
    ) {
        declaration = code
        section = code.section
        self.level = level
        self.machine = machine
        summary = text ?? code.text
        self.cause = cause
        self.remedy = remedy ?? code.remedy
    }

    package init(
        _ code: FindingCode, _ text: String? = nil, cause: String = "",
        about machine: Remedy.Machine? = nil, remedy: Remedy? = nil
    ) {
        self.init(code, code.levels[0], text, cause: cause, about: machine, remedy: remedy)
    }

    /// A finding from another process, whose code this release may not know.
    package init(
        code: String, section: String = "cluster", level: Level, text: String, remedy: Remedy
    ) {
        self.init(FindingCode(code, .node, level), text, remedy: remedy)
        self.section = section
    }

    /// A stable identifier for scripts, such as `quorum-lost`.
    package var code: String { declaration.name }

    package var text: String { cause.isEmpty ? summary : "\(summary) (\(cause))" }

    package func has(_ code: FindingCode) -> Bool { self.code == code.name }

    package func concerns(_ section: FindingCode.Section) -> Bool {
        self.section == section.rawValue
    }

    package func listed(under section: FindingCode.Section) -> Diagnostic {
        var finding = self
        finding.section = section.rawValue
        return finding
    }

    package func lasting(_ duration: Duration) -> Diagnostic {
        var finding = self
        finding.streak.duration = duration
        return finding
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
