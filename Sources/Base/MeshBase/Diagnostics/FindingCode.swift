/// The declaration of a finding. Each is a static property, whose comment becomes its row in
/// docs/reference/findings.md.
///
/// A check creates a ``Diagnostic`` from it, and adds only what varies, such as a text with a
/// hostname. `reported(_:)` then decides what the operator sees.
package struct FindingCode: Codable, Hashable, Sendable {
    /// The heading under which `doctor` lists a finding.
    package enum Section: String, Hashable, Sendable {
        case node, membership, access, interface, firewall, paths, routes, exit, pods, services
        case guests, proxy, ports, packets, names, dht, cluster, backups, etcd, sandbox
    }

    /// Scripts depend on it, so it never changes.
    package let name: String
    let section: String
    /// The first applies unless the check selects another.
    package let levels: [Diagnostic.Level]
    package let text: String
    package let remedy: Remedy
    let threshold: Diagnostic.Streak
    let deadline: Duration?
    let explainedBy: [String]
    let vouchesForSection: Bool

    /// - Parameters:
    ///   - threshold: how long the condition must last before it is reported.
    ///   - deadline: how long the finding may be `starting` before it is a problem.
    ///   - explainedBy: the findings that hide this one, if they are at least as severe.
    ///   - vouchesForSection: whether any problem in its section disproves the level `good`.
    package init(
        _ name: String, _ section: Section, _ level: Diagnostic.Level,
        _ otherLevels: Diagnostic.Level..., text: String = "", remedy: Remedy = Remedy(),
        after threshold: Diagnostic.Streak = Diagnostic.Streak(), deadline: Duration? = nil,
        explainedBy: [FindingCode] = [], vouchesForSection: Bool = false
    ) {
        self.name = name
        self.section = section.rawValue
        levels = [level] + otherLevels
        self.text = text
        self.remedy = remedy
        self.threshold = threshold
        self.deadline = deadline
        self.explainedBy = explainedBy.map(\.name)
        self.vouchesForSection = vouchesForSection
    }
}

extension [Diagnostic] {
    /// Applies the declarations to the results of all checks, and withholds premature advice.
    package func reported(_ discardGuard: DiscardGuard) -> [Diagnostic] {
        let current = filter(\.hasLasted).map(\.applyingDeadline)
        return current.filter { !$0.isExplained(by: current) }.map { finding in
            var guarded = finding
            guarded.remedy = discardGuard.filter(finding.remedy)
            return guarded
        }
    }
}

extension Diagnostic {
    /// Whether the condition has lasted long enough to be reported.
    package var hasLasted: Bool {
        streak.duration >= declaration.threshold.duration
            && streak.checks >= declaration.threshold.checks
    }

    fileprivate var applyingDeadline: Diagnostic {
        guard level == .starting, let deadline = declaration.deadline, streak.duration >= deadline
        else { return self }
        var overdue = self
        overdue.level = .problem
        overdue.summary += "; this has taken more than \(Int(deadline.inSeconds) / 60) min"
        overdue.remedy = remedy.replacingActions { if case .wait = $0 { [] } else { [$0] } }
            .or(.local(.logs(matching: nil))).then(.manual("fix the error that it shows"))
        return overdue
    }

    fileprivate func isExplained(by findings: [Diagnostic]) -> Bool {
        let vouches = declaration.vouchesForSection && level == .good
        guard vouches || !declaration.explainedBy.isEmpty else { return false }
        return findings.contains { other in
            other.level >= level && declaration.explainedBy.contains(other.code)
                || vouches && other.section == section && other.level >= .problem
        }
    }
}
