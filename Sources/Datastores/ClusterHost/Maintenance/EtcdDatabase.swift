import ClusterModel
import FoundationEssentials

/// The database file of an etcd that is stopped. The layout is bbolt's (internal/common/page.go).
struct EtcdDatabase {
    private let path: String

    /// Above what a cluster writes in years, as the Kubernetes manual advises for a restore.
    private static let revisionStep: UInt64 = 1_000_000_000
    private static let headerSize: Int = 16
    private static let elementSize: Int = 16
    /// Two buckets of a few keys each need no more.
    private static let depthLimit: Int = 4

    init(dataDirectory: String) { path = dataDirectory + "/member/snap/db" }

    /// Moves the revision above every earlier one, and marks those as compacted, so that a watcher
    /// gets an error instead of missing writes. etcd starts at its compacted revision if that is the
    /// higher. `etcdutl --bump-revision` is missing from Debian 12 and from K3s.
    ///
    /// - Parameter directory: `state-dir/cluster`, which has the revision before the restore.
    /// - Returns: `false` if the file has no such revision, because it has never been compacted.
    @discardableResult
    func skipRevisions(_ record: HostRecord, in directory: String) throws(HostFailure) -> Bool {
        guard let file = try? Data(contentsOf: URL(filePath: path), options: .alwaysMapped),
            let offset = Self.compactedRevisionOffset(in: file)
        else { return false }
        let compacted = UInt64(bigEndian: Self.number(at: offset, in: file))
        let previous = HistoryFile(in: directory)?.history.revision ?? 0
        // A rebuild knows nothing of the previous revision, but has a higher generation.
        let ofGeneration = UInt64(record.cluster.generation) * Self.revisionStep
        let revision = max(max(compacted, previous) &+ Self.revisionStep, ofGeneration)
        try overwriteFile(
            path, at: offset, with: withUnsafeBytes(of: revision.bigEndian, Array.init))
        return true
    }

    private static func compactedRevisionOffset(in file: Data) -> Int? {
        let pageSize = Int(number(at: headerSize + 8, in: file) as UInt32)
        // Of the two meta pages, the one with the later transaction is in force.
        func transaction(ofPage start: Int) -> UInt64 { number(at: start + 64, in: file) }
        let meta = transaction(ofPage: 0) > transaction(ofPage: pageSize) ? 0 : pageSize
        func page(at offset: Int) -> Int { Int(number(at: offset, in: file) as UInt32) * pageSize }
        func value(of key: String, inPage start: Int, depth: Int = 0) -> Int? {
            let isBranch = number(at: start + 8, in: file) as UInt16 == 1
            for index in 0..<Int(number(at: start + 10, in: file) as UInt16)
            where depth < depthLimit {
                let element = start + headerSize + index * elementSize
                if isBranch {
                    if let found = value(of: key, inPage: page(at: element + 8), depth: depth + 1) {
                        return found
                    }
                    continue
                }
                let name = element + Int(number(at: element + 4, in: file) as UInt32)
                let size = Int(number(at: element + 8, in: file) as UInt32)
                if file.dropFirst(name).prefix(size).elementsEqual(key.utf8) { return name + size }
            }
            return nil
        }
        guard let bucket = value(of: "meta", inPage: page(at: meta + 32)) else { return nil }
        // A small bucket has no page of its own, and follows its header.
        return value(
            of: "finishedCompactRev", inPage: page(at: bucket) == 0 ? bucket + 16 : page(at: bucket)
        )
    }

    /// Little-endian; 0 beyond the end of the file.
    private static func number<Value: FixedWidthInteger>(at offset: Int, in file: Data) -> Value {
        file.dropFirst(offset).prefix(Value.bitWidth / 8).reversed().reduce(0) {
            $0 << 8 | Value($1)
        }
    }
}
