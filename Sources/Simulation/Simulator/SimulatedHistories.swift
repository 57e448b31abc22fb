import ClusterModel
import MeshBase

/// The writes that the fake datastores have acknowledged, and the disks that hold them.
///
/// It checks one property, whatever the nodes decide: a write leaves its last disk only if an
/// operator's command has named the history that holds it, or if that disk is lost.
struct SimulatedHistories {
    struct History: Hashable {
        let cluster: ClusterIdentity
        var mark: RestoreMark = .original
        /// Not 0 if servers have begun it by returning from disk images.
        var branch: Int = 0
    }

    /// A server's data. The writes of a history are numbered, and a copy has a prefix of them.
    struct Copy {
        let history: History
        var length: UInt64
        var starts: [LocalHistory.Start] = []

        /// What the host stores about it.
        var stored: LocalHistory {
            var stored = LocalHistory(mark: history.mark)
            (stored.starts, stored.revision) = (starts, length)
            return stored
        }
    }

    private(set) var copies: [NodeID: Copy] = [:]
    /// Each history with all of its writes.
    private var tips: [History: Copy] = [:]
    private var startCount: UInt64 = 0
    /// For a restored history, or one that began from disk images, the copy from which it began.
    private var origins: [History: Copy] = [:]
    private var namedHistories: Set<History> = []
    private var namedCopies: Set<NodeID> = []

    /// A founder begins `history`, or a new server copies it.
    mutating func add(_ server: NodeID, to history: History) {
        tips[history] = tips[history] ?? Copy(history: history, length: 1)
        copies[server] = tips[history]
    }

    mutating func restore(on server: NodeID, as mark: RestoreMark) {
        guard let origin = copies[server] else { return }
        let history = History(cluster: origin.history.cluster, mark: mark)
        begin(history, from: origin)
        add(server, to: history)
        namedCopies.remove(server)
    }

    mutating func begin(_ history: History, from origin: Copy) {
        origins[history] = origin
        tips[history] = Copy(history: history, length: origin.length, starts: origin.starts)
    }

    /// Puts the data of a disk image on a server, as a part of `history`.
    mutating func put(_ copy: Copy, on server: NodeID, in history: History) {
        copies[server] = Copy(history: history, length: copy.length, starts: copy.starts)
        namedCopies.remove(server)
    }

    /// - Parameter servers: a quorum of one history.
    mutating func acknowledgeWrite(on servers: [NodeID], isStart: Bool) {
        guard let history = servers.first.flatMap({ copies[$0]?.history }), var tip = tips[history]
        else { return }
        tip.length += 1
        if isStart {
            startCount += 1
            tip.starts =
                tip.starts.suffix(LocalHistory.startLimit - 1) + [
                    LocalHistory.Start(id: startCount, revision: tip.length)
                ]
        }
        tips[history] = tip
        for server in servers { copies[server] = tip }
    }

    /// An operator's command has shown this history, and discards it.
    mutating func name(_ history: History) { namedHistories.insert(history) }

    /// The same for the data of one server.
    mutating func name(copyOn server: NodeID) { namedCopies.insert(server) }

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

    /// How many writes of `history` some disk has, also in a history with which it shares them.
    private func storedLength(of history: History, besides visited: History? = nil) -> UInt64 {
        let direct = copies.values.filter { $0.history == history }.map(\.length)
        var relatives = origins.filter { $1.history == history }.map { ($0, $1.length) }
        if let origin = origins[history] { relatives.append((origin.history, origin.length)) }
        let shared = relatives.filter { $0.0 != visited }.map {
            min($1, storedLength(of: $0, besides: history))
        }
        return (direct + shared).max() ?? 0
    }
}
