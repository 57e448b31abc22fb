import LinuxIO
import MeshBase
import NetAddress

extension HostState {
    /// The interfaces whose IPv4 default route loses to that of another one. An interface with
    /// routes in another table is omitted, because a policy rule may select it by source address.
    var standbyUplinks: [String] {
        let defaults = routes.filter { IPFamily.ipv4.defaultRoute.contains($0.destination) }
            .filter { $0.kind == .unicast }
        let main = defaults.filter { $0.table == KernelRoute.mainTable }
        let best = main.map(\.metric).min()
        let active = defaults.filter { $0.table != KernelRoute.mainTable || $0.metric == best }
        return links.filter { link in
            main.contains { $0.uses(link.index) } && !active.contains { $0.uses(link.index) }
        }.map(\.name)
    }

    /// A strict reverse path filter (RFC 3704 section 2.2) drops what arrives on a standby uplink.
    var standbyFindings: [Diagnostic] {
        standbyUplinks.compactMap { link in
            // The kernel uses the higher of the two values.
            let modes = ["all", link].compactMap { sysctls[Sysctl.reversePathFilter($0)] }
            guard modes.max() == "1" else { return nil }
            let loose = Sysctl(name: Sysctl.reversePathFilter(link), value: "2")
            return Diagnostic(
                .standbyUplinkFiltered,
                "the node cannot fail over to the standby uplink \(link), because its strict "
                    + "rp_filter drops the responses", remedy: Remedy(.setPermanently([loose])))
        }
    }
}
