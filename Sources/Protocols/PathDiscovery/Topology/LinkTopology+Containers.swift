import NetAddress

extension LinkTopology {
    /// Returns the networks of local containers and VMs: those routed to a bridge without an uplink
    /// port, or to the host end of a container's veth pair.
    ///
    /// Subranges routed to other interfaces are denied, because a LAN may overlap a bridge's range.
    package func containerNetworks(among routes: [NetworkRoute]) -> AccessList {
        let (allowed, denied) = partition(routes)
        return AccessList(allowed: allowed.map(\.destination), denied: denied.map(\.destination))
    }

    /// Returns the interfaces that connect to local containers and VMs.
    package func containerLinks(among routes: [NetworkRoute]) -> Set<UInt32> {
        Set(partition(routes).containers.flatMap { $0.hops.map(\.interface) })
    }

    private func partition(
        _ routes: [NetworkRoute]
    ) -> (containers: [NetworkRoute], others: [NetworkRoute]) {
        // An interface with a very broad route is a gateway, whatever its type.
        let gateways = Set(
            routes.filter { $0.destination.length < ($0.destination.address.isIPv4 ? 8 : 16) }
                .flatMap { $0.hops.map(\.interface) })
        // All interfaces share the link-local prefix.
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
            // Cilium routes local pods via a host address inside their network, and remote pods via
            // the same address.
            return link.name == "cilium_host" && link.addresses.contains(gateway)
                && network.contains(gateway)
        }
        switch link.kind {
        case .bridge:
            return role(of: link.index) == .local
                && !ports(of: link.index).contains(where: isUplinkPort)
        case .veth:
            return role(of: link.index) == .local || isHostEnd(link.name)
        case .plain, .tun, .tunnel, .dummy: return false
        }
    }

    /// Whether a bridge port is this machine's uplink, which is a veth if the machine is itself a
    /// container.
    private func isUplinkPort(_ link: NetworkLink) -> Bool {
        link.kind == .veth && link.lower == nil
            && ["eth", "en"].contains { link.name.hasPrefix($0) }
    }

    /// Whether `name` is the host end of a container's veth pair. Only the naming conventions of
    /// container runtimes distinguish the two ends.
    private func isHostEnd(_ name: String) -> Bool {
        // The CNI ptp plugin. Manually created pairs have names such as veth0.
        let digits = name.dropFirst("veth".count)
        if name.hasPrefix("veth"), digits.count == 8, digits.allSatisfy(\.isHexDigit) {
            return true
        }
        return Self.containerPrefixes.contains { name.hasPrefix($0) }
    }

    /// Docker, Podman, CNI, Calico, Cilium and LXC, systemd-nspawn, and the cloud providers' CNI
    /// plugins.
    private static let containerPrefixes = [
        "docker", "podman", "cni", "cali", "lxc", "ve-", "vb-", "eni", "azv", "gke",
    ]
}
