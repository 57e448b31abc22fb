import MeshBase

/// Paces the changes and Events of successive plans, and remembers how the API server responded.
package struct ServiceWrites: Sendable {
    package enum Response: Hashable, Sendable {
        case accepted
        /// The object has changed or is gone, which a watch will report.
        case outdated
        /// By a quota or an admission policy, for example.
        case rejected(String)
    }

    /// See ``ServicePlan/init(_:in:claims:)``.
    package private(set) var claims: [ObjectReference: String] = [:]
    private var changes: [ServicePlan.Change] = []
    private var planned: [ServiceOutcome] = []
    private var attempts: [ServicePlan.Change: (madeAt: BootInstant, response: Response)] = [:]
    private var reports: [ServiceOutcome: BootInstant] = [:]

    /// Few enough that a burst of writes does not delay a failover by more than a moment.
    private static let batchLimit: Int = 25
    private static let retryInterval: Duration = .seconds(30)
    /// Kubernetes deletes an Event after an hour.
    private static let reminderInterval: Duration = .seconds(50 * 60)

    package init() {}

    /// The plan's outcomes, and the changes that were rejected.
    package var outcomes: [ServiceOutcome] {
        planned
            + changes.compactMap { change -> ServiceOutcome? in
                if case .setExternalIP = change.action { return nil }
                guard case .rejected(let message) = attempts[change]?.response else { return nil }
                return ServiceOutcome(
                    change.subject, .notServed,
                    "the API server rejects the mesh's change: \(message)",
                    fix: "allow the change in the namespace's quota or admission policy")
            }
    }

    package mutating func adopt(_ plan: ServicePlan) {
        claims = plan.claims
        changes = plan.changes
        planned = plan.outcomes
        let pending = Set(changes)
        attempts = attempts.filter { pending.contains($0.key) }
        let current = Set(outcomes)
        reports = reports.filter { current.contains($0.key) }
    }

    package func dueChanges(at now: BootInstant) -> [ServicePlan.Change] {
        let due = changes.filter {
            attempts[$0].map { now - $0.madeAt >= Self.retryInterval } ?? true
        }
        return Array(due.prefix(Self.batchLimit))
    }

    package mutating func record(
        _ response: Response, to change: ServicePlan.Change, at now: BootInstant
    ) {
        attempts[change] = (now, response)
        if response == .accepted,
            case .assign(change.subject.name, let version, _, _) = change.action
        {
            claims[change.subject] = version
        }
    }

    /// Returns the outcomes to report now: each one once, and a refusal for as long as it lasts.
    package mutating func takeEvents(at now: BootInstant) -> [ServiceOutcome] {
        let due = outcomes.filter { outcome in
            reports[outcome].map { outcome.fix != nil && now - $0 >= Self.reminderInterval } ?? true
        }.prefix(Self.batchLimit)
        for outcome in due { reports[outcome] = now }
        return Array(due)
    }
}
