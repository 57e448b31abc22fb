import LinuxIO
import NetAddress
import PathDiscovery

/// Classifies the host's interfaces and routes: which lead to the mesh, to local networks, to
/// containers and to the Internet.
struct HostTopology {
    /// The index of the TUN interface; `nil` if it does not exist.
    let mesh: UInt32?
    /// The destinations that are routed to the TUN interface, except the Internet.
    let meshNetworks: [IPPrefix]
    /// The routes that lead neither into the mesh nor to the exit node.
    let routes: [KernelRoute]
    /// The interfaces on which packets of other machines arrive.
    let external: Set<String>
    private let links: [NetworkInterface]
    private let names: [UInt32: String]

    init(_ host: HostState, _ intent: HostIntent) {
        let mesh = host.link(named: intent.interface)?.index
        let all = host.routes.filter {
            $0.table != PolicyRouting.exitTable && !PinnedRoutes.tables.contains($0.table)
                && $0.kind != .throw && $0.kind != .local && !$0.isLeakGuard
        }
        let routes = all.filter { !$0.uses(mesh) }
        let routed = all.filter { $0.uses(mesh) && $0.origin != .node }.map(\.destination)
            .filter { !$0.isPartOfDefaultRoute && !AddressRanges.link.cover($0) }
        self.mesh = mesh
        self.routes = routes
        meshNetworks = (intent.addresses.map(\.prefix) + intent.routes + routed).compacted
        links = host.links.filter { $0.index != mesh && !$0.isLoopback }
        names = Dictionary(links.map { ($0.index, $0.name) }, uniquingKeysWith: { $1 })

        let paths = routes.map(NetworkRoute.init)
        let topology = LinkTopology(
            links: host.links.map { NetworkLink($0, endpoints: []) }, routes: paths, own: mesh,
            egress: { _ in nil })
        let pods = intent.forwarding?.pods ?? []
        let podRoutes = routes.filter { pods.cover($0.destination) }
        let podInterfaces = Set(podRoutes.flatMap { $0.hops.map(\.interface) })
        let inner = topology.containerLinks(among: paths).union(
            links.filter { podInterfaces.contains($0.index) && !$0.mayReachLAN(among: host.links) }
                .map(\.index))
        external = Set(
            links.filter { link in
                // Ports of bridges and unconfigured veth pairs come and go with each container.
                let isConfigured = link.addresses.contains { !$0.ip.isLinkLocal }
                return !inner.contains(link.index)
                    && (isConfigured
                        || link.master == nil
                            && (link.kind != "veth" || link.mayReachLAN(among: [])))
            }.map(\.name))
    }

    var bridges: Set<String> { Set(links.filter { $0.kind == "bridge" }.map(\.name)) }

    /// The external interfaces on which multicast DNS can discover peers.
    var multicastLinks: [NetworkInterface] {
        links.filter {
            external.contains($0.name) && $0.isUp && $0.canMulticast && !$0.isPointToPoint
                && !$0.addresses.isEmpty
        }
    }

    /// Rules for the forward hook, which br_netfilter also calls for traffic within a bridge.
    func acceptingBridgedFrames(on interfaces: Set<String>) -> Rules {
        bridges.intersection(interfaces).sorted().map { [.from([$0]), .to([$0]), .accept] }
    }

    /// The networks that are attached to the machine, or belong to its site.
    var localNetworks: [IPPrefix] {
        (routes.filter(\.isLocal).map(\.destination) + assigned.map(\.prefix))
            .filter { !$0.isPartOfDefaultRoute }.compacted
    }

    /// The networks that the machine reaches directly while it uses an exit node.
    ///
    /// A network can assign any range, and would then receive the traffic for that range's servers.
    /// A public range is therefore direct only if the operator has configured it.
    func directNetworks(leases: Set<InterfaceAddress>) -> [IPPrefix] {
        let uplinks = uplinks(.ipv4).union(uplinks(.ipv6))
        let configured = links.filter(\.isUp).flatMap { link in
            // A delegated IPv6 prefix expires too, but belongs to the hosts behind this machine.
            link.addresses.filter {
                !leases.contains($0) || !$0.ip.isIPv4 && !uplinks.contains(link.name)
            }
        }.map(\.prefix)
        let attached = Set(assigned.map(\.prefix))
        let added = routes.filter { route in
            // Some DHCP clients add the route of an address themselves.
            let isOfAddress =
                route.origin == .kernel || route.isAnnounced
                || attached.contains(route.destination) && !route.hasGateway
                    && route.origin != .static
            return route.isLocal && !isOfAddress
        }.map(\.destination)
        let site = (routes.filter(\.isLocal).map(\.destination) + attached).filter(
            (AddressRanges.site + AddressRanges.link).cover)
        return (site + (configured + added).filter(\.isSiteSized)).compacted
    }

