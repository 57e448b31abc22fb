import MeshBase

/// Decides when to search for the members that have no path.
package struct MemberSearchSchedule: Sendable {
    /// Long enough to be cheap, and short enough to heal a partition before users notice.
    static let interval: Duration = .seconds(20)
    /// Members arrive in bursts, which change the neighbors. A search waits for such a pause.
    private static let settlingTime: Duration = .seconds(2)
    /// After this long, an absent neighbor is searched for less often, even on the LAN.
    static let longAbsence: Duration = .seconds(600)
    private static let longestPause: Duration = .seconds(600)

    /// When the next regular search is due.
    private(set) var next: BootInstant
    private(set) var last: BootInstant = .zero
    private var early: BootInstant?

    package init(at now: BootInstant) {
        next = now + Self.interval
    }

    package var deadline: BootInstant { min(next, early ?? next) }

    /// Searches ahead of the regular interval, once the member table has stopped changing. On an
    /// overloaded node, it changes slowly, and each search would open sessions with other neighbors.
    package mutating func searchSoon(grace: Duration, at now: BootInstant) {
        early = now + Self.settlingTime + grace / 4
    }

    /// Returns whether a search is due, and if so schedules the next one.
    package mutating func begin(grace: Duration, at now: BootInstant) -> Bool {
        guard deadline <= now else { return false }
        last = now
        early = nil
        next = now + Self.interval + grace / 8
        return true
    }

    /// Returns how long the searches skip a neighbor that has been gone for `absence`.
    ///
    /// - Parameter isLeftToReturn: the neighbor is outside the LAN, and makes contact when it returns.
    package static func pause(after absence: Duration, isLeftToReturn: Bool) -> Duration {
        if isLeftToReturn { return min(absence, longestPause) }
        return absence < longAbsence ? .zero : min(absence / 10, longestPause)
    }

    /// The same for a node without any connection, whose uplink may return at any time.
    static func isolatedPause(after absence: Duration) -> Duration {
        min(pause(after: absence, isLeftToReturn: false), longAbsence / 10)
    }
}
