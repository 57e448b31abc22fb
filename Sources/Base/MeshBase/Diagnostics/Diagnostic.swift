/// The result of a check. Every finding that the API publishes or a command prints derives from it.
package struct Diagnostic: Hashable, Sendable {
    package enum Level: Hashable, Comparable, Sendable {
        case good
        /// No action is needed now.
        case note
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
        (self.code, self.section, self.level) = (code, section, level)
        (self.machine, self.text, self.remedy) = (machine, text, remedy)
    }

    /// The text and the remedy, for a log or a list of warnings.
    package var message: String { remedy.steps.isEmpty ? text : "\(text): \(remedy.text)" }
}

extension Finding {
    package init(_ diagnostic: Diagnostic) {
        let level: Level =
            switch diagnostic.level {
            case .good, .note: .note
            case .problem: .problem
            case .outage: .outage
            }
        self.init(
            code: diagnostic.code, level: level, machine: diagnostic.machine?.id?.description,
            hostname: diagnostic.machine?.name, text: diagnostic.text, fix: diagnostic.remedy.text)
    }
}
