import LinuxIO
import MeshBase
import NetAddress

/// The state that the host should be in. It is a pure function of the intent and the observed host.
///
///     HostIntent + HostState -> DesiredState -> [HostChange]
///
/// ``ForwardingPlan`` adds what a router needs, and ``PolicyRouting`` what the user of an exit node or
/// a full tunnel needs. ``IngressPlan`` and ``PinnedRoutes`` protect every node from its LAN.
package struct DesiredState: Sendable {
    let intent: HostIntent
    package internal(set) var routes: [KernelRoute] = []
    package internal(set) var rules: [KernelRule] = []
    package internal(set) var tables: [NFTable] = []
    /// Set as soon as possible.
    var sysctls: [Sysctl] = []
    /// Set only while ``tables`` are in the kernel.
    var forwardingSysctls: [Sysctl] = []
    /// Traffic that other firewalls must let pass.
    var flows: [Flow] = []
    /// The addresses in the mesh's ranges that ``routes`` take out of the tunnel.
    var outsideServers: [IPAddress] = []
    /// Problems that no change of ours can fix.
    var findings: [Diagnostic] = []
    /// What the plan leaves out because the kernel lacks a feature.
    var unsupported: [Diagnostic] = []
    /// The features on whose presence the plan depends.
    package internal(set) var usedFeatures: Set<KernelFeature> = []
    /// `false` if the kernel lacks what the configured subnet routes or exit node need.
    private(set) var canRoute: Bool = true
    let missingFeatures: Set<KernelFeature>
    let topology: HostTopology

    package init(_ intent: HostIntent, on host: HostState) {
        self.intent = intent
        topology = HostTopology(host, intent)
        missingFeatures = host.missingFeatures
        // The kernel adds a route for each address, but does not restore one that was deleted.
        let onLink = intent.addresses.filter { $0.prefixLength < $0.ip.bitWidth }.map(\.prefix)
        routes = ((intent.isRunning ? onLink : []) + intent.routes).compactMap {
            routeToInterface($0)
        }
        routes += LeakGuard.routes(for: intent).filter {
            $0.destination.address.isIPv4 || host.sysctls[Sysctl.forwarding(.ipv6, "all")] != nil
        }
        // Without IPv6 in the kernel, its tables cannot be loaded, and nothing can leak through it.
        let families = IPFamily.allCases.filter {
            $0 == .ipv4 || host.sysctls[Sysctl.forwarding(.ipv6, "all")] != nil
        }
        let networks = intent.ingress.map { GuardedNetworks($0, intent, host, topology) }
        let canDivert = PolicyRouting.isSupported(families, in: &self)
        let forwarding = supportedForwarding()
        for family in families {
            let policy = PolicyRouting(
                family: family, intent: intent, host: host, topology: topology,
                outside: networks?.outside ?? topology.external)
            if let zone = intent.blockedZone {
                tables.append(ZoneBlock.table(for: zone, interface: intent.interface, family))
            }
            if canDivert { policy.add(to: &self) } else { policy.addKillSwitch(to: &self) }
            guard let forwarding else { continue }
            ForwardingPlan(
                family, forwarding, intent, host, topology, remotePods: networks?.remotePods ?? [],
                hasExitRoutes: canDivert
            ).add(to: &self)
        }
        if let ingress = intent.ingress, let networks {
            IngressPlan(wanted: ingress, intent: intent, networks: networks, topology: topology)
                .add(families, to: &self)
            PinnedRoutes(wanted: ingress, networks: networks).add(to: &self)
            findings += host.standbyFindings
        }
        adaptTables(to: host)
        if intent.opensInput != .never {
            flows.append(.input(from: intent.interface, policy: intent.opensInput))
        }
        if intent.opensMulticastDNS {
            for link in topology.multicastLinks {
                flows += Flow.multicastDNS(on: link, mesh: intent.interface)
            }
        }
        if let port = intent.openPort { flows.append(.input(toUDPPort: port)) }
    }

    private mutating func supportedForwarding() -> ForwardingIntent? {
        guard var forwarding = intent.forwarding, forwarding.isRouter else {
            return intent.forwarding
        }
        let role = forwarding.offersExit ? "be an exit node" : "advertise subnet routes"
        let change: Remedy.Action =
            forwarding.offersExit ? .set("no-offer-exit") : .set("route", "none")
        canRoute = supports(
            forwarding.features, else: "this machine cannot \(role)", .problem,
            under: forwarding.offersExit ? .exit : .routes,
            alternative: Remedy(change, "if another machine can do that"))
        if !canRoute {
            forwarding.subnets = []
            forwarding.offersExit = false
        }
        return forwarding
    }

    func routeToInterface(
        _ destination: IPPrefix, table: UInt32 = KernelRoute.mainTable
    ) -> KernelRoute? {
        topology.mesh.map {
            KernelRoute(destination, hops: [KernelRoute.Hop(interface: $0)], table: table)
        }
    }
}
