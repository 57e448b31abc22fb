/// What a machine's findings add up to.
package enum Verdict: Hashable, Sendable {
    /// Everything that the machine is configured to do was recently seen to work.
    case healthy
    case starting
    case waiting
    case problems(Int)

    package init(_ findings: [Diagnostic]) {
        self =
            switch findings.map(\.level).max() ?? .good {
            case .good, .detail, .note: .healthy
            case .starting: .starting
            case .waiting: .waiting
            case .problem, .outage: .problems(findings.count { $0.level >= .problem })
            }
    }

    /// Whether `doctor` exits with status 1. The first machine of a mesh waits, and has not failed.
    package var isFailure: Bool { self != .healthy && self != .waiting }
}
