import LinuxIO
import MeshNode
import NetAddress

/// Which addresses belong to the mesh on this host, and which interfaces are outside it.
///
/// No route on an outside interface has any effect here, because a LAN can announce any route.
struct GuardedNetworks {
    /// The interfaces on which packets from outside the mesh arrive.
    let outside: Set<String>
    /// This machine's addresses in the mesh, and those on ``outside``.
    let meshAddresses: [IPPrefix]
    let lanAddresses: [IPPrefix]
    /// The mesh's address ranges in which this machine has an address.
    let ranges: [IPPrefix]
    /// The parts of ``ranges`` that stay with the LAN, except for the addresses in ``reserved``.
    let shared: [IPPrefix]
    let reserved: [IPPrefix]
    /// The servers in ``ranges`` that the host could reach without the mesh, and their next hops.
    let servers: [(server: OutsideServer, hops: [KernelRoute.Hop])]
    /// The pod networks of this machine and of the others, if their traffic uses the mesh.
    let localPods: [IPPrefix]
    let remotePods: [IPPrefix]
    let hasFlannelVXLAN: Bool
    /// Whether the CNI plugin may translate a NodePort to a pod's address before netfilter runs.
    let hasEarlyTranslation: Bool

    /// The devices of CNI plugins on which the packets of other machines' pods arrive.
    private static let podDevicePrefixes: [String] = [
        "flannel", "cilium_", "vxlan.calico", "vxlan-v6.calico", "wireguard.cali", "wg-v6.cali",
        "tunl0", "tun-", "kube-", "antrea-", "ovn", "weave",
    ]
    /// The devices of Cilium, and of Calico in its eBPF mode.
    private static let eBPFDevicePrefixes: [String] = ["cilium_host", "lxc", "bpfin.cali"]

    init(_ wanted: IngressIntent, _ intent: HostIntent, _ host: HostState, _ topology: HostTopology)
    {
        let stacked = Set(
            host.links.filter { $0.lower != nil && $0.lower == topology.mesh }.map(\.name))
        let routed = host.routes.filter { route in
            route.hasGateway && route.origin != .node && !route.destination.isPartOfDefaultRoute
                && (route.uses(topology.mesh)
                    || !topology.interfaces(of: [route]).isDisjoint(with: stacked))
        }.map(\.destination)
        let pods = intent.forwarding?.pods ?? []
        // flannel's subnet may belong to a cluster that runs on the LAN.
        let hasPods = wanted.hasKubernetes || !pods.isEmpty && !routed.isEmpty
        (localPods, remotePods) = hasPods ? (pods, routed) : ([], [])
        hasFlannelVXLAN = stacked.contains { $0.hasPrefix("flannel") }
        hasEarlyTranslation = host.links.contains { link in
            link.kind != "bridge" && Self.eBPFDevicePrefixes.contains { link.name.hasPrefix($0) }
        }

        let outside = topology.external.subtracting(stacked).filter { name in
            !hasPods || !Self.podDevicePrefixes.contains { name.hasPrefix($0) }
        }
        let own = (intent.addresses + (host.link(named: intent.interface)?.addresses ?? []))
            .map { IPPrefix(host: $0.ip) }.filter(wanted.ranges.cover)
        let ranges = wanted.ranges.filter { own.contains(where: $0.covers) }
        (self.outside, self.ranges, meshAddresses) = (outside, ranges, own)
        lanAddresses = host.links.filter { outside.contains($0.name) }.flatMap(\.addresses)
            .map { IPPrefix(host: $0.ip) }.filter { !own.contains($0) }
        let trusted = wanted.trusted.filter(ranges.cover)
        shared = wanted.overlap.subnets.filter(ranges.cover) + trusted
        reserved = wanted.overlap.addressesInUse.map { IPPrefix(host: $0) }.filter(ranges.cover)
        servers = wanted.outsideServers.compactMap { server in
            let address = IPPrefix(host: server.address)
            guard ranges.cover(address), !wanted.overlap.subnets.cover(address),
                let route = topology.route(to: address, rules: host.rules), route.kind == .unicast
            else { return nil }
            return (server, route.hops)
        }
    }
}
