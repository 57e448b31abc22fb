import Glibc
import LinuxIO
import MeshBase
import MeshNode
import Storage

/// Handles a disk that is full, read-only or stalled. The node keeps running, because operators need
/// its tunnels to log in.
extension NodeRuntime {
    /// How long one file operation may take. The control thread waits that long for a vote, and peers declare a node dead after 7 s.
    static let diskLimit: Duration = .seconds(3)

    private var diskProblem: StorageError? { store.leases.problem ?? writer.status.problem }

    package var statePath: String { store.directory.path }

    var isStateDeleted: Bool { writer.status.problem == .deleted(path: store.directory.path) }

    /// The writer's thread encodes the entries only if it has to rewrite the file.
    var ledgerSnapshot: StateWriter.Ledger {
        { [ledger = node.records.ledger] in Array(ledger.encodedEntries) }
    }

    var diskProblems: [Diagnostic] {
        guard !isStateDeleted else { return [deletedStateProblem] }
        var problems: [Diagnostic] = []
        if let diskProblem {
            problems.append(
                Diagnostic(
                    .stateNotSaved, "cannot save the node's state: \(diskProblem)",
                    remedy: Remedy(.manual(diskProblem.fix))))
        }
        if !store.savesVotes {
            problems.append(
                Diagnostic(
                    .stateNotSaved,
                    "this node does not vote, because it could not write to \(store.directory.path) when it started",
                    remedy: Remedy(.restartNode(), "if the disk is writable again")))
        }
        return problems
    }

    /// A note, because a container's overlay survives a reboot.
    package var volatileStateFindings: [Diagnostic] {
        guard !store.directory.isDurable, !node.configuration.isEphemeral else { return [] }
        return [
            Diagnostic(
                .stateVolatile,
                "\(statePath) is on tmpfs, ramfs or overlayfs, so this machine can lose its "
                    + "identity and its addresses at a reboot")
        ]
    }

    private var deletedStateProblem: Diagnostic {
        let path = store.directory.path
        // A start waits for a directory that a marker refers to.
        let isAwaited = (try? privileges.stateLocation(chosen: path))?.marker != nil
        let preparation =
            isAwaited ? Remedy(.shell("mkdir -p -m 700 \(path.shellWord)")) : Remedy()
        return Diagnostic(
            .stateDeleted,
            "\(StorageError.deleted(path: path)); unless you can put it back, this machine needs a "
                + "new identity, which it gets at its next start",
            remedy: preparation.then(.restartNode()))
    }

    /// Reports to the log and to the node what the disk has saved.
    func noteDiskStatus() {
        logDiskStatus()
        if areLeasesWritable != (store.leases.problem == nil) {
            areLeasesWritable.toggle()
            step(.leasesReloaded(store.leases.saved))
        }
        guard node.peek({ $0.hasUnsavedAdminLog }) else { return }
        let status = writer.status
        if status.isAdminLogSaved {
            step(.adminLogSaved)
        } else if status.problem == nil, !isWatchingAdminLog {
            isWatchingAdminLog = true
            Task {
                _ = await waitForWriter()
                isWatchingAdminLog = false
                noteDiskStatus()
                publish()
            }
        }
    }

    /// Logs when writes start to fail, and when they recover.
    func logDiskStatus() {
        let problem = diskProblem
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

    func retryWrites() {
        store.leases.reopen()
        writer.retry(ledgerSnapshot)
        noteDiskStatus()
    }

    /// Retries the writes that have failed, without waiting for the disk.
    package func retryFailedWrites() {
        guard diskProblem != nil else { return }
        retryWrites()
        publish()
    }

    /// Retries the writes that have failed, and waits for all others.
    ///
    /// - Returns: the error if the ledger or the admin log is still unsaved. User writes are then
    ///   not durable.
    package func savePending() async -> StorageError? {
        writer.checkPresence()
        retryFailedWrites()
        return await waitForWriter().userProblem
    }

    private func waitForWriter() async -> StateWriter.Status {
        await withCheckedContinuation { done in writer.notify { done.resume(returning: $0) } }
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
        case .persist, .socket, .gateway, .resolvePeers, .sendMulticast, .addressesChanged, .host,
            .maintenance:
            true
        }
    }
}
