import ClusterModel
import Dispatch
import MeshBase

/// A marker file that keeps the datastore from starting with its current data:
/// see ``PauseKind``. The file is in the cluster directory, so it is moved away together with the data.
package struct DatastorePause: Hashable, Sendable {
    package var kind: PauseKind
    /// A human-readable reason.
    package var reason: String

    package init(_ kind: PauseKind, reason: String) {
        self.kind = kind
        self.reason = reason
    }

    package static let requested: DatastorePause = DatastorePause(
        .requested,
        reason: "an operator paused the datastore; to start it, run `edgevpn-swift cluster resume`")
    static let damaged: DatastorePause = DatastorePause(
        .damaged, reason: "the etcd data on this machine differs from that of most servers")

    /// The pauses that outlast a restore which fails have their own files.
    private static func path(_ kind: PauseKind, in directory: String) -> String {
        switch kind {
        case .held, .outdated: directory + "/paused"
        case .requested: directory + "/paused-by-operator"
        case .damaged: directory + "/paused-as-damaged"
        }
    }

    /// - Parameter directory: `state-dir/cluster`.
    package init?(in directory: String) {
        let path = Self.path(.held, in: directory)
        guard fileExists(path) else {
            let isRequested = fileExists(Self.path(.requested, in: directory))
            guard isRequested || fileExists(Self.path(.damaged, in: directory)) else { return nil }
            self = isRequested ? .requested : .damaged
            return
        }
        // Fail closed: an unreadable file still blocks the start.
        let lines = ((try? readText(path)) ?? "").split(separator: "\n", maxSplits: 1)
        kind = lines.first.flatMap { PauseKind(rawValue: String($0)) } ?? .held
        reason = lines.count > 1 ? lines[1].filter { $0 != "\n" } : "the datastore is paused"
    }

    func store(in directory: String) throws(HostFailure) {
        try writeFile(
            Self.path(kind, in: directory), Array("\(kind.rawValue)\n\(reason)\n".utf8))
    }

    static func remove(_ kind: PauseKind, from directory: String) {
        removeFile(path(kind, in: directory))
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
        stop(reason: pause.reason)
    }

    /// Ends a pause. Unless there is another, the datastore starts again with its current data.
    package func resume(_ kind: PauseKind = .held) {
        DatastorePause.remove(kind, from: directory)
    }

    /// Stops the datastore after all queued commands have finished, and reports that as an exit.
    func stop(reason: String) {
        execute(.stop(reason: reason))
        let drained = DispatchSemaphore(value: 0)
        post { drained.signal() }
        drained.wait()
        report(.exited(reason: FailureCause(reason)))
    }
}
