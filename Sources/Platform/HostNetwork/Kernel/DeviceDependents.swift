import LinuxIO
import NetAddress
import PathDiscovery

/// What others have put on the mesh's device and would lose with it.
package struct DeviceDependents: Hashable, CustomStringConvertible {
    private let devices: [String]
    let routes: [IPPrefix]

    package init(_ topology: LinkTopology, _ links: [NetworkInterface], _ routes: [NetworkRoute]) {
        let resting = topology.dependentLinks
        devices = links.filter { resting.contains($0.index) }.map(\.name)
        // dhcpcd replaces the kernel's route to the network of an address with its own.
        let networks = links.filter { $0.kind == "tun" }.flatMap(\.addresses).map(\.prefix)
        self.routes = topology.dependentRoutes(among: routes).filter { !networks.contains($0) }
    }

    package init(of index: UInt32, _ netlink: Netlink) throws(NetlinkError) {
        let links = try netlink.interfaces()
        let routes = try netlink.routes().map(NetworkRoute.init)
        let topology = LinkTopology(
            links: links.map { NetworkLink($0, endpoints: []) }, routes: routes, own: index,
            egress: { _ in nil })
        self.init(topology, links, routes)
    }

    package var isEmpty: Bool { devices.isEmpty && routes.isEmpty }

    /// The first few of them.
    package var description: String {
        let all = devices + routes.map { "the route to \($0)" }
        return all.prefix(4).joined(separator: ", ") + (all.count > 4 ? " and others" : "")
    }
}
