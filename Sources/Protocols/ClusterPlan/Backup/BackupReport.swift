import MeshBase

/// What a machine that keeps backups publishes about them.
///
///     size   field
///     1      layout version, 1
///     1      ``State``
///     8      when its newest backup was created, in seconds since 1970; 0 if it has none
///     n      fields of later releases
package struct BackupReport: Hashable, Sendable {
    package enum State: UInt8, Hashable, Sendable {
        /// The machine no longer keeps backups.
        case off = 0
        case working = 1
        /// The servers deny its requests.
        case denied = 2
        case failing = 3
    }

    /// In the ledger bucket `cluster`.
    package static let key: String = "backups"

    package var state: State
    package var newest: UInt64?

    package init(_ state: State, newest: UInt64? = nil) {
        (self.state, self.newest) = (state, newest)
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(state.rawValue)
        writer.write(newest ?? 0)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        state = State(rawValue: try reader.readByte()) ?? .failing
        let time = try reader.readUInt64()
        newest = time == 0 ? nil : time
    }
}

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
            return finding(
                "backup-missing", .note, "no machine has a copy of a backup",
                fix: keepers.isEmpty ? setup : nil)
        }
        let text = "is \(MaintenanceReport.words(age)) old, on \(best.name)"
        guard age <= Self.ageLimit else {
            return finding(
                "backup-old", .note, "the newest backup \(text)",
                fix: "start \(best.name), or run `edgevpn-swift doctor` there")
        }
        return best.isOffSite
            ? finding("backup-off-site", .good, "the newest off-site backup \(text)", fix: nil)
            : finding(
                "backup-on-site", .note, "the newest backup \(text), at a site with servers",
                fix: setup)
    }

    private func failure(of keeper: Keeper) -> Diagnostic? {
        switch keeper.report.state {
        case .off, .working: nil
        case .denied:
            finding(
                "backup-denied", .note, "the servers deny \(keeper.name) access to backups",
                fix: "run `edgevpn-swift access grant \(keeper.name) backup` with the admin key")
        case .failing:
            finding(
                "backup-failing", .note, "\(keeper.name) cannot fetch a backup",
                fix: "search its log for `backup`")
        }
    }

    private func finding(_ code: String, _ level: Diagnostic.Level, _ text: String, fix: String?)
        -> Diagnostic
    {
        Diagnostic(
            code: code, section: "backups", level: level, text: text,
            remedy: fix.map { Remedy(.manual($0)) } ?? Remedy())
    }
}
