import MeshBase
import MeshNode

extension Diagnosis {
    private static let outcomeLimit: Int = 20

    /// What this server could not do for the cluster's Services, Ingresses and HTTPRoutes.
    var serviceOutcomeFindings: [Diagnostic] {
        let outcomes = details.serviceOutcomes.filter { $0.fix != nil }
        let sorted = outcomes.filter(\.isRefusal) + outcomes.filter { !$0.isRefusal }
        var findings = sorted.prefix(Self.outcomeLimit).map { outcome in
            Diagnostic(
                outcome.reason == .limitReached ? .serviceLimit : .serviceRefused,
                outcome.isRefusal ? .problem : .note, "\(outcome.object.label): \(outcome.text)",
                remedy: Remedy(.manual(outcome.fix ?? "")))
        }
        if outcomes.count > Self.outcomeLimit {
            findings.append(
                Diagnostic(
                    .serviceRefused, .note,
                    "\(outcomes.count - Self.outcomeLimit) more findings are not listed",
                    remedy: Remedy(
                        .shell("kubectl get events -A --field-selector source=edgevpn-swift"))))
        }
        return findings
    }
}
