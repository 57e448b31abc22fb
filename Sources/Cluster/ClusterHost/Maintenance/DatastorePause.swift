import ClusterPlan
import Dispatch
import MeshBase

/// A marker file that keeps the datastore from starting with its current data, because `cluster
/// restore` is in progress or has superseded that data. The file is in the cluster directory, so it
/// is moved away together with the data.
package struct DatastorePause: Codable, Hashable, Sendable {
    package enum Kind: String, Codable, Sendable {
        /// Paused until the restore succeeds or fails.
        case held
        /// Paused permanently. The machine must rejoin.
        case outdated
    }

    package var kind: Kind
    /// A human-readable reason.
    package var reason: String

    package init(_ kind: Kind, reason: String) {
        self.kind = kind
        self.reason = reason
    }

    private static func path(_ directory: String) -> String { directory + "/paused" }

    /// - Parameter directory: `state-dir/cluster`.
    package init?(in directory: String) {
        let path = DatastorePause.path(directory)
        guard fileExists(path) else { return nil }
        // Fail closed: an unreadable file still blocks the start.
        let lines = ((try? readText(path)) ?? "").split(separator: "\n", maxSplits: 1)
        kind = lines.first.flatMap { Kind(rawValue: String($0)) } ?? .held
        reason = lines.count > 1 ? lines[1].filter { $0 != "\n" } : "the datastore is paused"
    }

    func store(in directory: String) throws(HostFailure) {
        try writeFile(
            DatastorePause.path(directory), Array("\(kind.rawValue)\n\(reason)\n".utf8))
    }

    static func remove(from directory: String) {
        removeFile(path(directory))
    }

    /// While paused, replaces a start command with one that stops any process left by an earlier
    /// run of the daemon, and reports the reason to the coordinator.
    static func substitute(
        for letter: CommandMailbox.MailboxMessage, in directory: String,
        report: @escaping @Sendable (HostReport) -> Void
    ) -> CommandMailbox.Substitute? {
        guard case .command(.restartExisting) = letter, let pause = DatastorePause(in: directory)
        else { return nil }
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
        try pause.store(in: directory)
        // The coordinator then attempts a restart, which fails with the reason for the pause.
        stop(reason: pause.reason)
    }

    /// Allows the datastore to start again with its current data.
    package func resume() {
        DatastorePause.remove(from: directory)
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
