import MeshBase

/// Decides when the reconciler runs a pass that no urgent event has caused.
///
/// The waits grow with the time that a pass takes, so that a Kubernetes node whose large ruleset
/// changes all the time does not spend a processor on reading it.
struct PassSchedule {
    /// A backstop for changes that cause no event.
    private static let pollInterval: Duration = .seconds(30)
    /// While there is a problem, or while a legacy iptables firewall matters.
    private static let quickPollInterval: Duration = .seconds(2)
    private static let sysctlInterval: Duration = .seconds(1)
    /// Limits the load when another program keeps undoing our changes, and still lets a table be
    /// restored within a second.
    private static let pauseLimit: Duration = .milliseconds(400)

    /// When to read everything again.
    private(set) var nextPoll: BootInstant = .zero
    /// How long to ignore events after a pass.
    private(set) var pause: Duration = .zero
    private var earliestPoll: BootInstant = .zero

    mutating func pollSoon() { nextPoll = min(nextPoll, earliestPoll) }

    mutating func poll(by deadline: BootInstant) { nextPoll = min(nextPoll, deadline) }

    mutating func pollQuickly(from now: BootInstant) {
        poll(by: max(now + Self.quickPollInterval, earliestPoll))
    }

    mutating func recordPass(from start: BootInstant, to end: BootInstant, madeChanges: Bool) {
        let backoff = madeChanges ? pause + .milliseconds(20) : pause / 2
        pause = min(max(backoff, (end - start) / 2), Self.pauseLimit)
        if nextPoll <= start {
            nextPoll = end + Self.pollInterval
            earliestPoll = end + (end - start) * 4
        }
    }

    func nextWake(after now: BootInstant, checksSysctls: Bool) -> BootInstant {
        checksSysctls ? min(nextPoll, now + Self.sysctlInterval) : nextPoll
    }
}
