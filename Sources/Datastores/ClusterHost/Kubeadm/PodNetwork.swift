import JSONCoding
import ClusterModel
import LinuxIO
import NetAddress

/// The pod network of a kubeadm cluster: a bridge on each machine and a route through the mesh to
/// every other Node's `podCIDR`. There is no second overlay, so pods get the mesh's full MTU.
package struct PodNetwork: Hashable, Sendable {
    /// This machine's `podCIDR`.
    package let own: IPPrefix
    /// The other Nodes' networks, each with that Node's address in the mesh.
    package let routes: [IPPrefix: IPAddress]
    /// Whether a server runs Calico or Cilium, which will then start on a new machine too.
    package let expectsPlugin: Bool
    private let subnet: IPPrefix

    static let name: String = "edgevpn"
    static let bridge: String = PodNetworkFile.bridge
    private static let configurationDirectory: String = "/etc/cni/net.d"
    static let configurationFile: String = configurationDirectory + "/10-edgevpn.conflist"
    private static let tableName: NFTable.Name = NFTable.Name(.ip, "edgevpn-pods")

    /// Returns `nil` until Kubernetes has assigned this machine a `podCIDR`.
    ///
    /// - Parameter subnet: the cluster's pod subnet. A kubelet can register its Node with any
    ///   `podCIDR`, so networks outside the subnet are ignored.
    package init?(of name: String, among nodes: [DatastoreNode], subnet: IPPrefix) {
        func network(of node: DatastoreNode) -> IPPrefix? {
            node.podNetworks.first { subnet.contains($0.address) && $0.length >= subnet.length }
        }
        guard let own = nodes.first(where: { $0.name == name }).flatMap(network) else { return nil }
        var routes: [IPPrefix: IPAddress] = [:]
        for node in nodes {
            guard let network = network(of: node), !network.overlaps(own) else { continue }
            routes[network] = routes[network] ?? node.ipv4
        }
        self.own = own
        self.routes = routes
        self.subnet = subnet
        expectsPlugin = nodes.contains(where: \.hasPodPlugin)
    }

    /// Reads the cluster's pod subnet from the executor's directory.
    static func subnet(in directory: String) throws(HostFailure) -> IPPrefix {
        let file = directory + "/pod-subnet"
        guard let subnet = IPPrefix(try readWord(file)) else {
            throw HostFailure("\(file) is damaged; copy it from another machine")
        }
        return subnet
    }

    static func store(subnet: String, in directory: String) throws(HostFailure) {
        try writeFile(directory + "/pod-subnet", Array((subnet + "\n").utf8))
    }

    /// Brings the kernel and the CNI configuration in line with this network.
    ///
    /// - Parameter interface: the mesh's.
    func apply(interface: String) throws(HostFailure) {
        guard !directoryEntries(Self.configurationDirectory).contains(where: Self.isReplaced(by:))
        else { return try Self.giveWay(on: interface) }
        // Pods that started before the plugin would lose their network.
        if expectsPlugin, !fileExists(Self.configurationFile) { return }
        let mtuFile = "/sys/class/net/\(interface)/mtu"
        guard let mtu = Int(try readText(mtuFile).prefix(while: \.isNumber)) else {
            throw HostFailure("\(mtuFile) has no number")
        }
        try masquerade()
        try updateFile(Self.configurationFile, Array(configuration(mtu: mtu).utf8))
        try Self.setRoutes(routes, on: interface)
    }

    /// Whether a file in the CNI directory installs another pod network. Other files do not count,
    /// because a plugin such as Multus delegates to this network.
    package static func isReplaced(by file: String) -> Bool {
        (file.contains("calico") || file.contains("cilium"))
            && (file.hasSuffix(".conf") || file.hasSuffix(".conflist"))
    }

    /// The bridge and the routes would capture the other plugin's addresses. The table is removed
    /// last, and so marks a removal as unfinished.
    private static func giveWay(on interface: String) throws(HostFailure) {
        let isActive = NFTable.outlines(of: [tableName.table])[tableName] != nil
        guard isActive || fileExists(configurationFile) else { return }
        try setRoutes([:], on: interface)
        do throws(NetlinkError) {
            let netlink = try Netlink()
            if let index = netlink.index(of: bridge) { try netlink.removeLink(index) }
        } catch {
            throw HostFailure("cannot remove the bridge \(bridge): \(error)")
        }
        removeConfiguration()
    }

    /// Removes the CNI configuration and the masquerading. ``Workloads`` removes the bridge and routes.
    static func removeConfiguration() {
        removeFile(configurationFile)
        try? NFTable.delete(tableName)
    }

    /// Uses only the reference CNI plugins, which every kubeadm installation has.
    private func configuration(mtu: Int) -> String {
        let bridge: JSONValue = [
            "type": "bridge", "bridge": .string(Self.bridge), "isDefaultGateway": true,
            "hairpinMode": true,
            "mtu": .integer(mtu),
            "ipam": [
                "type": "host-local", "ranges": [[["subnet": "\(own)"]]],
            ],
        ]
        let list: JSONValue = [
            "cniVersion": "0.4.0", "name": .string(Self.name),
            "plugins": [bridge, ["type": "portmap", "capabilities": ["portMappings": true]]],
        ]
        return list.text + "\n"
    }

    /// Pods keep their addresses among themselves and use the machine's for everything else.
    private func masquerade() throws(HostFailure) {
        let (name, unchanged) = (
            Self.tableName, [subnet, IPPrefix("224.0.0.0/4")].compactMap { $0 }
        )
        let chain = NFTable.Chain(
            "postrouting", .nat, hook: .postrouting, priority: 110, for: [.ipv4],
            [[.source([own]), .destination(not: unchanged), .masquerade]])
        let table = NFTable(name.family, name.table, [chain])
        guard NFTable.outlines(of: [name.table])[name] != table.outline else { return }
        do throws(SystemCallError) {
            try NFTable.load([table])
        } catch {
            throw HostFailure("cannot masquerade pod traffic: \(error)")
        }
    }

    private static func setRoutes(_ routes: [IPPrefix: IPAddress], on interface: String)
        throws(HostFailure)
    {
        do throws(NetlinkError) {
            let netlink = try Netlink()
            guard let index = netlink.index(of: interface) else { return }
            // `status` and `doctor` report each missing route. One Node with an address outside
            // the mesh must not make this machine unhealthy.
            try? netlink.setPodRoutes(routes, on: index)
        } catch {
            throw HostFailure("cannot route to other machines' pods: \(error)")
        }
    }
}
