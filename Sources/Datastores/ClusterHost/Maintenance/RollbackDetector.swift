import ClusterModel
import Synchronization

/// Detects from the datastore's output that this machine's disk was rolled back.
///
/// Only output of the current failure counts, because a log can still hold the panic from a disk
/// that has since been replaced.
final class RollbackDetector: Sendable {
    static let reason =
        "this member's data was rolled back, as by a restored backup or VM snapshot: its raft log "
        + "lacks entries that it had acknowledged"

    private struct State {
        var isFailing = false
        /// Whether a failure had the panic as its cause, which may come from the system's journal.
        var wasReported = false
        /// The panics that were in the output before the current failure; `nil` until it is read.
        var earlier: Set<String>?
    }

    private let state = Mutex(State())

    /// Follows the host's reports, so that the output is searched only while the datastore fails.
    func note(_ report: HostReport) {
        state.withLock { state in
            switch report {
            case .dataSetAside: state = State()
            case .observed: if state.isFailing { state = State() }
            case .startFailed(_, let reason), .unobservable(let reason), .exited(let reason):
                state.isFailing = true
                if !DatastoreLog.rollbackLines(in: reason.text).isEmpty { state.wasReported = true }
            default: break
            }
        }
    }

    /// Lets the next start try the data again.
    func reset() { state.withLock { $0 = State() } }

    func isProven(by output: () -> String) -> Bool {
        let current = state.withLock { $0 }
        if current.wasReported { return true }
        guard current.isFailing || current.earlier == nil else { return false }
        let lines = DatastoreLog.rollbackLines(in: output())
        if let earlier = current.earlier { return !lines.isSubset(of: earlier) }
        state.withLock { $0.earlier = lines }
        return false
    }
}
