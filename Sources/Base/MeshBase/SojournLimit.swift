/// Sheds load from a queue of requests that would time out anyway.
///
/// Clients retry after a timeout. Once the queueing delay exceeds that timeout, every response is
/// too late and the retries keep the queue full, so it never recovers. As in CoDel (RFC 8289),
/// bursts are tolerated, but once the delay has stayed above ``target`` for ``interval``, entries
/// older than ``target`` are dropped.
package struct SojournLimit: Sendable {
    /// The maximum delay in a standing queue.
    package static let target = Duration.milliseconds(100)
    /// How long a burst can last. It is about half of the two-second response timeout, because both
    /// the request and the response may be queued.
    package static let interval = Duration.milliseconds(900)

    /// When the delay rose above the target.
    private var lateSince: BootInstant?

    package init() {}

    /// Whether to serve an entry that was enqueued at `arrival`. Call it for each dequeued entry.
    package mutating func admits(from arrival: BootInstant, at now: BootInstant) -> Bool {
        guard now - arrival > Self.target else {
            lateSince = nil
            return true
        }
        let since = lateSince ?? now
        lateSince = since
        return now - since < Self.interval
    }

    /// Records that the queue has drained.
    package mutating func emptied() { lateSince = nil }
}
