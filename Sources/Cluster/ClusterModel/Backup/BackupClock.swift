import MeshBase

/// Estimates the time on the servers, whose clocks date the backups.
///
/// If a machine judged its copies by a wrong clock of its own, each would be due on arrival, and new
/// copies would displace its history within hours.
package struct BackupClock: Sendable {
    private var serverSeconds: UInt64 = 0
    private var observedAt: Now?

    /// Seconds. A larger step means that the clock was set, and perhaps the servers' too.
    private static let stepLimit: UInt64 = 3_600

    package init() {}

    /// Records a backup that a server has just written.
    package mutating func observe(_ backup: BackupID, at now: Now) {
        serverSeconds = backup.createdUnixSeconds
        observedAt = now
    }

    /// Returns seconds since 1970, by this machine's clock until a server has responded.
    package func unixSeconds(at now: Now) -> UInt64 {
        let local = UInt64(clamping: now.wall.seconds)
        guard let observedAt else { return local }
        let elapsed = UInt64(clamping: (now.boot - observedAt.boot).components.seconds)
        let expected = UInt64(clamping: observedAt.wall.seconds) &+ elapsed
        guard max(local, expected) - min(local, expected) <= Self.stepLimit else { return local }
        return serverSeconds &+ elapsed
    }

    /// Whether a machine whose newest intact copy is `newest` needs another.
    package func isDue(after newest: BackupID?, in series: String, at now: Now) -> Bool {
        guard let newest else { return true }
        let time = unixSeconds(at: now)
        // A copy from the future shows that this machine's clock cannot judge its age.
        if observedAt == nil, newest.createdUnixSeconds > time { return true }
        return !newest.isCurrent(in: series, within: BackupID.interval, at: time)
    }
}
