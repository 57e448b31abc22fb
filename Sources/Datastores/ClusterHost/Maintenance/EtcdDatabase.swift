import ClusterModel
import FoundationEssentials

/// The database file of an etcd that is stopped.
struct EtcdDatabase {
    private let path: String

    /// Above what a cluster writes in years, as the Kubernetes manual advises for a restore.
    private static let revisionStep: UInt64 = 1_000_000_000

    init(dataDirectory: String) { path = dataDirectory + "/member/snap/db" }

    /// Moves the revision above every earlier one, and marks those as compacted, so that a watcher
    /// gets an error instead of missing writes. etcd starts at its compacted revision if that is the
    /// higher. `etcdutl --bump-revision` is missing from Debian 12 and from K3s.
    ///
    /// - Parameter directory: `state-dir/cluster`, which has the revision before the restore.
    /// - Returns: `false` if the file has no such revision, because it has never been compacted.
    @discardableResult
    func skipRevisions(_ record: HostRecord, in directory: String) throws(HostFailure) -> Bool {
        guard let file = BoltFile(path: path) else { return false }
        var found: Int?
        file.forEachEntry(inBucket: "meta") {
            if file[$0.key].elementsEqual("finishedCompactRev".utf8) { found = $0.value.lowerBound }
        }
        guard let offset = found else { return false }
        let compacted = UInt64(bigEndian: file.number(at: offset))
        let previous = HistoryFile(in: directory)?.history.revision ?? 0
        // A rebuild knows nothing of the previous revision, but has a higher generation.
        let ofGeneration = UInt64(record.cluster.generation) * Self.revisionStep
        let revision = max(max(compacted, previous) &+ Self.revisionStep, ofGeneration)
        try overwriteFile(
            path, at: offset, with: withUnsafeBytes(of: revision.bigEndian, Array.init))
        return true
    }
}
