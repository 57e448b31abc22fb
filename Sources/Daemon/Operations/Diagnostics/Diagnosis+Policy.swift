import MeshBase
import MeshNode

/// The access policy.
extension Diagnosis {
    /// Older denials are probably not what the operator is looking for.
    private static let denialAgeLimit: Int64 = 600
    private static let sendingLimit: Int64 = RecentDenial.sendingSeconds
    private static let denialLimit = 5

    var policyFindings: [Diagnostic] {
        guard let access, let policy = access.policy, policy.readable,
            let own = access.machines.first
        else { return [] }
        let findings = [
            Diagnostic(
                .policyActive,
                "access policy version \(policy.version) is in force; this machine's groups: "
                    + own.groups.joined(separator: ", "))
        ]
        var seen: Set<String> = []
        let recent = access.denials.filter {
            $0.lastSeenSeconds < Self.denialAgeLimit && seen.insert($0.text).inserted
        }
        return findings + recent.prefix(Self.denialLimit).map(finding)
    }

    /// A denial is a problem only while this machine's own packets are being dropped.
    private func finding(about denial: AccessDenialModel) -> Diagnostic {
        let isCurrent = denial.direction == .outbound && denial.lastSeenSeconds < Self.sendingLimit
        let remedy = denial.fix.map { Remedy(.manual($0)) } ?? Remedy()
        return Diagnostic(
            .trafficDenied, isCurrent ? .problem : .note,
            "denied \(denial.lastSeenSeconds) s ago: \(denial.text)",
            remedy: isCurrent ? remedy.or(.manual("stop the application that sends it")) : remedy)
    }
}
