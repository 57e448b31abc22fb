import ClusterModel
import MeshBase

/// What a server publishes about the history of its data. The entry is empty once it has no data.
///
///     size  field
///     1     layout version, 1
///     4     generation
///     32    founder
///     36    the ``RestoreMark``
///     1     flags: 1 kept
///     8     etcd's revision; 0 unless the server knows of a rival
///     8     the last write, in seconds since 1970; 0 likewise
///     n     the starts; 0.6.0 omits them
///     n     fields of later releases
package struct HistoryFact: Hashable, Sendable {
    /// In the ledger bucket `cluster`.
    package static let key: String = "history"

    let generation: UInt32
    let founder: NodeID
    let history: LocalHistory
    /// See ``HistoryWatch/isKept``.
    let isKept: Bool

    package init(generation: UInt32, founder: NodeID, history: LocalHistory, isKept: Bool) {
        self.generation = generation
        self.founder = founder
        self.history = history
        self.isKept = isKept
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(generation)
        writer.write(founder)
        history.mark.encode(into: &writer)
        writer.write(UInt8(isKept ? 1 : 0))
        writer.write(history.revision)
        writer.write(history.lastWriteUnixSeconds)
        writer.write(history.starts)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == 1 else { throw .field("layout version") }
        generation = try reader.readUInt32()
        founder = try reader.readNodeID()
        var history = LocalHistory(mark: try RestoreMark(from: &reader))
        isKept = try reader.readByte() & 1 != 0
        history.revision = try reader.readUInt64()
        history.lastWriteUnixSeconds = try reader.readUInt64()
        history.starts = (try? reader.readStarts()) ?? []
        self.history = history
    }

    /// Whether `other` has the same mark, but other writes.
    func isOtherBranch(_ other: LocalHistory) -> Bool {
        history.mark == other.mark && history.diverges(from: other)
    }
}

/// The `history` entries of all machines. The ledger bounds their number.
struct PublishedHistories: Sendable {
    private(set) var facts: [NodeID: HistoryFact] = [:]
    /// The machines that have published that they have no data.
    private(set) var withoutData: Set<NodeID> = []

    /// At least one server of each pair whose entries contradict each other.
    private(set) var branching: Set<NodeID> = []

    /// Whether another server's data of the same history contradicts `fact`.
    func contradicts(_ fact: HistoryFact, of owner: NodeID) -> Bool {
        facts.contains {
            $0 != owner && $1.generation == fact.generation && $1.founder == fact.founder
                && fact.isOtherBranch($1.history)
        }
    }

    /// - Parameter value: `nil` for a deleted entry.
    mutating func store(_ value: [UInt8]?, of owner: NodeID) {
        facts[owner] = value.flatMap { try? HistoryFact(decoding: $0) }
        branching = branching.union([owner]).filter { server in
            facts[server].map { contradicts($0, of: server) } == true
        }
        if value == [] { withoutData.insert(owner) } else { withoutData.remove(owner) }
    }
}
