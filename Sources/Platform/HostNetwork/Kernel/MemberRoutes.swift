import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Checks that the kernel routes the members' addresses to the mesh interface.
///
/// The node's own pings bypass the routing tables, so they succeed while a policy rule of another
/// program takes the applications' packets elsewhere. Only the kernel's lookup decides; the routes
/// and rules serve to select the remedy.
package enum MemberRoutes {
    private static let localTable: UInt32 = 255

    /// Looks up each address. It needs no privileges and sends no packet. Blocks.
    package static func findings(for members: [IPAddress], interface: String) -> [Diagnostic] {
        guard let netlink = try? Netlink(), let mesh = netlink.index(of: interface),
            members.contains(where: { netlink.interface(towards: $0) != mesh })
        else { return [] }
        var host = HostState()
        do throws(NetlinkError) {
            host.links = try netlink.interfaces()
            host.routes = try netlink.routes()
            host.rules = try netlink.rules()
        } catch {
            return [Diagnostic(.hostUnreadable, "\(error)", remedy: .readKernelLog)]
        }
        return findings(for: members, interface: interface, on: host, lookup: netlink.interface)
    }

    /// Returns at most one finding for each of the mesh's address ranges.
    ///
    /// - Parameter lookup: returns the interface that the kernel selects; `nil` if it rejects the
    ///   address.
    package static func findings(
        for members: [IPAddress], interface: String, on host: HostState,
        lookup: (IPAddress) -> UInt32?
    ) -> [Diagnostic] {
        guard let mesh = host.link(named: interface) else { return [] }
        let own = Set(host.links.flatMap(\.addresses).map(\.ip))
        let main = host.routes.filter { $0.table == KernelRoute.mainTable && !$0.isLeakGuard }
        // The reconciler adds a missing address or route, and reports it if that fails.
        let ranges = mesh.addresses.map(\.prefix).compacted.filter { range in
            main.contains { $0.destination == range && $0.uses(mesh.index) }
        }
        return ranges.compactMap { range in
            let diverted = members.filter { range.contains($0) && !own.contains($0) }
                .map { (address: $0, output: lookup($0)) }.first { $0.output != mesh.index }
            guard let (address, output) = diverted else { return nil }
            let outcome =
                host.links.first { $0.index == output }
                .map { "sends packets for the member \(address) to \($0.name) instead of" }
                ?? "drops packets for the member \(address) before they reach"
            let route = main.filter { $0.destination.contains(address) }.max {
                ($0.destination.length, $1.metric) < ($1.destination.length, $0.metric)
            }
            guard let route, !route.uses(mesh.index) else {
                return Diagnostic(
                    .meshRouteOverridden, "another program's policy rule \(outcome) \(interface)",
                    remedy: precedence(for: range, over: host.rules))
            }
            return Diagnostic(
                .meshRouteOverridden, "a route or policy rule \(outcome) \(interface)",
                remedy: Remedy(
                    .manual(
                        "remove the other route to \(route.destination), and any policy rule of "
                            + "another program that covers \(address)")))
        }
    }

    /// Returns a rule for the main table that precedes every rule that can match an unmarked packet.
    private static func precedence(for range: IPPrefix, over rules: [KernelRule]) -> Remedy {
        let isIPv4 = range.address.isIPv4
        let ip = isIPv4 ? "ip" : "ip -6"
        let removal = Remedy(
            .manual("exclude \(range) from that rule; `\(ip) rule` lists the rules"))
        let first = rules.filter {
            $0.isIPv4 == isIPv4 && $0.origin != .node && $0.table != localTable
                && ($0.mark != 0) == $0.isInverted
        }.map(\.priority).min()
        guard let first, first > 0 else { return removal }
        // While the node is stopped, the default route must not take these packets past a VPN.
        return Remedy(
            .shell(
                "\(ip) rule add priority \(first - 1) to \(range) lookup main "
                    + "suppress_prefixlength 0")
        ).then(.manual("add that rule to the network configuration")).or(removal)
    }
}
