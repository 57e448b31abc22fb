import LinuxIO
import MeshNode
import Storage

/// A disk that takes nothing. The node goes on: its tunnels are how people come to make room.
extension NodeRuntime {
    /// Tells the log when something begins to wait for the disk, and when nothing does any more.
    func noteDisk() {
        let problem = store.problem
        guard saysDiskIsFull != (problem != nil) else { return }
        saysDiskIsFull = problem != nil
        if let problem {
            logger.error(
                """
                \(problem); \(problem.fix). The node keeps running and retries the write; until \
                then it rejects new local ledger entries and DNS records
                """)
        } else {
            logger.notice("writing to the state directory works again")
        }
    }

    /// Writes what waits for the disk.
    ///
    /// - Returns: why the ledger still waits. Nothing that a person writes counts as durable then.
    @discardableResult
    package func saveWaiting() -> StorageError? {
        guard store.problem != nil else { return nil }
        store.writeWaiting(ledger: node.durableLedgerEntries)
        noteDisk()
        return store.ledgerWaits ? store.problem : nil
    }
}
