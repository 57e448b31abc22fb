import Glibc
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Storage

/// Saves a running node's state, and tracks what the disk has accepted.
///
/// If the disk is full, read-only or stalled, the node keeps running, because operators need its
/// tunnels to log in.
final class StateKeeper {
    /// The state of an admin log that the node considers unsaved.
    enum AdminLogProgress {
        case saved
        /// Call ``endAdminLogWatch()`` once the writer has caught up, and check again.
        case needsWatch
        /// The write has failed, or is being watched.
        case pending
    }

    /// How long one file operation may take. The control thread waits that long for a vote, and
    /// peers declare a node dead after 7 s.
    private static let diskLimit: Duration = .seconds(3)

    private let store: NodeStore
    private let writer: StateWriter
    private let privileges: any NodePrivileges
    private let logger: Logger
    /// Ledger entries that are written together, before anything that may depend on them happens.
    private var unsavedEntries: [[UInt8]] = []
    /// Whether a failed write has been logged and has not recovered yet.
    private var hasLoggedProblem: Bool = false
    private var isWatchingAdminLog: Bool = false
    /// What the node has been told about its lease register.
    private(set) var areLeasesWritable: Bool = true

    init(_ store: NodeStore, node: NodeID, privileges: any NodePrivileges, logger: Logger) {
        self.store = store
        self.privileges = privileges
        self.logger = logger
        writer = StateWriter(store, node: node)
    }

    var directory: StateDirectory { store.directory }

    var enablesDNSIntegrationByDefault: Bool { store.enablesDNSIntegrationByDefault }

    // MARK: - Writing

    /// From now on, a stalled file operation fails.
    func limitDiskWaits() { store.disk.setLimit(Self.diskLimit) }

    var hasUnsavedEntries: Bool { !unsavedEntries.isEmpty }

    func add(entry: [UInt8]) { unsavedEntries.append(entry) }

    func saveEntries(of ledger: @autoclosure () -> StateWriter.Ledger) {
        guard hasUnsavedEntries else { return }
        writer.write(entries: unsavedEntries, of: ledger())
        unsavedEntries = []
        logStatus()
    }

    /// - Throws: only if a bootstrap vote cannot be written.
    func save(_ record: DurableRecord) throws(StorageError) {
        try store.write(record, others: writer.write)
    }

    /// Marks the directory as a copy, and remembers the clone that keeps the identity as a peer.
    func markAsCopy(of hostname: String, at address: SocketAddress) throws(StorageError) {
        writer.write(.peerCache(PeerCache.adding(address, to: store.restored.peerCache)))
        try CopiedState.mark(cloneHostname: hostname, in: store.directory)
    }

    /// Whether a stalled disk has responded since the last call.
    func takeResumption() -> Bool { store.disk.takeResumption() }

    func retry(_ ledger: @escaping StateWriter.Ledger) {
        store.leases.reopen()
        writer.retry(ledger)
    }

    /// Calls `observer` when all earlier changes have been written, or have failed.
    func notify(_ observer: @escaping @Sendable (StateWriter.Status) -> Void) {
        writer.notify(observer)
    }

    func finish(_ ledger: @escaping StateWriter.Ledger) {
        writer.finish(ledger, within: Self.diskLimit * 2)
    }

    // MARK: - What the node must learn

    /// Whether a lease vote was not written, and the node does not know that yet.
    var hasLostLeaseVote: Bool { areLeasesWritable && store.leases.problem != nil }

    /// Returns the saved leases if their register has failed or recovered since the last call.
    func takeLeaseChange() -> SavedLeases? {
        guard areLeasesWritable != (store.leases.problem == nil) else { return nil }
        areLeasesWritable.toggle()
        return store.leases.saved
    }

    func checkAdminLog() -> AdminLogProgress {
        let status = writer.status
        if status.isAdminLogSaved { return .saved }
        guard status.problem == nil, !isWatchingAdminLog else { return .pending }
        isWatchingAdminLog = true
        return .needsWatch
    }

    func endAdminLogWatch() { isWatchingAdminLog = false }

    // MARK: - What the operator must learn

    var problem: StorageError? { store.leases.problem ?? writer.status.problem }

    var isDeleted: Bool { writer.status.problem == .deleted(path: store.directory.path) }

    /// Updates ``isDeleted``.
    func checkPresence() { writer.checkPresence() }

    /// Logs when writes start to fail, and when they recover.
    func logStatus() {
        let problem = problem
        // The root helper has exited, which stops the node with its own message.
        if case .system(let error)? = problem, error.code == EPIPE { return }
        guard hasLoggedProblem != (problem != nil) else { return }
        hasLoggedProblem = problem != nil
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

    var diskProblems: [Diagnostic] {
        guard !isDeleted else { return [deletedStateProblem] }
        var problems: [Diagnostic] = []
        if let problem {
            problems.append(
                Diagnostic(
                    .stateNotSaved, "cannot save the node's state: \(problem)",
                    remedy: Remedy(.manual(problem.fix))))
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

    var quarantineProblems: [Diagnostic] {
        guard !store.quarantine.isEmpty else { return [] }
        let count = counted(store.quarantine.count, "ledger entry is", "ledger entries are")
        return [
            Diagnostic(
                .ledgerQuarantine,
                "\(count) quarantined because this node "
                    + "crashed while processing them; an upgrade may fix the crash: upgrade, then "
                    + "remove " + store.directory.path(of: "quarantine"))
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
