import MeshBase

/// What a server has stored about the history of its data.
///
/// A server that returns from a disk image has the same mark, member ID and counters as before. Each
/// start of a datastore therefore adds a random ID to the data, and two copies belong to one history
/// only if they have the same starts.
package struct LocalHistory: Codable, Hashable, Sendable {
    package struct Start: Codable, Hashable, Sendable {
        package let id: UInt64
        /// The revision of the write that added it.
        package let revision: UInt64

        package init(id: UInt64, revision: UInt64) {
            self.id = id
            self.revision = revision
        }
    }

    package var mark: RestoreMark
    /// The latest starts, oldest first.
    package var starts: [Start] = []
    /// etcd's revision when ``starts`` was read; 0 if unknown.
    package var revision: UInt64 = 0
    /// When a probe first saw that revision; 0 if unknown.
    package var lastWriteUnixSeconds: UInt64 = 0

    /// A server that is away for more starts cannot prove that the cluster has its writes. The list
    /// is gossiped at each start, and takes 1 KiB.
    package static let startLimit: Int = 64

    package init(mark: RestoreMark) { self.mark = mark }

    /// What a server reports if it has stored nothing, as after a power cut during its join. The mark
    /// may be wrong, so `id` tells this report from all other data of the first history.
    package static func assumed(id: UInt64) -> LocalHistory {
        var history = LocalHistory(mark: .original)
        history.starts = [Start(id: id, revision: 0)]
        return history
    }

    /// No write has revision 0.
    package var isAssumed: Bool { starts.first?.revision == 0 }

    package var position: UInt64 { max(revision, starts.last?.revision ?? 0) }

    /// Whether the two have different writes at a revision that both have passed.
    package func diverges(from other: LocalHistory) -> Bool {
        guard let own = starts.first, let theirs = other.starts.first else { return false }
        guard !isAssumed, !other.isAssumed else { return false }
        let (first, last) = (max(own.revision, theirs.revision), min(position, other.position))
        func isShared(_ start: Start) -> Bool { first <= start.revision && start.revision <= last }
        return starts.filter(isShared) != other.starts.filter(isShared)
    }

    /// The proof that a server needs before it renames its data by itself: this history has passed
    /// through everything that `earlier` holds.
    package func descends(from earlier: LocalHistory) -> Bool {
        guard mark == earlier.mark, let start = earlier.starts.last else { return false }
        return starts.contains(start) && position >= earlier.position && !diverges(from: earlier)
    }
}

extension ByteWriter {
    /// A count (1), and the ID (8) and the revision (8) of each start.
    package mutating func write(_ starts: [LocalHistory.Start]) {
        write(UInt8(clamping: starts.count))
        for start in starts {
            write(start.id)
            write(start.revision)
        }
    }
}

extension ByteReader {
    package mutating func readStarts() throws(DecodingFailure) -> [LocalHistory.Start] {
        let count = Int(try readByte())
        guard count <= LocalHistory.startLimit else { throw .field("starts") }
        var starts: [LocalHistory.Start] = []
        for _ in 0..<count {
            starts.append(LocalHistory.Start(id: try readUInt64(), revision: try readUInt64()))
        }
        return starts
    }
}
