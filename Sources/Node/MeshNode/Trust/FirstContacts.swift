import MeshBase

/// When this node first learned of each member. An operator uses it to recognize the identities
/// that a thief has created, so it survives restarts and no peer can influence it.
///
///     each    node ID (32), signed seconds since 1970 (8)
///     1       a last byte, only while ``isNodeNew`` is set
struct FirstContacts: Sendable {
    /// Whether this node has yet to complete the probation of its first address. The time of its
    /// first start cannot show that, because the clock may have jumped since.
    private(set) var isNodeNew: Bool
    private var times: [NodeID: WallTime] = [:]
    private var isSaved = true
    private var saves = RateLimit()

    private static let entrySize = 40
    /// Previous members are dropped beyond this many entries.
    private static let limit = Peering.memberLimit + RejectedNodes.limit
    /// The file is rewritten whole. A time that a crash loses makes its member look newer.
    private static let saveInterval = Duration.seconds(20)
    private static let saveBurst = 8

    /// Ignores a truncated entry at the end.
    init(decoding bytes: [UInt8]) {
        isNodeNew = bytes.isEmpty || bytes.count % Self.entrySize == 1
        var reader = ByteReader(bytes)
        while let node = try? reader.readNodeID(), let seconds = try? reader.readUInt64() {
            times[node] = WallTime(seconds: Int64(bitPattern: seconds))
        }
    }

    subscript(node: NodeID) -> WallTime? { times[node] }

    mutating func add(_ node: NodeID, at now: WallTime) {
        guard times[node] == nil else { return }
        times[node] = WallTime(seconds: now.seconds)
        isSaved = false
    }

    mutating func completeProbation() {
        if isNodeNew { (isNodeNew, isSaved) = (false, false) }
    }

    /// The next save omits the node.
    mutating func remove(_ node: NodeID) { times[node] = nil }

    /// Persists new entries if the rate limit allows it, or if `isForced` is set.
    mutating func save(
        of node: NodeID, and members: [NodeID: Member], isForced: Bool,
        _ context: inout StepContext
    ) {
        guard !isSaved else { return }
        if times.count > Self.limit {
            times = times.filter { $0.key == node || members[$0.key] != nil }
        }
        let now = context.now.boot
        guard isForced || saves.allows(at: now, interval: Self.saveInterval, burst: Self.saveBurst)
        else { return }
        saves.charge(at: now, interval: Self.saveInterval)
        isSaved = true
        var writer = ByteWriter(capacity: Self.entrySize * times.count + 1)
        for (node, time) in times.sorted(by: { $0.key < $1.key }) {
            writer.write(node)
            writer.write(UInt64(bitPattern: time.seconds))
        }
        if isNodeNew { writer.write(UInt8(1)) }
        context.act(.persist(.firstContacts(writer.bytes)))
    }
}
