import ClusterPlan
import MeshBase

/// The copies that would outlast the loss of the servers.
package struct BackupCoverage: Hashable, Sendable {
    package struct Keeper: Hashable, Sendable {
        let name: String
        let report: BackupReport
        /// Whether its site has no server.
        let isOffSite: Bool

        package init(name: String, report: BackupReport, isOffSite: Bool) {
            (self.name, self.report, self.isOffSite) = (name, report, isOffSite)
        }

        fileprivate func age(at now: UInt64) -> UInt64? { report.newest.map { now - min(now, $0) } }
    }

    private let keepers: [Keeper]
    private let now: UInt64

    /// Allows for a laptop that is off over a weekend.
    private static let ageLimit: UInt64 = 3 * 86_400

    /// - Parameter now: seconds since 1970.
    package init(_ keepers: [Keeper], at now: UInt64) {
        self.keepers = keepers.filter { $0.report.state != .off }.sorted { $0.name < $1.name }
        self.now = now
    }

    /// The age in seconds of the newest copy at a site without servers.
    package var offSiteAge: UInt64? {
        keepers.filter(\.isOffSite).compactMap { $0.age(at: now) }.min()
    }

    /// The machine with the newest copy, preferably off-site.
    private var best: Keeper? {
        keepers.filter { $0.report.newest != nil }.min {
            ($0.isOffSite ? 0 : 1, $0.age(at: now) ?? 0) < (
                $1.isOffSite ? 0 : 1, $1.age(at: now) ?? 0
            )
        }
    }

    /// One finding about the newest copy, and one for each machine that cannot fetch any.
    package var findings: [Diagnostic] { [summary] + keepers.compactMap(failure) }

    private var summary: Diagnostic {
        let setup = "run `edgevpn-swift set --keep-backups 14` on a member at another site"
        guard let best, let age = best.age(at: now) else {
            return Diagnostic(
                .backupMissing, .note, "no machine has a copy of a backup",
                fix: keepers.isEmpty ? setup : nil)
        }
        let text = "is \(MaintenanceReport.words(age)) old, on \(best.name)"
        guard age <= Self.ageLimit else {
            return Diagnostic(
                .backupOld, .note, "the newest backup \(text)",
                fix: "start \(best.name), or run `edgevpn-swift doctor` there")
        }
        return best.isOffSite
            ? Diagnostic(.backupOffSite, .good, "the newest off-site backup \(text)")
            : Diagnostic(
                .backupOnSite, .note, "the newest backup \(text), at a site with servers",
                fix: setup)
    }

    private func failure(of keeper: Keeper) -> Diagnostic? {
        switch keeper.report.state {
        case .off, .working: nil
        case .denied:
            Diagnostic(
                .backupDenied, .note, "the servers deny \(keeper.name) access to backups",
                fix: "run `edgevpn-swift access grant \(keeper.name) backup` with the admin key")
        case .failing:
            Diagnostic(
                .backupFailing, .note, "\(keeper.name) cannot fetch a backup",
                fix: "search its log for `backup`")
        }
    }
}
