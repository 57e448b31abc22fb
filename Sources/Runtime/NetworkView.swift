import DNS
import LinuxIO
import MeshNode
import NetAddress
import PathDiscovery

/// The machine's networks at one moment.
struct NetworkView {
    var networks: LocalNetworks
    /// Where packets leave the machine when nothing else is said, at most one route of each family.
    var defaultRoutes: [DefaultRoute]
    var dependents: DeviceDependents
    /// Who asks this machine for names from within.
    var localClients: LocalClients
    /// What the machine reaches without the mesh, but for its default routes.
    var outside: [OutsideNetwork]
    var pods: LocalPods
    /// The families in which everything without a more specific route goes into the mesh.
    var exitRoutes: InternetFamilies
    /// Whether there is a device that can change where it leads without an announcement.
    var changesSilently: Bool

    /// - Parameters:
    ///   - overlay: the name of the mesh's device.
    ///   - podNetworks: this machine's own.
    init(_ netlink: Netlink, overlay: String?, podNetworks: [IPPrefix] = []) throws(NetlinkError) {
        let own = overlay.flatMap { netlink.index(of: $0) }
        let interfaces = try netlink.interfaces()
        let all = try netlink.routesOfAllTables()
        pods = LocalPods(networks: podNetworks, among: all, overlay: own)
        // The mesh's own datagrams do not take them.
        let exits = all.filter { $0.isMarked && $0.destination.length == 0 }
        exitRoutes = InternetFamilies(
            exits.filter { $0.hops.contains { $0.interface == own } }.map {
                $0.destination.address.isIPv4 ? .ipv4 : .ipv6
            })
        let routes = all.filter { !exits.contains($0) }.map { NetworkRoute($0) }
        let egress = { (address: IPAddress) in netlink.interface(towards: address) }
        let topology = LinkTopology(
            links: interfaces.map { NetworkLink($0) }, routes: routes, own: own, egress: egress)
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
        outside = OutsideNetwork.list(interfaces, try netlink.routes(), except: own)
        let inside = topology.roles.filter { $0.value == .overlay }.keys
        defaultRoutes = try netlink.defaultRoutes(except: Set(inside))
        changesSilently = interfaces.contains { $0.kind == "wireguard" }
        let resting = topology.dependentLinks
        dependents = DeviceDependents(
            devices: interfaces.filter { resting.contains($0.index) }.map(\.name),
            routes: topology.dependentRoutes(among: routes))
    }

    /// The gateway that may map ports: of the IPv4 default route, if this machine has a private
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

/// What others have put on the mesh's device and would lose with it.
struct DeviceDependents: Hashable, CustomStringConvertible {
    var devices: [String]
    var routes: [IPPrefix]

    var isEmpty: Bool { devices.isEmpty && routes.isEmpty }

    /// The first few of them.
    var description: String {
        let all = devices + routes.map { "the route to \($0)" }
        return all.prefix(4).joined(separator: ", ") + (all.count > 4 ? " and others" : "")
    }
}

extension OutsideNetwork {
    /// What this machine reaches now.
    ///
    /// - Parameter overlay: the name of the mesh's device, which does not count.
    package static func current(except overlay: String? = nil) throws(NetlinkError) -> [Self] {
        let netlink = try Netlink()
        return list(
            try netlink.interfaces(), try netlink.routes(),
            except: overlay.flatMap { netlink.index(of: $0) })
    }

    fileprivate static func list(
        _ interfaces: [NetworkInterface], _ routes: [LocalRoute], except own: UInt32?
    ) -> [Self] {
        let ignored = Set(
            interfaces.filter { $0.index == own || $0.givesWay(to: own) }.map(\.index))
        let links = Dictionary(
            interfaces.map { ($0.index, $0) }, uniquingKeysWith: { first, _ in first })
        let networks = routes.filter { !ignored.contains($0.interface) }.map {
            OutsideNetwork(
                $0.destination, interface: links[$0.interface]?.name ?? "",
                isLinked: links[$0.interface]?.hasCarrier ?? true)
        }
        let addresses = interfaces.filter { $0.isUp && !ignored.contains($0.index) }.flatMap {
            interface in
            interface.addresses.map {
                OutsideNetwork(
                    IPPrefix(host: $0.ip), interface: interface.name,
                    isLinked: interface.hasCarrier)
            }
        }
        return (networks + addresses).filter { $0.block.length > 0 }
    }
}

extension NetworkInterface {
    /// Whether it is another mesh's device that gives way: one that was put aside, or the younger one
    /// of two that want the same plan. Otherwise both would give up and try again for ever.
    fileprivate func givesWay(to own: UInt32?) -> Bool {
        guard alias?.hasPrefix(PersistentDevice.mark("")) ?? false else { return false }
        return !hasCarrier || own.map { $0 < index } ?? false
    }
}

extension NetworkLink {
    init(_ interface: NetworkInterface) {
        self.init(
            index: interface.index, kind: Kind(interface.kind), lower: interface.lower,
            master: interface.master,
            addresses: interface.isLoopback || !interface.isUp
                ? [] : interface.addresses.map(\.ip),
            endpoints: interface.kind == "wireguard"
                ? WireGuardPeers.addresses(ofDevice: interface.index) : interface.tunnelEnds,
            name: interface.name)
    }
}

extension NetworkLink.Kind {
    /// - Parameter name: the kernel's, as `ip -d link` shows it.
    fileprivate init(_ name: String) {
        switch name {
        case "tun": self = .tun
        case "veth", "netkit": self = .veth
        case "bridge", "bond", "team": self = .bridge
        case "dummy": self = .dummy
        case "vxlan", "geneve", "wireguard", "ipip", "sit", "ip6tnl", "gre", "gretap", "ip6gre",
            "ip6gretap", "erspan", "ip6erspan", "vti", "vti6", "xfrm", "bareudp":
            self = .tunnel
        default: self = .plain
        }
    }
}

extension NetworkRoute {
    init(_ route: RouteHops) {
        self.init(
            destination: route.destination,
            hops: route.hops.map { Hop(interface: $0.interface, gateway: $0.gateway) },
            isAutomatic: route.isAutomatic || route.isMarked)
    }
}
