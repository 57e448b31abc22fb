import MeshBase
import MeshNode

/// Delays the work that follows a changed tunnel. That work examines every member, and would delay
/// the next message of a handshake.
package struct FollowUpTimer: Sendable {
    /// Longer than a first contact on a LAN. Between distant nodes, the work fits into a round trip.
    private static let delay: Duration = .milliseconds(50)

    /// `nil` while no work is waiting.
    package private(set) var deadline: BootInstant?

    package init() {}

    /// Returns whether to do the work now, for `change` or for an earlier one.
    ///
    /// - Parameter change: what has just been published.
    package mutating func fires(after change: ForwardingChange?, at now: BootInstant) -> Bool {
        if change != nil, deadline == nil { deadline = now + Self.delay }
        guard let due = deadline, due <= now || change == .all else { return false }
        deadline = nil
        return true
    }
}
