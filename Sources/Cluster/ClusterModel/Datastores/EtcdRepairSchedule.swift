import MeshBase

/// Decides when a server frees space in a full etcd, and when it restarts one that hangs.
package struct EtcdRepairSchedule: Sendable {
    /// The largest database size during the present alarm. etcd before 3.6 does not report its quota.
    private var fullSize: UInt64 = 0
    private var lastAttempt: (at: BootInstant, revision: UInt64)?
    private var unresponsiveSince: BootInstant?
    private var hasResponded: Bool = false

    /// Each attempt rewrites every member's database.
    private static let attemptInterval: Duration = .seconds(30)
    /// The interval while nothing has been deleted, in case the last attempt failed.
    private static let idleInterval: Duration = .seconds(3_600)
    private static let hangLimit: Duration = .seconds(90)
    /// A large database on a slow disk takes minutes to open.
    private static let startLimit: Duration = .seconds(900)

    package init() {}

    /// Returns whether to compact and defragment a full etcd now.
    package mutating func beginReclaiming(size: UInt64, revision: UInt64, at now: BootInstant)
        -> Bool
    {
        fullSize = max(fullSize, size)
        if let last = lastAttempt,
            now - last.at < (last.revision == revision ? Self.idleInterval : Self.attemptInterval)
        {
            return false
        }
        lastAttempt = (now, revision)
        return true
    }

    /// With less than a tenth free, the alarm would return at once.
    package func hasRoom(atSize size: UInt64) -> Bool { size <= fullSize / 10 * 9 }

    package mutating func noteResponse(isFull: Bool) {
        unresponsiveSince = nil
        hasResponded = true
        if !isFull { fullSize = 0 }
    }

    package mutating func noteStart() { (unresponsiveSince, hasResponded) = (nil, false) }

    /// Records that etcd did not respond even to a request that needs no quorum. Returns whether to restart it.
    package mutating func noteTimeout(at now: BootInstant) -> Bool {
        let since = unresponsiveSince ?? now
        unresponsiveSince = since
        return now - since >= (hasResponded ? Self.hangLimit : Self.startLimit)
    }
}
