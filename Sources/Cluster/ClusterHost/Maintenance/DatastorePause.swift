import ClusterPlan
import Dispatch
import MeshBase

/// A marker file that keeps the datastore from starting with its current data: an operator has paused
/// it, or `cluster restore` is in progress or has superseded that data. The file is in the cluster
/// directory, so it is moved away together with the data.
package struct DatastorePause: Codable, Hashable, Sendable {
    package enum Kind: String, Codable, Sendable {
        /// Paused until the restore succeeds or fails.
        case held
        /// Paused permanently. The machine must rejoin.
        case outdated
        /// Paused until `cluster resume`, or until a restore succeeds.
        case requested
    }

    package var kind: Kind
    /// A human-readable reason.
    package var reason: String

    package init(_ kind: Kind, reason: String) {
        self.kind = kind
        self.reason = reason
    }

    package static let requested: DatastorePause = DatastorePause(
        .requested,
        reason: "\(DatastoreFault.pauseText); to start it, run `edgevpn-swift cluster resume`")

    /// The operator's pause has its own file, so that it outlasts a restore that fails.
    private static func path(_ kind: Kind, in directory: String) -> String {
        directory + (kind == .requested ? "/paused-by-operator" : "/paused")
    }

    /// - Parameter directory: `state-dir/cluster`.
    package init?(in directory: String) {
        let path = Self.path(.held, in: directory)
        guard fileExists(path) else {
            guard fileExists(Self.path(.requested, in: directory)), !Self.isStale(in: directory)
            else { return nil }
            self = .requested
            return
        }
        // Fail closed: an unreadable file still blocks the start.
        let lines = ((try? readText(path)) ?? "").split(separator: "\n", maxSplits: 1)
        kind = lines.first.flatMap { Kind(rawValue: String($0)) } ?? .held
        reason = lines.count > 1 ? lines[1].filter { $0 != "\n" } : "the datastore is paused"
    }

    func store(in directory: String) throws(HostFailure) {
        try writeFile(
            Self.path(kind, in: directory), Array("\(kind.rawValue)\n\(reason)\n".utf8))
    }

    /// Releases before 0.5.0 ignore the operator's pause, which must not apply again after an
    /// upgrade. Every release deletes the start permit when it starts the datastore, so a stopped
    /// datastore gets a void permit, and the pause lasts only as long as that file.
    fileprivate static func tieToPermit(in directory: String) throws(HostFailure) {
        try StartPermit(directory: directory).issue(until: .zero)
        let text = "\(Kind.requested.rawValue)\n\(requested.reason)\n\(permitMark)\n"
        try writeFile(path(.requested, in: directory), Array(text.utf8))
    }

    private static let permitMark: String = "ends with the permit"

    private static func isStale(in directory: String) -> Bool {
        (try? readText(path(.requested, in: directory)))?.contains(permitMark) == true
            && !fileExists(StartPermit(directory: directory).path)
    }

    static func remove(_ kind: Kind, from directory: String) {
        removeFile(path(kind, in: directory))
    }

    /// While paused, replaces a start command with one that stops any process left by an earlier
    /// run of the daemon, and reports the reason to the coordinator.
    static func substitute(
        for letter: CommandMailbox.MailboxMessage, in directory: String,
        report: @escaping @Sendable (HostReport) -> Void
    ) -> CommandMailbox.Substitute? {
        guard case .command(.restartExisting) = letter else { return nil }
        if isStale(in: directory) { remove(.requested, from: directory) }
        guard let pause = DatastorePause(in: directory) else { return nil }
        let failure: StartFailure = pause.kind == .outdated ? .removed : .inProgress
        return (
            .command(.stop(reason: pause.reason)),
            { report(.startFailed(failure, reason: pause.reason)) }
        )
    }
}

extension ClusterExecutor {
    /// Stops the datastore and keeps it stopped, even across node restarts. Returns once it has
    /// exited.
    package func pause(_ pause: DatastorePause) throws(HostFailure) {
        if pause.kind == .requested {
            // A start that is part of a bootstrap or a join does not check for a pause.
            let phase = try HostRecord.stored(in: directory)?.phase
            guard phase == .server || phase == .agent else {
                throw HostFailure("this machine has not joined the cluster")
            }
        }
        try pause.store(in: directory)
        if pause.kind == .requested { yieldLeadership() }
        // The coordinator then attempts a restart, which fails with the reason for the pause.
        stop(reason: pause.reason)
        // Without the tie, as on a full disk, the pause still holds.
        if pause.kind == .requested, DatastorePause(in: directory)?.kind == .requested {
            try? DatastorePause.tieToPermit(in: directory)
        }
    }

    /// Ends a pause. Unless there is another, the datastore starts again with its current data.
    package func resume(_ kind: DatastorePause.Kind = .held) {
        DatastorePause.remove(kind, from: directory)
    }

    /// Stops the datastore after all queued commands have finished, and reports that as an exit.
    func stop(reason: String) {
        execute(.stop(reason: reason))
        let drained = DispatchSemaphore(value: 0)
        post { drained.signal() }
        drained.wait()
        report(.exited(reason: reason))
    }
}
