import ClusterPlan
import MeshBase

/// Present while this machine's datastore must not start with the data that is here: `cluster restore`
/// is under way, or has put a snapshot in its place. It lies among what is set aside together with the
/// data, so it ends with them.
package struct DatastorePause: Hashable, Sendable {
    package enum Kind: String, Sendable {
        /// Until the restore has ended in one way or the other.
        case held
        /// For good: the machine joins anew.
        case outdated
    }

    package var kind: Kind
    /// For a person.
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
        // A file that cannot be read is no leave to start.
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

    /// In the place of a start that must not be: whatever an earlier life of the daemon left running
    /// is stopped, and the coordinator learns why.
    static func substitute(
        for letter: CommandMailbox.Letter, in directory: String,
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
    /// Stops the datastore and keeps it stopped, also over restarts of the node. Returns when it has
    /// ended.
    package func pause(_ pause: DatastorePause) async throws(HostFailure) {
        try pause.store(in: directory)
        execute(.stop(reason: pause.reason))
        await passQueue()
        // The coordinator begins to start it again, and learns why that is not possible.
        report(.exited(reason: pause.reason))
    }

    /// Lets the datastore start again with the data that is here.
    package func resume() {
        DatastorePause.remove(from: directory)
    }

    /// Returns when everything that was ordered before has been done.
    func passQueue() async {
        await withCheckedContinuation { continuation in
            post { continuation.resume() }
        }
    }
}
