import ClusterModel
import LinuxIO
import MeshNode
import NetAddress

/// Reads this machine's pod network configuration from files and the kernel's routes.
extension LocalPods {
    /// Written by flannel. It covers a cluster that the operator runs on the mesh without `--cluster`.
    private static let subnetFile = "/run/flannel/subnet.env"

    /// Reads this machine's pod networks: its Node's `podCIDRs` as the cluster driver last saw them,
    /// or else flannel's.
    static func ownNetworks(stateDirectory: String?) -> [IPPrefix] {
        let stored = stateDirectory.flatMap {
            SystemFile.text("\($0)/cluster/\(PodNetworkFile.name)")
        }
        return stored.map { PodNetworkFile.networks(in: $0) }
            ?? networks(inSubnetFile: SystemFile.text(subnetFile) ?? "")
    }

    /// Derives the current configuration from the kernel's routes.
    ///
    /// - Parameter networks: this machine's pod subnets.
    /// - Parameter routes: the routes of all tables.
    /// - Parameter overlay: the index of the mesh interface.
    init(
        networks: [IPPrefix], among routes: [KernelRoute], links: [NetworkInterface],
        overlay: UInt32?
    ) {
        self.init(
            networks: networks,
            routes: routes.compactMap { route in
                guard !route.isTransient, route.hops.count == 1, let hop = route.hops.first,
                    hop.interface == overlay, let gateway = hop.gateway
                else { return nil }
                return Route(route.destination, by: gateway)
            }.sorted { ($0.network, $0.gateway) < ($1.network, $1.gateway) },
            plugin: PodPlugin.observe(links, routes, overlay: overlay))
    }

    /// - Parameter overlay: the name of the mesh interface.
    static func current(on overlay: String, networks: [IPPrefix]) -> LocalPods? {
        guard let netlink = try? Netlink(), let routes = try? netlink.routes(),
            let links = try? netlink.interfaces()
        else {
            return nil
        }
        return LocalPods(
            networks: networks, among: routes, links: links,
            overlay: netlink.index(of: overlay))
    }

    /// Parses the subnets in flannel's file: `FLANNEL_SUBNET=10.42.1.1/24` and
    /// `FLANNEL_IPV6_SUBNET`.
    package static func networks(inSubnetFile text: String) -> [IPPrefix] {
        let values = text.split(whereSeparator: \.isNewline).compactMap { line -> Substring? in
            let parts = line.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, ["FLANNEL_SUBNET", "FLANNEL_IPV6_SUBNET"].contains(parts[0])
            else { return nil }
            return parts[1]
        }
        let networks = values.flatMap { $0.split(separator: ",") }.compactMap { text in
            IPPrefix(String(text.filter { $0 != "\"" && !$0.isWhitespace }))
        }
        return Set(networks.filter { $0.length > 0 }).sorted()
    }
}
