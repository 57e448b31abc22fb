import Dispatch
import LinuxIO
import MeshBase
import MeshNode
import Storage
import Synchronization

/// Saves everything but votes on its own thread, so that a slow disk does not hold up the node.
///
/// The caller waits briefly for each write. On a working disk, a change is therefore durable before
/// a peer learns of it. While the thread is behind, changes collect, and it writes them together.
/// From the first change on, only that thread may use the store's files.
package final class StateWriter: @unchecked Sendable {
    /// All entries that the ledger file must contain.
    package typealias Ledger = @Sendable () -> [[UInt8]]

    package struct Status: Sendable {
        /// The error that blocks pending writes.
        package var problem: StorageError?
        /// The same, if it affects the ledger or the admin log. User changes are then not durable.
        package var userProblem: StorageError?
        package var isAdminLogSaved: Bool = true
    }

    private struct Batch {
        var records: [DurableRecord] = []
        var entries: [[UInt8]] = []
        var ledger: Ledger?
        /// Whether to repeat the writes that have failed, and write the deferred entries.
        var retries: Bool = false
        var checksPresence: Bool = false
        var isLast: Bool = false
        var observers: [@Sendable (Status) -> Void] = []
    }

    private struct State {
        var next: Batch?
        var isBusy: Bool = false
        var status: Status
        /// How many writes of the admin log were requested, and how many of those have run.
        var logWrites: (requested: Int, done: Int) = (0, 0)
    }

    /// Longer than a write to an SD card usually takes, and far below the 7 s after which peers
    /// declare a node dead.
    package static let defaultWaitLimit: Duration = .milliseconds(500)

    private let store: NodeStore
    private let node: NodeID
    private let waitLimit: Duration
    private let queue: DispatchQueue = DispatchQueue(label: "evpn-state")
    private let state: Mutex<State>

    package init(_ store: NodeStore, node: NodeID, waitLimit: Duration = defaultWaitLimit) {
        (self.store, self.node, self.waitLimit) = (store, node, waitLimit)
        state = Mutex(State(status: Status(store)))
    }

    package var status: Status {
        state.withLock { state in
            var status = state.status
            if state.logWrites.done < state.logWrites.requested { status.isAdminLogSaved = false }
            return status
        }
    }

    package func write(_ record: DurableRecord) {
        submit { batch in
            batch.records.removeAll(where: record.replaces)
            batch.records.append(record)
        }
    }

    package func write(entries: [[UInt8]], of ledger: @escaping Ledger) {
        submit { batch in
            batch.entries += entries
            batch.ledger = ledger
        }
    }

    package func retry(_ ledger: @escaping Ledger) {
        submit { ($0.retries, $0.ledger) = (true, ledger) }
    }

    /// Updates ``status`` if the state directory was deleted, or is back.
    package func checkPresence() {
        submit { $0.checksPresence = true }
    }

    /// Calls `observer` when all earlier changes have been written, or have failed.
    package func notify(_ observer: @escaping @Sendable (Status) -> Void) {
        submit(waiting: .zero) { $0.observers.append(observer) }
    }

    /// Writes what is left before the node exits.
    package func finish(_ ledger: @escaping Ledger, within limit: Duration) {
        let end = Completion()
        submit(waiting: .zero) { batch in
            (batch.isLast, batch.ledger) = (true, ledger)
            batch.observers.append { _ in end.signal() }
        }
        end.wait(atMost: limit)
    }

    private func submit(waiting limit: Duration? = nil, _ change: (inout Batch) -> Void) {
        let wasBusy = state.withLock { state in
            var batch = state.next.take() ?? Batch()
            change(&batch)
            if batch.records.last?.isOfAdminLog == true { state.logWrites.requested += 1 }
            state.next = batch
            defer { state.isBusy = true }
            return state.isBusy
        }
        guard !wasBusy else { return }
        let end = Completion()
        queue.async { [self] in
            while runNextBatch() {}
            end.signal()
        }
        end.wait(atMost: limit ?? waitLimit)
    }

    /// Returns whether another batch is waiting.
    private func runNextBatch() -> Bool {
        let (batch, logWrites) = state.withLock {
            ($0.next.take() ?? Batch(), $0.logWrites.requested)
        }
        // The admin log comes before the ledger, which confirms it.
        for record in batch.records { store.save(record) }
        if let ledger = batch.ledger {
            let now = SystemClock.boot()
            store.store(batch.entries, on: node, at: now, ledger: ledger())
            if batch.retries {
                store.catchUp(at: now, ledger: ledger())
                store.writePending(ledger: ledger())
            }
            if batch.isLast { store.flush(ledger: ledger()) }
        }
        if batch.checksPresence || batch.retries { store.checkPresence() }
        let status = Status(store)
        let hasMore = state.withLock { state in
            (state.status, state.isBusy) = (status, state.next != nil)
            state.logWrites.done = logWrites
            return state.isBusy
        }
        for observer in batch.observers { observer(status) }
        return hasMore
    }
}

extension StateWriter.Status {
    fileprivate init(_ store: NodeStore) {
        problem = store.problem
        userProblem =
            store.hasUnsavedLedger || store.isDeleted ? store.problem : store.adminLog.problem
        isAdminLogSaved = store.adminLog.problem == nil
    }
}

extension DurableRecord {
    fileprivate var isOfAdminLog: Bool {
        switch self {
        case .adminLog, .discoverySecret: true
        default: false
        }
    }

    /// Whether `earlier` need not be written once this record is.
    fileprivate func replaces(_ earlier: DurableRecord) -> Bool {
        switch (self, earlier) {
        case (.leaseVoters, .leaseVoters), (.firstContacts, .firstContacts),
            (.timestamp, .timestamp), (.peerCache, .peerCache), (.dhtContacts, .dhtContacts),
            (.protection, .protection), (.adminLog(_, isAppended: false), .adminLog):
            true
        default: false
        }
    }
}
