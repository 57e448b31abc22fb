import MeshBase
import MeshNode

/// The response of `doctor`.
package struct DoctorReport: Codable, Hashable, Sendable {
    package var hostname: String
    /// Problems first, and otherwise by section.
    package var findings: [DoctorFinding]

    package init(hostname: String, findings: [DoctorFinding]) {
        self.hostname = hostname
        self.findings =
            findings.filter { $0.level == .problem } + findings.filter { $0.level != .problem }
    }
}

/// The result of a check, with an optional fix.
package struct DoctorFinding: Codable, Hashable, Sendable {
    package enum Level: String, Codable, Hashable, Sendable, CaseIterable {
        case good, note, problem
    }

    /// A ``DoctorCode``, or the code of a ``Finding``. A later release may add codes.
    package var code: String
    package var section: String
    package var level: Level
    package var text: String
    /// Commands that can be pasted appear between backticks.
    package var fix: String?
}

extension DoctorFinding {
    package init(_ diagnostic: Diagnostic) {
        let level: Level =
            switch diagnostic.level {
            case .good: .good
            case .detail, .note, .starting, .waiting: .note
            case .problem, .outage: .problem
            }
        self.init(
            code: diagnostic.code, section: diagnostic.section, level: level, text: diagnostic.text,
            fix: diagnostic.remedy.steps.isEmpty ? nil : diagnostic.remedy.text)
    }

    package init(_ code: DoctorCode, _ level: Diagnostic.Level, _ text: String, fix: String? = nil)
    {
        self.init(Diagnostic(code, level, text, fix: fix))
    }
}
