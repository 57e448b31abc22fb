import ClusterModel
import MeshBase

/// Measures how long the machines that keep backups have been without success, so that a setup or a
/// rebuild in progress is not reported as a problem. It uses no wall clock.
package struct BackupWatch: Sendable {
    private var series: String?
    private var seriesSince: BootInstant = BootInstant(nanoseconds: 0)
    private var failingSince: [NodeID: BootInstant] = [:]
    private var emptySince: [NodeID: BootInstant] = [:]
    private var now: BootInstant = BootInstant(nanoseconds: 0)

    /// Enough to add a grant, or for several retries.
    private static let gracePeriod: Duration = .seconds(1_800)
    /// Enough to fetch the largest backup twice.
    package static let firstCopyLimit: Duration = .seconds(BackupID.interval)

    package init() {}

    /// - Parameters:
    ///   - online: the report of any other machine may be out of date.
    ///   - series: the ready cluster's, if there is one.
    package mutating func observe(
        _ reports: [NodeID: BackupReport], online: Set<NodeID>, series: String?,
        at now: BootInstant
    ) {
        if series != self.series {
            self = BackupWatch()
            self.series = series
            seriesSince = now
        }
        self.now = now
        func starts(_ known: [NodeID: BootInstant], where holds: (NodeID, BackupReport) -> Bool)
            -> [NodeID: BootInstant]
        {
            reports.filter { holds($0.key, $0.value) }.keys.reduce(into: [:]) {
                $0[$1] = known[$1] ?? now
            }
        }
        failingSince = starts(failingSince) {
            online.contains($0) && $1.state != .off && $1.state != .working
        }
        emptySince = starts(emptySince) { $1.state != .off && $1.newest == nil }
    }

    /// Whether the machine's attempts have failed for longer than a setup explains.
    package func hasFailedForLong(_ keeper: NodeID) -> Bool {
        failingSince[keeper].map { now - $0 >= Self.gracePeriod } ?? false
    }

    /// Whether the machine should have had its first copy by now.
    package func isFirstCopyOverdue(_ keeper: NodeID) -> Bool {
        timeWithoutCopy(keeper) >= Self.firstCopyLimit
    }

    package func timeWithoutCopy(_ keeper: NodeID) -> Duration {
        emptySince[keeper].map { now - $0 } ?? .zero
    }

    /// Whether the cluster or its owner is too new for the machine to have fetched a copy.
    package func isCatchingUp(_ report: BackupReport) -> Bool {
        report.series != series && now - seriesSince < Self.gracePeriod
    }
}
