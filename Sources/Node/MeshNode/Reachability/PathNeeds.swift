import MeshBase
import PathDiscovery

/// The members that a node needs a path to, and has none.
struct PathNeeds: Sendable {
    /// Neighbors, destinations of packets and requests, and members that ask for this node.
    private(set) var missing: Set<NodeID> = []
    /// Those of them that are online.
    private(set) var online: Set<NodeID> = []
    /// Those of the online ones that this node needs itself.
    private(set) var wanted: Set<NodeID> = []
    /// The online members that need no path to this node. Their requests are for other nodes.
    private(set) var others: Set<NodeID> = []
    /// The connected members whose path is relayed.
    private(set) var relayed: Set<NodeID> = []
    /// See ``Members/isMissingPeers``.
    private(set) var isMissingPeers: Bool = true

    init() {}

    init(_ membership: Members, _ paths: PathFinder, at now: BootInstant) {
        isMissingPeers = membership.isMissingPeers
        let ownTag = membership.node.bytes.prefix64
        for (id, member) in membership.known.all where member.state != .left {
            if member.isConnected, paths.address(of: id)?.isRelayed == true { relayed.insert(id) }
            // A join request, for example, goes to a server that need not be a neighbor.
            let isWanted =
                membership.wantsSession(with: id) || member.hasQueuedPackets
                || member.isPresent && member.hasQueuedTraffic
            guard isWanted || member.isPresent && member.facts.soughtMembers.contains(ownTag) else {
                if member.isPresent, !member.isConnected { others.insert(id) }
                continue
            }
            guard !paths.hasUsablePath(to: id, at: now) else { continue }
            missing.insert(id)
            if member.isPresent { online.insert(id) }
            if member.isPresent, isWanted { wanted.insert(id) }
        }
    }

    /// Whether something is missing that was not before.
    func exceeds(_ former: PathNeeds) -> Bool {
        !missing.isSubset(of: former.missing) || !online.isSubset(of: former.online)
            || isMissingPeers && !former.isMissingPeers
    }
}
