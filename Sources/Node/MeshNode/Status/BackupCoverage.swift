import ClusterControl
import ClusterModel
import MeshBase

/// The copies that would outlast the loss of the servers.
package struct BackupCoverage: Sendable {
    package struct Keeper: Hashable, Sendable {
        let id: NodeID
        let name: String
        let report: BackupReport
        /// Whether its site has no server.
        let isOffSite: Bool

        package init(id: NodeID, name: String, report: BackupReport, isOffSite: Bool) {
            self.id = id
            (self.name, self.report, self.isOffSite) = (name, report, isOffSite)
        }

        fileprivate func age(at now: UInt64) -> UInt64? { report.newest.map { now - min(now, $0) } }
    }

    private let keepers: [Keeper]
    private let watch: BackupWatch
    private let now: UInt64
    private let isOwnerKeySafe: Bool

    /// Allows for a laptop that is off over a weekend.
    private static let ageLimit: UInt64 = 3 * 86_400

    /// - Parameter now: seconds since 1970.
    package init(
        _ keepers: [Keeper], watch: BackupWatch, isOwnerKeySafe: Bool = true, at now: UInt64
    ) {
        self.isOwnerKeySafe = isOwnerKeySafe
        self.keepers = keepers.filter { $0.report.state != .off }.sorted { $0.name < $1.name }
        self.watch = watch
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

    /// The findings on a machine that is configured to keep backups. Its own failures are definite,
    /// and it is not healthy before it has a copy.
    package func findings(onKeeper id: NodeID) -> [Diagnostic] {
        let own = keepers.first { $0.id == id }
        let isEmpty = own?.report.newest == nil
        let failures = keepers.compactMap { keeper in
            failure(
                of: keeper,
                isDefinite: keeper.id == id && (isEmpty || keeper.report.state == .denied))
        }
        let pending = Diagnostic(
            .backupPending, .starting, "this machine has not stored its first backup yet"
        ).lasting(watch.timeWithoutCopy(id))
        return [summary] + keyFindings + failures + keepers.compactMap(damage)
            + (isEmpty ? [pending] : [])
    }

    /// One finding about the newest copy, and one for each machine that cannot fetch any or has a
    /// damaged one.
    package var findings: [Diagnostic] {
        [summary] + keyFindings + keepers.compactMap { failure(of: $0, isDefinite: false) }
            + keepers.compactMap(damage)
    }

    private var keyFindings: [Diagnostic] {
        guard !keepers.isEmpty, !isOwnerKeySafe else { return [] }
        let remedy = Remedy(
            .run(.admin(.proveOwnerKey), on: .thisMachine), "if a copy is on removable storage"
        ).or(.run(.admin(.proveOwnerKey), on: .described("a member that is not a server")))
            .or(.run(.admin(.newOwner), on: .thisMachine), "if the key is lost")
        let text =
            "no copy of the owner key is known apart from the servers, so the backups may be unreadable"
        return [Diagnostic(.backupKeyUnproven, text, remedy: remedy)]
    }

    private var summary: Diagnostic {
        let setup = Remedy(.set("keep-backups", "14", on: .described("a member at another site")))
        guard let best, let age = best.age(at: now) else {
            let text = "no machine has a copy of a backup"
            guard let overdue = keepers.first(where: { watch.isFirstCopyOverdue($0.id) }) else {
                return Diagnostic(
                    .backupMissing, .note, text, remedy: keepers.isEmpty ? setup : Remedy())
            }
            return Diagnostic(.backupMissing, .problem, text, remedy: overdue.inspection)
        }
        let text = "is \(MaintenanceReport.words(age)) old, on \(best.name)"
        guard age <= Self.ageLimit else {
            return Diagnostic(
                .backupOld, watch.isCatchingUp(best.report) ? .note : .problem,
                "the newest \(best.isOffSite ? "off-site " : "")backup \(text)",
                remedy: best.inspection.or(
                    .manual("compare this machine's clock with the servers'"),
                    "if it has a recent backup"))
        }
        return best.isOffSite
            ? Diagnostic(.backupOffSite, "the newest off-site backup \(text)")
            : Diagnostic(
                .backupOnSite, "the newest backup \(text), at a site with servers", remedy: setup)
    }

    private func failure(of keeper: Keeper, isDefinite: Bool) -> Diagnostic? {
        let level: Diagnostic.Level =
            isDefinite || watch.hasFailedForLong(keeper.id) ? .problem : .note
        return switch keeper.report.state {
        case .off, .working: nil
        case .denied:
            Diagnostic(
                .backupDenied, level, "the servers deny \(keeper.name) access to backups",
                remedy: Remedy(.admin(.grantBackups(keeper.name))))
        case .failing:
            Diagnostic(
                .backupFailing, level, "\(keeper.name) cannot fetch a backup",
                remedy: Remedy(.local(.logs(matching: "backup"), on: keeper.target))
                    .then(.manual("fix that error")).then(.run(.reload, on: keeper.target)))
        case .diskFull:
            Diagnostic(
                .backupDiskFull, "\(keeper.name) has no disk space for another backup",
                remedy: Remedy(
                    .manual(
                        "free space in its state directory, for example by deleting old backups")
                ).then(.run(.reload, on: keeper.target)))
        }
    }

    private func damage(on keeper: Keeper) -> Diagnostic? {
        let count = keeper.report.damagedCopies
        guard count > 0 else { return nil }
        return Diagnostic(
            .backupDamaged,
            "\(keeper.name) has \(count) damaged \(count == 1 ? "backup" : "backups")")
    }
}

extension BackupCoverage.Keeper {
    fileprivate var target: Remedy.Target { .machine(Remedy.Machine(id, name: name)) }

    fileprivate var inspection: Remedy {
        Remedy(.start([Remedy.Machine(id, name: name)]))
            .or(.local(.logs(matching: "backup"), on: target), "if it is running")
    }
}
