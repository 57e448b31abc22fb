import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Keeps the mesh's destinations in the tunnel when a LAN announces a more specific route to them.
///
/// A policy rule selects a table of ours ahead of the main table. Accepted subnets are always in it.
/// The mesh's ranges and pods are added only during a conflict, so that most hosts need no rule;
/// ``IngressPlan`` drops their packets until then. The table also takes each ``OutsideServer`` out of
/// the tunnel, where a route in the main table would look like a conflict with the mesh's range.
struct PinnedRoutes {
    /// Each interface has its own table, because a host can be in several meshes.
    static let tables: ClosedRange<UInt32> = 0x2056_0000...0x2056_FFFF
    /// Ahead of the exit node's rules, and of Tailscale's, which start at 5210.
    private static let priority: UInt32 = 5_000

    let wanted: IngressIntent
    let networks: GuardedNetworks

    static func table(for interface: String) -> UInt32 {
        var fingerprint = Fingerprint()
        fingerprint.mix(interface)
        return tables.lowerBound + UInt32(fingerprint.value % UInt64(tables.count))
    }

    func add(to state: inout DesiredState) {
        let table = Self.table(for: state.intent.interface)
        let others = state.topology.routes.filter { $0.table == KernelRoute.mainTable }
        let outside = others.filter {
            !state.topology.interfaces(of: [$0]).isDisjoint(with: networks.outside)
        }
        let contested = (networks.ranges + networks.remotePods.filter { !wanted.trusted.cover($0) })
            .filter { network in
                outside.contains { network.covers($0.destination) }
            }
        let pinned = state.intent.routes + contested
        let orphaned = state.intent.orphanedSubnets.filter { network in
            outside.contains { $0.isAnnounced && network.covers($0.destination) }
        }
        // No network can announce a blackhole or a route to a container.
        var exceptions = others.filter { route in
            pinned.cover(route.destination)
                && (!outside.contains(route) || networks.shared.cover(route.destination))
        }
        // The route of a LAN that is wider than the range would lose to the mesh's.
        for range in networks.ranges where wanted.overlap.subnets.contains(range) {
            exceptions += outside.filter { $0.origin == .kernel && $0.destination.covers(range) }
                .map { KernelRoute(range, hops: $0.hops) }
        }
        let servers = networks.servers.map {
            KernelRoute(IPPrefix(host: $0.server.address), hops: $0.hops, table: table)
        }
        let candidates: [KernelRoute] =
            networks.reserved.compactMap { state.routeToInterface($0, table: table) } + servers
            + exceptions.sorted { $0.metric < $1.metric }.map {
                KernelRoute($0.destination, hops: $0.hops, kind: $0.kind, table: table)
            }
            + pinned.compactMap { state.routeToInterface($0, table: table) }
        let blocked = orphaned.map { KernelRoute($0, kind: .unreachable, table: table) }
        var seen: Set<IPPrefix> = []
        let routes = (candidates + blocked).filter { seen.insert($0.destination).inserted }
        for family in IPFamily.allCases where seen.contains(where: { $0.family == family }) {
            let conflicts = (contested + servers.map(\.destination)).only(family)
            let consequence =
                conflicts.isEmpty
                ? "a LAN can announce routes that override the mesh's"
                : "the node cannot separate \(conflicts.map(\.description).joined(separator: ", ")) "
                    + "from the routes of the LAN"
            guard
                state.supports(
                    [.policyRouting(family)], else: consequence,
                    conflicts.isEmpty ? .detail : .problem, under: .interface)
            else {
                // Host routes win in the main table too.
                state.routes += networks.reserved.only(family).compactMap {
                    state.routeToInterface($0)
                }
                continue
            }
            state.routes += routes.filter { $0.destination.family == family }
            state.outsideServers += servers.map(\.destination).only(family).map(\.address)
            state.rules.append(
                KernelRule(isIPv4: family == .ipv4, priority: Self.priority, table: table))
        }
    }
}
