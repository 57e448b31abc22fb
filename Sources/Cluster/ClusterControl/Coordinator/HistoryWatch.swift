import ClusterModel
import MeshBase

/// Follows which history this server's data belongs to, and whether a restore has begun another
/// one that does not replace it.
package struct HistoryWatch: Sendable {
    /// What calls for another look at the stored history when it changes.
    package struct Situation: Hashable, Sendable {
        /// The cluster of which this machine is a server.
        var cluster: ClusterIdentity?
        var isReady: Bool
        var hasRivals: Bool
        var lastStart: UInt64?

        package init(
            cluster: ClusterIdentity?, isReady: Bool, hasRivals: Bool, lastStart: UInt64? = nil
        ) {
            self.lastStart = lastStart
            self.cluster = cluster
            self.isReady = isReady
            self.hasRivals = hasRivals
        }
    }

    /// `nil` until it is known, and once the data has been given up.
    package private(set) var history: LocalHistory?
    /// Whether this server keeps its data although a restore has begun another history.
    package private(set) var isKept: Bool = false
    private(set) var dueAt: BootInstant?
    private var situation = Situation(cluster: nil, isReady: false, hasRivals: false)
    private var unknownSince: BootInstant?
    private var isGivenUp: Bool = false

    /// How often the revision is refreshed for an operator who compares two histories.
    private static let interval: Duration = .seconds(15)

    mutating func update(_ next: Situation) {
        guard next != situation else { return }
        if next.cluster != situation.cluster { self = HistoryWatch() }
        situation = next
        refresh()
    }

    mutating func refresh() { if situation.cluster != nil, !isGivenUp { dueAt = .zero } }

    mutating func beginReview() { dueAt = nil }

    mutating func noteDataGivenUp() {
        (history, dueAt) = (nil, nil)
        isGivenUp = true
    }

    /// Handles what is stored on this machine.
    ///
    /// - Returns: whether the owner has chosen another history over this server's.
    mutating func review(_ local: RestoreInspection, _ view: MaintenanceView) -> Bool {
        guard situation.cluster != nil, !isGivenUp else { return false }
        if local.history == nil || situation.hasRivals {
            dueAt = dueAt ?? view.now + Self.interval
        }
        // A learner has no history of its own, however long it takes to copy the data.
        guard local.history != nil || local.cluster != nil else { return false }
        // A release before 0.6.0 stored nothing, and a new server stores it with its first probe.
        let since = unknownSince ?? view.now
        unknownSince = local.history == nil ? since : nil
        guard local.history != nil || view.now - since >= Self.interval * 2 else { return false }

        let found = local.history ?? .assumed(id: since.nanoseconds)
        let others = view.histories.values.filter { $0 != found.mark }
        let awaited = local.checkpoint?.stage == .held ? local.checkpoint?.restorer : nil
        history = found
        isKept = others.contains { found.mark.isChallenged(by: $0) && $0.restorer != awaited }
        let hasSuccessor = !others.isEmpty || view.hasOtherBranch
        return hasSuccessor && view.isDiscarded(found)
    }
}
