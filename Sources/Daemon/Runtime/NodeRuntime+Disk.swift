import Glibc
import LinuxIO
import MeshBase
import MeshNode
import Storage

/// Handles a disk that is full, read-only or stalled. The node keeps running, because operators need
/// its tunnels to log in.
extension NodeRuntime {
    /// How long the control thread waits for one file operation. Peers declare a node dead after 7 s.
    static let diskLimit: Duration = .seconds(3)

    var diskProblems: [Diagnostic] {
        var problems =
            store.problem.map {
                [
                    Diagnostic(
                        .stateNotSaved, .problem, "cannot save the node's state: \($0)", fix: $0.fix
                    )
                ]
            } ?? []
        if !store.savesVotes {
            problems.append(
                Diagnostic(
                    .stateNotSaved, .problem,
                    "this node does not vote, because it could not write to \(store.directory.path) when it started",
                    fix: "restart the node once the disk is writable"))
        }
        return problems
    }

    /// Stops or resumes voting on leases.
    func reloadLeasesIfNeeded() {
        guard areLeasesWritable != (store.leases.problem == nil) else { return }
        areLeasesWritable.toggle()
        step(.leasesReloaded(store.leases.saved))
    }

    /// Logs when writes start to fail, and when they recover.
    func logDiskStatus() {
        let problem = store.problem
        // The root helper has exited, which stops the node with its own message.
        if case .system(let error)? = problem, error.code == EPIPE { return }
        guard hasLoggedDiskFull != (problem != nil) else { return }
        hasLoggedDiskFull = problem != nil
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

    /// Retries the pending writes.
    ///
    /// - Returns: the error if the ledger or the admin log is still unsaved. User writes are then
    ///   not durable.
    @discardableResult
    package func savePending() -> StorageError? {
        guard store.problem != nil else { return nil }
        store.writePending(ledger: node.records.ledger.encodedEntries)
        logDiskStatus()
        reloadLeasesIfNeeded()
        return store.hasUnsavedLedger ? store.problem : store.adminLog.problem
    }
}

extension NodeAction {
    /// Whether the ledger entries before this action must be on disk first. Datagrams are deferred
    /// instead.
    var needsDurableLedger: Bool {
        switch self {
        case .persist(.ledgerEntry), .send, .sendUnfragmented, .sendSegmented, .sendWithTTL,
            .forwardingChanged, .namesChanged, .log, .record, .pong, .call:
            false
        case .persist, .socket, .gateway, .sendMulticast, .addressesChanged, .host, .maintenance:
            true
        }
    }
}
