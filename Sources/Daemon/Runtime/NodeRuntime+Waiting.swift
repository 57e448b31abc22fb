import Ledger
import LinuxIO
import MeshBase
import MeshNode

/// Callers that wait for a ping reply or a ledger change.
extension NodeRuntime {
    /// Probes a peer through its tunnel.
    ///
    /// - Returns: the round-trip time, or `nil` on timeout.
    package func ping(_ target: NodeID, timeout: Duration) async -> Duration? {
        let identifier = nextPing
        nextPing &+= 1
        return await withCheckedContinuation { continuation in
            waitingPings[identifier] = (SystemClock.boot() + timeout, continuation)
            step(.command(.ping(id: identifier, target)))
            publish()
        }
    }

    /// Sends a request to a member, and waits for its response.
    package func call(_ target: NodeID, _ request: [UInt8]) async throws(CallFailure) -> [UInt8] {
        guard stopAt == nil, hasFailed == nil else { throw .offline }
        let id = try perform { node throws(CallFailure) in
            try node.calls.begin(request, to: node.members[target], &node.context)
        }
        return try await withCheckedContinuation { waitingCalls[id] = $0 }.get()
    }

    func expirePings() {
        let now = SystemClock.boot()
        for (identifier, ping) in waitingPings where ping.deadline <= now {
            waitingPings.removeValue(forKey: identifier)?.done.resume(returning: nil)
        }
    }

    package func ledgerEntries(bucket: String?) -> [LedgerEntry] {
        let now = SystemClock.boot()
        return node.ledgerEntries(bucket: bucket).filter { node.members.isValid($0, at: now) }
    }

    /// Waits up to `timeout` for the ledger's revision to differ from `revision`, and returns the
    /// current revision. Returns immediately if there are too many waiters.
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

    /// Equal to the API's connection limit.
    private static let watchLimit = 64

    /// Resumes all waiters when the node stops.
    func resumeAllWaiters() {
        for waiter in ledgerWaiters { waiter.done.resume(returning: ledgerRevision) }
        ledgerWaiters = []
        for ping in waitingPings.values { ping.done.resume(returning: nil) }
        waitingPings = [:]
        for call in waitingCalls.values { call.resume(returning: .failure(.offline)) }
        waitingCalls = [:]
    }

    func endWatches() {
        let now = SystemClock.boot()
        let hasChanged = watchedRevision != ledgerRevision
        let ended = ledgerWaiters.filter { hasChanged || $0.deadline <= now }
        ledgerWaiters.removeAll { hasChanged || $0.deadline <= now }
        for waiter in ended { waiter.done.resume(returning: ledgerRevision) }
    }
}
