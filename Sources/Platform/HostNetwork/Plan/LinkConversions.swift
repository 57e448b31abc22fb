import LinuxIO
import NetAddress
import PathDiscovery

extension NetworkLink {
    /// - Parameter endpoints: the ends of the interface, if it is a tunnel.
    package init(_ interface: NetworkInterface, endpoints: [IPAddress]) {
        self.init(
            index: interface.index, kind: Kind(interface.kind), lower: interface.lower,
            master: interface.master,
            addresses: interface.isLoopback || !interface.isUp
                ? [] : interface.addresses.map(\.ip),
            endpoints: endpoints, name: interface.name)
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
    package init(_ route: KernelRoute) {
        self.init(
            destination: route.destination,
            hops: route.hops.map { Hop(interface: $0.interface, gateway: $0.gateway) },
            isAutomatic: route.isTransient
                || [.kernel, .routerAdvertisement].contains(route.origin))
    }
}
