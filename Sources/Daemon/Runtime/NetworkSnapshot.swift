import DNS
import HostNetwork
import LinuxIO
import MeshNode
import NetAddress
import PathDiscovery

/// A snapshot of the machine's network configuration.
struct NetworkSnapshot {
    var networks: LocalNetworks
    /// At most one default route per family.
    var defaultRoutes: [DefaultRoute]
    var dependents: DeviceDependents
    /// The addresses of DNS clients on this machine.
    var localClients: LocalClients
    /// The networks that the machine reaches without the mesh, excluding default routes.
    var outside: [OutsideNetwork]
    var pods: LocalPods
    /// Whether an interface's endpoints can change without a netlink notification.
    var changesWithoutNotification: Bool

    /// - Parameter overlay: the name of the mesh interface.
    /// - Parameter podNetworks: this machine's pod subnets.
    init(_ netlink: Netlink, overlay: String?, podNetworks: [IPPrefix] = []) throws(NetlinkError) {
        let own = overlay.flatMap { netlink.index(of: $0) }
        let interfaces = try netlink.interfaces()
        // The mesh's own datagrams do not use the routes to an exit node.
        let all = try netlink.routes().filter {
            $0.kind == .unicast && !($0.uses(own) && $0.isTransient && $0.destination.length == 0)
        }
        pods = LocalPods(networks: podNetworks, among: all, links: interfaces, overlay: own)
        let routes = all.map(NetworkRoute.init)
        let egress = { (address: IPAddress) in netlink.interface(towards: address) }
        let links = interfaces.map { link in
            let isWireGuard = link.kind == "wireguard"
            return NetworkLink(
                link,
                endpoints: isWireGuard
                    ? WireGuardPeers.addresses(ofDevice: link.index) : link.tunnelEndpoints)
        }
        let topology = LinkTopology(links: links, routes: routes, own: own, egress: egress)
        let announced = topology.announced
        let podLinks = topology.podLinks(podNetworks)
        let usable = interfaces.filter {
            $0.isUp && !$0.isLoopback && topology.role(of: $0.index) != .overlay
        }
        networks = LocalNetworks(
            interfaces: usable.map { interface in
                LocalInterface(
                    index: interface.index, name: interface.name,
                    addresses: interface.addresses.map(\.ip),
                    prefixes: interface.addresses.map(\.prefix),
                    isMulticast: interface.canMulticast && !interface.isPointToPoint
                        && !podLinks.contains(interface.index),
                    isAnnounced: announced.contains(interface.index))
            },
            overlay: OverlayDestinations(routes: routes, topology: topology, egress: egress))
        localClients = LocalClients(
            addresses: Set(interfaces.flatMap { $0.addresses.map(\.ip) }),
            containers: topology.containerNetworks(among: routes))
        outside = OutsideNetwork.list(interfaces, all, except: own)
        let inside = topology.roles.filter { $0.value == .overlay }.keys
        defaultRoutes = all.defaultRoutes(except: Set(inside))
        changesWithoutNotification = interfaces.contains { $0.kind == "wireguard" }
        dependents = DeviceDependents(topology, interfaces, routes)
        let tunnels = topology.otherTunnels(except: Set(defaultRoutes.map(\.interface)))
        networks.otherTunnels = OverlayDestinations(
            otherTunnels: tunnels, routes: routes, egress: egress)
        networks.ipv6Source = UnderlayRoutes().source(towards: Self.distantIPv6)
        networks.standbyUplinks = defaultRoutes.flatMap { route in
            // Policy rules can override the main table. Those for an exit node skip the mesh's packets.
            let actual = egress(route.isIPv4 ? Self.distantIPv4 : Self.distantIPv6)
            let preferred = actual.flatMap { inside.contains($0) ? nil : $0 } ?? route.interface
            return topology.standbyUplinks(
                of: route.isIPv4 ? .ipv4 : .ipv6, besides: preferred, routes: routes)
        }
    }

    /// Addresses at the end of the global unicast ranges, which only a route to the Internet covers.
    private static let distantIPv4: IPAddress = .v4(0xDFFF_FFFE)
    private static let distantIPv6: IPAddress = .v6(0x3FFF_FFFF_FFFF_FFFF, 1)

    /// The gateway for port mapping: that of the IPv4 default route, if this machine has a private
    /// address on its link.
    var gateway: GatewayLink? {
        let route = defaultRoutes.first { $0.isIPv4 }
        guard let route, let gateway = route.gateway else { return nil }
        let link = networks.interfaces.first { $0.index == route.interface }
        let own = link?.prefixes.firstIndex { $0.contains(gateway) }
        guard let link, let own else { return nil }
        return GatewayLink(gateway: gateway, client: link.addresses[own], interface: link.index)
    }
}

extension OutsideNetwork {
    /// Returns the networks that this machine currently reaches.
    ///
    /// - Parameter overlay: the name of the mesh interface, which is excluded.
    package static func current(except overlay: String? = nil) throws(NetlinkError) -> [Self] {
        let netlink = try Netlink()
        return list(
            try netlink.interfaces(), try netlink.routes(),
            except: overlay.flatMap { netlink.index(of: $0) })
    }

    fileprivate static func list(
        _ interfaces: [NetworkInterface], _ routes: [KernelRoute], except own: UInt32?
    ) -> [Self] {
        let ignored = Set(
            interfaces.filter { $0.index == own || $0.givesWay(to: own) }.map(\.index))
        let links = Dictionary(
            interfaces.map { ($0.index, $0) }, uniquingKeysWith: { first, _ in first })
        let main = routes.filter { $0.kind == .unicast && $0.table == KernelRoute.mainTable }
        let networks = main.sorted { $0.destination < $1.destination }.compactMap {
            route -> Self? in
            let link = route.hops.count == 1 ? links[route.hops[0].interface] : nil
            guard !ignored.contains(link?.index ?? 0) else { return nil }
            var network = OutsideNetwork(
                route.destination, interface: link?.name ?? "", isLinked: link?.hasCarrier ?? true)
            let isAttached = link?.addresses.map(\.prefix).contains(route.destination) == true
            if route.isAnnounced, !isAttached { network.source = .announcement }
            if link?.isMesh == true { network.source = .anotherMesh }
            return network
        }
        let addresses = interfaces.filter { $0.isUp && !ignored.contains($0.index) }.flatMap {
            interface in
            interface.addresses.map {
                OutsideNetwork(
                    IPPrefix(host: $0.ip), interface: interface.name,
                    isLinked: interface.hasCarrier)
            }
        }
        return (networks + addresses).filter { !$0.block.isPartOfDefaultRoute }
    }
}

extension NetworkInterface {
    fileprivate var isMesh: Bool { alias?.hasPrefix(PersistentDevice.mark("")) ?? false }

    /// Whether this is another mesh's interface that yields: an inactive one, or the newer of two
    /// with the same address range. Without this tie-break, both would back off and retry forever.
    fileprivate func givesWay(to own: UInt32?) -> Bool {
        guard isMesh else { return false }
        return !hasCarrier || own.map { $0 < index } ?? false
    }
}
