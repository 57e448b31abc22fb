import MeshBase
import PathDiscovery

extension MachineFacts {
    /// Unlike ``homeRelay``, it does not change the machine's neighbors.
    var unmeteredHomeRelay: NodeID? {
        get { self[.unmeteredHomeRelay].flatMap { Bytes32($0) }.map { NodeID($0) } }
        set { self[.unmeteredHomeRelay] = newValue?.bytes.bytes }
    }

    /// The member to connect to if there is no path to this machine.
    var anyHomeRelay: NodeID? { homeRelay ?? unmeteredHomeRelay }
}

/// Selects the home relay of a node that is not metered: a member at another site. ``Metering`` selects
/// that of a metered node.
///
/// Relays do not chain, so two nodes that cannot connect need direct paths to the same third one. Each
/// node publishes its choice, and a node that needs it connects there.
struct HomeRelay: Sendable {
    private(set) var selected: NodeID?
    /// Whether to keep the path alive. Otherwise it needs hole punching, and is opened on demand.
    private(set) var isMaintained: Bool = false

    private enum Rank: Comparable {
        /// Every member reaches it without hole punching.
        case hub
        /// Its path is kept alive anyway.
        case neighbor
        case other
    }

    /// Keeps the selection until it fails or one of a better rank appears, because each change is gossiped.
    mutating func select(
        in known: MemberTable, _ neighborhood: Neighborhood, _ reachability: Reachability,
        at now: BootInstant
    ) {
        let paths = reachability.paths
        let hubs = paths.configuredMembers(at: now)
        func isRemote(_ id: NodeID) -> Bool {
            known[id]?.isPresent == true && known[id]?.facts.isVisitor == false
                && !paths.isMetered(id) && paths.address(of: id).map(paths.isLocal) != true
        }
        func rank(_ id: NodeID) -> Rank {
            let isReachable = known[id]?.facts.discoveryRole.contains(.reachableRelay) == true
            if isReachable || hubs.contains(id) { return .hub }
            return neighborhood.isSelected(id) ? .neighbor : .other
        }
        let connected = paths.relays(at: now).filter(isRemote)
        // A node without a direct path to another site shares the relay of a machine on its LAN.
        let candidates =
            connected.isEmpty
            ? neighborhood.metering.links.local.compactMap { known[$0] }.filter(\.isPresent)
                .compactMap(\.facts.unmeteredHomeRelay).filter { isRemote($0) && paths.isRelay($0) }
                .sorted()
            : connected
        selected = (candidates.filter { $0 == selected } + candidates).min { rank($0) < rank($1) }
        isMaintained = !connected.isEmpty || selected.map(rank) == .hub
    }
}
