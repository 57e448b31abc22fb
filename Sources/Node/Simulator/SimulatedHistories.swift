import ClusterPlan
import MeshBase

/// The writes that the fake datastores have acknowledged, and the disks that hold them.
///
/// It checks one property, whatever the nodes decide: a write leaves its last disk only if an
/// operator's command has named the history that holds it, or if that disk is lost.
struct SimulatedHistories {
    struct History: Hashable {
        let cluster: ClusterIdentity
        var mark: RestoreMark = .original
    }

    /// A server's data. The writes of a history are numbered, and a copy has a prefix of them.
    struct Copy {
        let history: History
        var length: UInt64
    }

    private(set) var copies: [NodeID: Copy] = [:]
    private var lengths: [History: UInt64] = [:]
    /// For a restored history, the copy from which it began.
    private var origins: [History: Copy] = [:]
    private var namedHistories: Set<History> = []
    private var namedCopies: Set<NodeID> = []

    /// A founder begins `history`, or a new server copies it.
    mutating func add(_ server: NodeID, to history: History) {
        lengths[history] = lengths[history] ?? 1
        copies[server] = Copy(history: history, length: lengths[history] ?? 1)
    }

    mutating func restore(on server: NodeID, as mark: RestoreMark) {
        guard let origin = copies[server] else { return }
        let history = History(cluster: origin.history.cluster, mark: mark)
        (origins[history], lengths[history]) = (origin, origin.length)
        add(server, to: history)
        namedCopies.remove(server)
    }

    /// - Parameter servers: a quorum of one history.
    mutating func acknowledgeWrite(on servers: [NodeID]) {
        guard let history = servers.first.flatMap({ copies[$0]?.history }) else { return }
        lengths[history, default: 0] += 1
        for server in servers { copies[server]?.length = lengths[history] ?? 0 }
    }

    /// An operator's command has shown this history, and discards it.
    mutating func name(_ history: History) { namedHistories.insert(history) }

    /// The same for the data of one server.
    mutating func name(copyOn server: NodeID) { namedCopies.insert(server) }

    /// The cluster has removed a server. If other disks have all of its writes, their loss is not its
    /// fault.
    mutating func noteRemoval(ofMember id: UInt64) {
        guard let (server, copy) = copies.first(where: { $0.key.bytes.prefix64 == id }) else {
            return
        }
        var rest = self
        rest.loseDisk(of: server)
        if rest.storedLength(of: copy.history) >= copy.length { name(copyOn: server) }
    }

    func isNamed(_ server: NodeID) -> Bool {
        namedCopies.contains(server)
            || copies[server].map { namedHistories.contains($0.history) } == true
    }

    mutating func loseDisk(of server: NodeID) { copies[server] = nil }

    /// Takes a server's data out of service.
    ///
    /// - Returns: the number of acknowledged writes that this loses without a command.
    mutating func giveUp(copyOn server: NodeID) -> UInt64 {
        let isExcused = isNamed(server)
        namedCopies.remove(server)
        guard let copy = copies.removeValue(forKey: server), !isExcused else { return 0 }
        return copy.length - min(copy.length, storedLength(of: copy.history))
    }

    /// How many writes of `history` some disk has, also in a history that was restored from it.
    private func storedLength(of history: History) -> UInt64 {
        let direct = copies.values.filter { $0.history == history }.map(\.length)
        let inherited = origins.filter { $1.history == history }.map {
            min($1.length, storedLength(of: $0))
        }
        return (direct + inherited).max() ?? 0
    }
}
