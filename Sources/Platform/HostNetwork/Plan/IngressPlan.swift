import LinuxIO
import NetAddress

/// The table that keeps hosts outside the mesh away from its addresses, its pods and the cluster's
/// ports. Linux would accept a packet for any local address on any interface.
///
/// 1. `addresses` runs before destination NAT, so published ports and NodePorts pass.
/// 2. `services` runs after it, because a ClusterIP can lead to the API.
/// 3. `ports` covers the machine's other addresses.
struct IngressPlan {
    private let wanted: IngressIntent
    private let forwarding: ForwardingIntent
    private let topology: HostTopology
    private let intent: HostIntent
    /// The interfaces on which packets from outside the mesh arrive.
    private let outside: Set<String>
    /// The pod networks of all machines, if their traffic uses the mesh.
    private let pods: [IPPrefix]
    /// The addresses and networks of `outside` that lie in a protected range. The machine must not
    /// lose its own LAN to an overlap.
    private let overlaps: [IPPrefix]
    private let hasFlannelVXLAN: Bool

    /// The devices of CNI plugins on which the packets of other machines' pods arrive.
    private static let podDevicePrefixes: [String] = [
        "flannel", "cilium_", "vxlan.calico", "vxlan-v6.calico", "wireguard.cali", "wg-v6.cali",
        "tunl0", "tun-", "kube-", "antrea-", "ovn", "weave",
    ]
    private static let flannelPort: UInt16 = 8472

    init(_ wanted: IngressIntent, _ intent: HostIntent, _ host: HostState, _ topology: HostTopology)
    {
        (self.wanted, self.intent, self.topology) = (wanted, intent, topology)
        forwarding = intent.forwarding ?? ForwardingIntent()
        let stacked = Set(
            host.links.filter { $0.lower != nil && $0.lower == topology.mesh }.map(\.name))
        let remotePods = host.routes.filter { route in
            route.hasGateway && route.origin != .node && !route.destination.isPartOfDefaultRoute
                && (route.uses(topology.mesh)
                    || !topology.interfaces(of: [route]).isDisjoint(with: stacked))
        }.map(\.destination)
        // flannel's subnet may belong to a cluster that runs on the LAN.
        let hasPods = wanted.hasKubernetes || !forwarding.pods.isEmpty && !remotePods.isEmpty
        let outside = topology.external.subtracting(stacked).filter { name in
            !hasPods || !Self.podDevicePrefixes.contains { name.hasPrefix($0) }
        }
        self.outside = outside
        pods = hasPods ? forwarding.pods + remotePods : []
        hasFlannelVXLAN = stacked.contains { $0.hasPrefix("flannel") }

        let assigned = host.links.filter { outside.contains($0.name) }.flatMap(\.addresses)
        let routed = topology.routes.filter {
            !topology.interfaces(of: [$0]).isDisjoint(with: outside)
        }
        let protected = wanted.ranges + pods + [wanted.serviceRange].compactMap { $0 }
        overlaps = (assigned.map { IPPrefix(host: $0.ip) } + routed.map(\.destination)).filter(
            protected.cover)
    }

    /// - Parameter families: those that the kernel supports.
    func table(_ families: [IPFamily]) -> NFTable {
        let builders = families.map(RuleBuilder.init)
        let ports = builders.map { closedPorts($0, to: wanted.hasKubernetes ? $0.anyAddress : nil) }
        return NFTable(
            families, NFTable.ingressPrefix + intent.interface,
            [
                NFTable.Chain(
                    "addresses", "filter hook prerouting priority -140", builders.flatMap(addresses)
                ),
                NFTable.Chain(
                    "services", "filter hook prerouting priority -90",
                    builders.map { closedPorts($0, to: $0.destination(wanted.ranges)) }),
                NFTable.Chain(
                    "ports", "filter hook input priority -10", ports + builders.map(vxlan)),
            ])
    }

    private func addresses(_ build: RuleBuilder) -> [String?] {
        let from = build.from(outside)
        let services = [wanted.serviceRange].compactMap { $0 }
        // Connection tracking costs throughput, so only machines that have it anyway use it.
        let isTracking = !pods.isEmpty || !forwarding.subnets.isEmpty
        var rules = [
            build.rule(
                from, build.source(wanted.ranges),
                build.source(not: overlaps + wanted.trusted.filter(wanted.ranges.cover)), "drop"),
            build.rule(from, build.source(wanted.trusted), "accept"),
            build.rule(from, build.source(pods), build.source(not: overlaps), "drop"),
            build.rule(from, isTracking ? build.anyAddress : nil, "ct direction reply accept"),
        ]
        rules += ["tcp", "udp"].map {
            build.rule(from, build.source(wanted.dnsClients), "\($0) dport 53 accept")
        }
        for subnet in forwarding.subnets where !forwarding.masquerades {
            let links = topology.interfaces(of: topology.routes(to: subnet.lan))
            rules.append(build.rule(build.from(links), build.source([subnet.lan]), "accept"))
        }
        let own = intent.addresses.map { IPPrefix(host: $0.ip) }
        return rules + [
            build.rule(
                from, build.destination(wanted.ranges + pods + services),
                build.destination(not: overlaps), "drop"),
            build.rule(
                from,
                build.destination(own.filter { overlaps.cover($0) && !overlaps.contains($0) }),
                "drop"),
        ]
    }

    private func closedPorts(_ build: RuleBuilder, to destination: String?) -> String? {
        guard !wanted.closedPorts.isEmpty else { return nil }
        let ports = Set(wanted.closedPorts).sorted().map(String.init).joined(separator: ", ")
        return build.rule(
            build.from(outside), destination, build.source(not: wanted.trusted),
            "tcp dport { \(ports) } drop")
    }

    /// The kernel decapsulates VXLAN from any interface, whichever one the device sends on.
    private func vxlan(_ build: RuleBuilder) -> String? {
        build.rule(
            build.from(outside), hasFlannelVXLAN ? build.anyAddress : nil,
            build.source(not: wanted.trusted), "udp dport \(Self.flannelPort) drop")
    }
}
