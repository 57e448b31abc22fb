import AccessPolicy
import AdminLog
import MeshBase

/// The node component that holds the access policy.
///
///     the winning `policy` entry of the admin log
///          |
///     AccessEvaluator      decoded once per entry
///          |
///     Access+Filter        the packet filter and DNS
///     MachineDirectory     cluster roles, routers and exit nodes
///          |
///     DenialLog            samples of the packets that the filter denied
struct Access: Sendable {
    private var entry: SignedPolicy?
    /// `nil` without a policy, when all traffic is allowed.
    private(set) var evaluator: AccessEvaluator?
    /// The allowed founders that were last passed to the bootstrap.
    var founders: Set<NodeID>?
    /// The founder that the owner key has appointed, which is a server under any policy.
    private(set) var appointedFounder: NodeID?
    var denials = DenialLog()

    static let emptyPolicy = AccessEvaluator(ResolvedPolicy())

    init(_ entry: SignedPolicy?) {
        self.entry = entry
        evaluate()
    }

    private mutating func evaluate() {
        // An entry without content removes the policy.
        evaluator = entry.flatMap {
            $0.content.isEmpty
                ? nil : AccessEvaluator(content: $0.content, founder: appointedFounder)
        }
    }

    mutating func setAppointedFounder(_ founder: NodeID?, _ context: inout StepContext) {
        guard founder != appointedFounder else { return }
        appointedFounder = founder
        evaluate()
        context.revisions.rules &+= 1
    }

    /// Adopts the log's policy.
    mutating func adoptPolicy(_ latest: SignedPolicy?, _ context: inout StepContext) {
        guard latest?.hash != entry?.hash else { return }
        let former = self
        entry = latest
        denials = DenialLog()
        evaluate()
        if evaluator == nil, former.evaluator != nil {
            context.log(.warning, "no access policy is in force any more: all traffic is allowed")
        }
        logPolicy(&context)
    }

    /// Returns whether to log the denial.
    mutating func recordDenial(_ denial: AccessDenial, at now: BootInstant) -> Bool {
        evaluator != nil && denials.record(denial, at: now)
    }

    func logPolicy(_ context: inout StepContext) {
        guard let entry, let evaluator else { return }
        if let problem { return context.log(.error, problem.message) }
        context.log(
            .notice,
            "access policy version \(entry.version) is in force "
                + "(rules: \(evaluator.policy.rules.count))")
    }

    var problem: Diagnostic? {
        guard evaluator?.failure != nil else { return nil }
        return Diagnostic(.policyUnreadable)
    }
}
