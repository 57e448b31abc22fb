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
    /// Those of the online ones to which a relayed path is not enough: the home relays through which
    /// to reach the others, and the members that may need this node as such a relay.
    private(set) var direct: Set<NodeID> = []
    /// The online members that need no path to this node. Their requests are for other nodes.
    private(set) var others: Set<NodeID> = []
    /// The connected members whose path is relayed.
    private(set) var relayed: Set<NodeID> = []
    /// See ``Peering/isMissingPeers``.
    private(set) var isMissingPeers: Bool = true

    init() {}

    init(_ peering: Peering, _ paths: PathFinder, at now: BootInstant) {
        isMissingPeers = peering.isMissingPeers
        let ownTag = peering.node.bytes.prefix64
        var relays: Set<NodeID> = []
        for (id, member) in peering.known.all where member.state != .left {
            if member.isConnected, paths.address(of: id)?.isRelayed == true { relayed.insert(id) }
            // A join request, for example, goes to a server that need not be a neighbor.
            let isWanted =
                peering.wantsSession(with: id) || member.hasQueuedPackets
                || member.isPresent && member.hasQueuedTraffic
            let isSeeking = member.isPresent && member.facts.soughtMembers.contains(ownTag)
            guard isWanted || isSeeking else {
                if member.isPresent, !member.isConnected { others.insert(id) }
                continue
            }
            if isSeeking, !paths.hasUnrelayedPath(to: id, at: now) { direct.insert(id) }
            guard !paths.hasUsablePath(to: id, at: now) else { continue }
            missing.insert(id)
            guard member.isPresent else { continue }
            online.insert(id)
            if isWanted { wanted.insert(id) }
            relays.formUnion(
                [member.facts.anyHomeRelay, peering.unmeteredHomeRelay].compactMap(\.self))
        }
        relays = relays.filter {
            peering.known[$0]?.isPresent == true && !paths.hasUnrelayedPath(to: $0, at: now)
        }
        wanted.formUnion(relays)
        direct.formUnion(relays)
        online.formUnion(direct)
        missing.formUnion(direct)
        others.subtract(direct)
    }

    func areMet(_ paths: PathFinder, at now: BootInstant) -> Bool {
        !isMissingPeers && missing.allSatisfy { isMet(for: $0, paths, at: now) }
    }

    /// Relays come first, because one can connect several members.
    func membersToSeek(_ paths: PathFinder, at now: BootInstant) -> Set<NodeID> {
        let unmet = wanted.filter { !isMet(for: $0, paths, at: now) }.sorted()
        let relaysFirst = unmet.filter(direct.contains) + unmet.filter { !direct.contains($0) }
        return Set(relaysFirst.prefix(MachineFacts.soughtLimit))
    }

    /// Whether this node has the kind of path that it needs to `member` by now.
    private func isMet(for member: NodeID, _ paths: PathFinder, at now: BootInstant) -> Bool {
        direct.contains(member)
            ? paths.hasUnrelayedPath(to: member, at: now) : paths.hasUsablePath(to: member, at: now)
    }

    /// Whether something is missing that was not before.
    func exceeds(_ former: PathNeeds) -> Bool {
        !missing.isSubset(of: former.missing) || !online.isSubset(of: former.online)
            || isMissingPeers && !former.isMissingPeers
    }
}
