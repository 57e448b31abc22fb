import ProcessSupport
import Storage
import Synchronization

/// Tells other threads that the node has given up its identity to a clone.
final class Concession: Sendable {
    private let isMade: Atomic<Bool> = Atomic(false)
    /// Gets one element: why the concession was not stored, or `nil`.
    private let outcomes = AsyncStream<StorageError?>.makeStream()

    var hasHappened: Bool { isMade.load(ordering: .relaxed) }

    /// Runs `store` and reports its outcome. Only the first call has an effect.
    func make(storing store: () throws(StorageError) -> Void) {
        guard !isMade.exchange(true, ordering: .relaxed) else { return }
        do throws(StorageError) {
            try store()
            outcomes.continuation.yield(nil)
        } catch {
            outcomes.continuation.yield(error)
        }
    }

    /// - Returns: `false` if the task was cancelled first.
    func wait() async throws(NodeServiceError) -> Bool {
        for await failure in outcomes.stream {
            if let failure { throw .storage(failure) }
            return true
        }
        return false
    }
}
