import ClusterModel

/// Closes etcd's peer port to new connections while a server that started as the only one is alone.
///
/// Its data may be a disk image from before the cluster grew. It elects itself and acknowledges
/// writes, and the later servers, which still list it, would overwrite those through Raft. A list
/// that is merely outdated does no harm, because Raft also works over outgoing connections alone.
struct RaftPortGate: Sendable {
    private(set) var isClosed: Bool = false
    private var isDecided: Bool = false

    /// - Parameter members: the list that this machine published before its start.
    mutating func noteStored(_ members: [DatastoreMember]) {
        if !isDecided { (isClosed, isDecided) = (members.count == 1, true) }
    }

    mutating func note(_ report: HostReport) {
        isDecided = true
        switch report {
        case .inspected(.server): break
        case .inspected, .dataSetAside, .admitted(_, _, .server, _): isClosed = false
        case .observed(let observation) where observation.members.count > 1: isClosed = false
        default: break
        }
    }
}
