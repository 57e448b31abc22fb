import Ledger
import LinuxIO
import MeshBase
import MeshNode

/// Those who wait for an answer of a member, or for a change of the ledger.
extension NodeRuntime {
    /// Probes a member through its tunnel.
    ///
    /// - Returns: the round trip, or `nil` when no answer came in time.
    package func ping(_ target: NodeID, timeout: Duration) async -> Duration? {
        let identifier = nextPing
        nextPing &+= 1
        return await withCheckedContinuation { continuation in
            waitingPings[identifier] = continuation
            pingDeadlines[identifier] = SystemClock.boot() + timeout
            step(.command(.ping(id: identifier, target)))
            publish()
        }
    }

    func endOverduePings() {
        let now = SystemClock.boot()
        for (identifier, deadline) in pingDeadlines where deadline <= now {
            pingDeadlines[identifier] = nil
            waitingPings.removeValue(forKey: identifier)?.resume(returning: nil)
        }
    }

    package func ledgerEntries(bucket: String?) -> [LedgerEntry] {
        let now = SystemClock.boot()
        return node.ledgerEntries(bucket: bucket).filter { node.counts($0, at: now) }
    }

    /// Waits until the ledger has another revision than `revision`, at most `timeout`, and returns
    /// the present one; at once when too many wait already.
    package func ledgerRevision(after revision: UInt64?, timeout: Duration) async -> UInt64 {
        guard revision == ledgerRevision, stopAt == nil, hasFailed == nil,
            ledgerWaiters.count < NodeRuntime.watchLimit
        else {
            return ledgerRevision
        }
        return await withCheckedContinuation { continuation in
            ledgerWaiters.append((SystemClock.boot() + timeout, continuation))
            watchedRevision = ledgerRevision
        }
    }

    /// As many as the API has connections.
    private static let watchLimit = 64

    /// Nobody may wait for a node that has stopped.
    func answerEverybody() {
        for waiter in ledgerWaiters { waiter.done.resume(returning: ledgerRevision) }
        ledgerWaiters = []
        for ping in waitingPings.values { ping.resume(returning: nil) }
        waitingPings = [:]
        pingDeadlines = [:]
    }

    func endWatches() {
        let now = SystemClock.boot()
        let hasChanged = watchedRevision != ledgerRevision
        let ended = ledgerWaiters.filter { hasChanged || $0.deadline <= now }
        ledgerWaiters.removeAll { hasChanged || $0.deadline <= now }
        for waiter in ended { waiter.done.resume(returning: ledgerRevision) }
    }
}
