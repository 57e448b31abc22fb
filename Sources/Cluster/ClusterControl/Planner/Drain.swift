import ClusterModel
import MeshBase

/// Repeats the host's drain pass until no selected pod is left.
struct Drain: Sendable {
    let scope: DrainScope
    /// `nil` once the drain is complete.
    private(set) var dueAt: BootInstant?
    /// What the last pass left.
    private(set) var obstacle: String = ""
    private var hasSelectedPods: Bool = false
    private var failures: Int = 0

    /// Before the first pass, this also lets the other nodes move their Service traffic.
    private static let interval: Duration = .seconds(1)
    private static let failureLimit: Int = 15

    init(_ scope: DrainScope, at now: BootInstant) {
        self.scope = scope
        dueAt = now + Self.interval
    }

    var isComplete: Bool { dueAt == nil }

    /// Whether the API or the kubelet keeps failing. A disruption budget is no failure.
    var isImpossible: Bool { failures >= Self.failureLimit }

    func step(at now: BootInstant) -> ChangeStep? {
        guard let dueAt, dueAt <= now else { return nil }
        return .drain(scope, isFirstPass: !hasSelectedPods)
    }

    mutating func finishPass(with report: HostReport, at now: BootInstant) {
        guard case .stepTaken(let remaining) = report else {
            failures = min(failures + 1, Self.failureLimit)
            obstacle = "its Node cannot be drained; the log of its node has the cause"
            dueAt = now + Self.interval
            return
        }
        failures = 0
        hasSelectedPods = true
        obstacle = remaining ?? ""
        dueAt = remaining == nil ? nil : now + Self.interval
    }
}