    /// The next hops of the default routes.
    var gateways: [IPPrefix] {
        routes.filter { $0.destination.length == 0 }.flatMap(\.hops).compactMap(\.gateway)
            .map { IPPrefix(host: $0) }.compacted
    }

    /// The local networks that these interfaces lead to.
    func networks(on names: Set<String>) -> [IPPrefix] {
        routes.filter { $0.isLocal && !interfaces(of: [$0]).isDisjoint(with: names) }
            .map(\.destination)
    }

    /// The networks that an exit node keeps closed: everything that may be part of its site.
    var ownNetworks: [IPPrefix] {
        // DHCP clients add host routes to public DNS and NTP servers.
        let announced = routes.filter {
            $0.destination.isSiteSized && $0.destination.length < $0.destination.address.bitWidth
        }
        // DHCPv6 assigns single addresses, whose neighbours are on the same /64.
        let subnets = assigned.filter { !$0.ip.isIPv4 }.compactMap { IPPrefix($0.ip, length: 64) }
        return (localNetworks + announced.map(\.destination) + subnets).compacted
    }

    private var assigned: [InterfaceAddress] { links.filter(\.isUp).flatMap(\.addresses) }

    /// The interfaces that lead to the Internet, in any routing table.
    func uplinks(_ family: IPFamily) -> Set<String> {
        interfaces(
            of: routes.filter {
                $0.destination.family == family && !$0.isLocal && !$0.destination.isSiteSized
                    && !AddressRanges.link.cover($0.destination)
            })
    }

    /// The routes that carry traffic to a network. Default routes count only if no other covers it.
    func routes(to network: IPPrefix) -> [KernelRoute] {
        // Another network must not be able to announce that it contains a part of an attached subnet.
        let attached = links.filter { $0.addresses.map(\.prefix).cover(network) }
        let routes = routes.filter { route in
            attached.isEmpty || !route.isAnnounced || attached.contains { route.uses($0.index) }
        }
        let covering = routes.filter { $0.destination.covers(network) }
        let specific = covering.filter { !$0.destination.isPartOfDefaultRoute }
        let best = Dictionary(grouping: specific.isEmpty ? covering : specific, by: \.table)
            .values.flatMap { table in
                let longest = table.map(\.destination.length).max()
                return table.filter { $0.destination.length == longest }
            }
        return (best + routes.filter { network.covers($0.destination) })
            .filter { $0.kind == .unicast }
    }

    /// The route that an unmarked packet would take without the mesh.
    ///
    /// Rules are known only by their marks, and a plain one may apply to one source address. Its
    /// table's default route therefore does not count, unlike that of another VPN's full tunnel.
    func route(to address: IPPrefix, rules: [KernelRule]) -> KernelRoute? {
        let isIPv4 = address.address.isIPv4
        let main = KernelRule(isIPv4: isIPv4, priority: .max, table: KernelRoute.mainTable)
        let covering = routes.filter { $0.destination.covers(address) }
        for rule in rules + [main]
        where rule.isIPv4 == isIPv4 && (rule.mark != 0) == rule.isInverted {
            let best = covering.filter { $0.table == rule.table }.max {
                ($0.destination.length, $1.metric) < ($1.destination.length, $0.metric)
            }
            let usesDefault =
                !rule.ignoresDefaultRoute && (rule.isInverted || rule.table == main.table)
            if let best, best.destination.length > 0 || usesDefault { return best }
        }
        return nil
    }

    func interfaces(of routes: [KernelRoute]) -> Set<String> {
        Set(routes.flatMap(\.hops).compactMap { names[$0.interface] })
    }
}

extension KernelRoute {
    /// Whether the route leads to a network of this site rather than to a part of the Internet.
    ///
    /// A DHCP server or a router can announce any destination (CVE-2024-3661), so their routes count
    /// only for private ranges.
    var isLocal: Bool {
        guard !destination.isPartOfDefaultRoute else { return false }
        if origin == .kernel || AddressRanges.site.cover(destination) { return true }
        let isAnnounced = origin == .dhcp || origin == .routerAdvertisement && hasGateway
        return destination.isSiteSized && !isAnnounced
    }

    var hasGateway: Bool { hops.contains { $0.gateway != nil } }
}

extension NetworkInterface {
    /// Whether a LAN may be attached. It can announce any route, so its routes prove nothing.
    fileprivate func mayReachLAN(among links: [NetworkInterface]) -> Bool {
        switch kind {
        case "bridge": links.contains { $0.master == index && $0.mayReachLAN(among: []) }
        // The uplink of a machine that is itself a container.
        case "veth": ["eth", "en", "lan", "wan", "wl", "host"].contains { name.hasPrefix($0) }
        case "netkit", "tun", "dummy": false
        default: true
        }
    }
}
