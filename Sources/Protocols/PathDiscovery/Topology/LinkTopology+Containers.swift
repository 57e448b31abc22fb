import NetAddress

extension LinkTopology {
    /// The networks of this machine's own containers and virtual machines: what is routed to a
    /// bridge without a port to the outside, or to the machine's end of a container's veth pair.
    ///
    /// Parts of them that lie behind other devices are denied: a LAN may use addresses of a bridge.
    package func containerNetworks(among routes: [NetworkRoute]) -> AccessList {
        let (allowed, denied) = partition(routes)
        return AccessList(allowed: allowed.map(\.destination), denied: denied.map(\.destination))
    }

    /// The interfaces that lead to this machine's own containers and virtual machines.
    package func containerLinks(among routes: [NetworkRoute]) -> Set<UInt32> {
        Set(partition(routes).containers.flatMap { $0.hops.map(\.interface) })
    }

    private func partition(
        _ routes: [NetworkRoute]
    ) -> (containers: [NetworkRoute], others: [NetworkRoute]) {
        // Who leads to half of the world is a gateway, whatever the device is made of.
        let gateways = Set(
            routes.filter { $0.destination.length < ($0.destination.address.isIPv4 ? 8 : 16) }
                .flatMap { $0.hops.map(\.interface) })
        // Link-local addresses are the same on all devices.
        let usable = routes.filter { !$0.destination.address.isLinkLocal && !$0.hops.isEmpty }
        let groups = Dictionary(grouping: usable) { route in
            route.hops.allSatisfy { hop in
                !gateways.contains(hop.interface) && leadsToContainers(hop, of: route.destination)
            }
        }
        return (groups[true] ?? [], groups[false] ?? [])
    }

    private func leadsToContainers(_ hop: NetworkRoute.Hop, of network: IPPrefix) -> Bool {
        guard let link = links[hop.interface] else { return false }
        if let gateway = hop.gateway {
            // Cilium routes its pods by an address of the machine in their own network, and other
            // machines' pods by the same one.
            return link.name == "cilium_host" && link.addresses.contains(gateway)
                && network.contains(gateway)
        }
        switch link.kind {
        case .bridge:
            return role(of: link.index) == .local
                && !ports(of: link.index).contains(where: isNetworkCard)
        case .veth:
            return role(of: link.index) == .local || isMachineEnd(link.name)
        case .plain, .tun, .tunnel, .dummy: return false
        }
    }

    /// Whether a port of a bridge is this machine's own uplink: a machine that is a container itself may
    /// have put it there.
    private func isNetworkCard(_ link: NetworkLink) -> Bool {
        link.kind == .veth && link.lower == nil
            && ["eth", "en"].contains { link.name.hasPrefix($0) }
    }

    /// Whether a veth pair with an end of this name leads to a container. Both ends look alike; only those
    /// who make them for containers say by the name which one is the machine's.
    private func isMachineEnd(_ name: String) -> Bool {
        // CNI's ptp; people name their own pairs veth0 and the like.
        let digits = name.dropFirst("veth".count)
        if name.hasPrefix("veth"), digits.count == 8, digits.allSatisfy(\.isHexDigit) {
            return true
        }
        return Self.containerPrefixes.contains { name.hasPrefix($0) }
    }

    /// Docker, Podman, CNI, Calico, Cilium and LXC, systemd-nspawn, and the clouds' plugins for
    /// Kubernetes.
    private static let containerPrefixes = [
        "docker", "podman", "cni", "cali", "lxc", "ve-", "vb-", "eni", "azv", "gke",
    ]
}
