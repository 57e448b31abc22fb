import ClusterPlan
import LinuxIO
import MeshNode
import NetAddress

/// What Kubernetes has set up for pods on this machine, as files and the kernel's routes tell it.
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

    /// What is set up now.
    ///
    /// - Parameters:
    ///   - networks: this machine's own.
    ///   - routes: of all tables.
    ///   - overlay: the mesh's device.
    init(networks: [IPPrefix], among routes: [KernelRoute], overlay: UInt32?) {
        self.init(
            networks: networks,
            routes: routes.compactMap { route in
                guard !route.isTransient, route.hops.count == 1, let hop = route.hops.first,
                    hop.interface == overlay, let gateway = hop.gateway
                else { return nil }
                return Route(route.destination, by: gateway)
            }.sorted { ($0.network, $0.gateway) < ($1.network, $1.gateway) })
    }

    /// - Parameter overlay: the name of the mesh's device.
    static func current(on overlay: String, stateDirectory: String) -> LocalPods? {
        guard let netlink = try? Netlink(), let routes = try? netlink.routes() else {
            return nil
        }
        return LocalPods(
            networks: ownNetworks(stateDirectory: stateDirectory), among: routes,
            overlay: netlink.index(of: overlay))
    }

    /// The networks that flannel's file names: `FLANNEL_SUBNET=10.42.1.1/24`, and the same with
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
