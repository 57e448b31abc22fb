import ClusterModel
import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Forwarding between the mesh and other networks in one address family: which interfaces forward,
/// and the table that limits what they forward.
///
/// The table is also installed on a machine that forwards for another reason, such as Docker or
/// Kubernetes, because its neighbours could otherwise route into the mesh through it.
struct ForwardingPlan {
    private let family: IPFamily
    private let wanted: ForwardingIntent
    private let intent: HostIntent
    private let host: HostState
    private let topology: HostTopology
    private let mesh: Set<String>
    private let subnets: [PrefixMapping]
    /// The interfaces through which members reach the Internet; empty unless this is an exit node.
    private let exits: Set<String>
    /// The pod networks of other machines, which ``IngressPlan`` closes before destination NAT.
    private let remotePods: [IPPrefix]
    private let hasExitRoutes: Bool

    init(
        _ family: IPFamily, _ wanted: ForwardingIntent, _ intent: HostIntent, _ host: HostState,
        _ topology: HostTopology, remotePods: [IPPrefix], hasExitRoutes: Bool
    ) {
        self.remotePods = remotePods
        self.hasExitRoutes = hasExitRoutes
        self.family = family
        self.wanted = wanted
        self.intent = intent
        self.host = host
        self.topology = topology
        mesh = [intent.interface]
        subnets = wanted.subnets.filter { $0.lan.family == family }
        exits = wanted.offersExit ? topology.uplinks(family) : []
    }

    func add(to state: inout DesiredState) {
        if wanted.isRouter || topology.external.contains(where: forwardsWithoutUs) {
            let isStateless = host.missingFeatures.contains(.connectionTracking)
            state.tables.append(
                NFTable(
                    NFTable.Family(family), NFTable.mainPrefix + intent.interface,
                    isStateless ? statelessFilter : [filter] + translation))
        }
        state.forwardingSysctls += sysctls
        state.flows += flows
        state.findings += findings
    }

    // MARK: - Interfaces

    private func interfaces(of subnet: PrefixMapping) -> Set<String> {
        topology.interfaces(of: topology.routes(to: subnet.lan))
    }

    private func forwardsWithoutUs(_ interface: String) -> Bool {
        guard family == .ipv6 else {
            return host.originalValue(of: Sysctl.forwarding(.ipv4, interface)) == "1"
        }
        // Kubernetes needs IPv6 forwarding for its pods, also if we turned it on first.
        return host.originalValue(of: Sysctl.forwarding(.ipv6, "all")) == "1"
            || !wanted.pods.only(.ipv6).isEmpty
    }

    private var allUplinks: Set<String> { topology.uplinks(.ipv4).union(topology.uplinks(.ipv6)) }

    /// The interfaces of hosts whose gateway this machine is, while it uses an exit node. Uplinks are
    /// left out: a neighbour in a café must not get to use the exit node.
    private var downlinks: Set<String> {
        guard hasExitRoutes, let exit = intent.exit, exit.path != .direct else { return [] }
        return topology.external.subtracting(allUplinks).filter(forwardsWithoutUs)
    }

    /// The interfaces whose incoming packets must be forwarded.
    private var forwarding: Set<String> {
        let outer = subnets.map(interfaces).reduce(exits) { $0.union($1) }.union(downlinks)
        return outer.isEmpty ? [] : outer.union(mesh)
    }

    /// The interfaces that forward only because of us.
    private var isolated: Set<String> {
        guard family == .ipv4 else { return topology.external.filter { !forwardsWithoutUs($0) } }
        let forwarding = forwarding
        return Set(host.links.map(\.name)).subtracting(mesh).filter { name in
            !forwardsWithoutUs(name)
                && (forwarding.contains(name)
                    || host.sysctls[Sysctl.forwarding(.ipv4, name)] == "1")
        }
    }

    private var sysctls: [Sysctl] {
        let forwarding = forwarding.sorted()
        guard family == .ipv6, !forwarding.isEmpty else {
            return forwarding.map { Sysctl(name: Sysctl.forwarding(.ipv4, $0), value: "1") }
        }
        // IPv6 has one switch for the whole machine. With it on, the kernel ignores router
        // advertisements unless accept_ra is 2, and the machine would lose its default route.
        let all = Sysctl.forwarding(.ipv6, "all")
        let links = host.links.filter { !$0.isLoopback }.map(\.name)
        let listeners = (["default"] + links).map(Sysctl.acceptRA).filter {
            host.originalValue(of: all) != "1" && host.originalValue(of: $0) == "1"
        }
        return listeners.map { Sysctl(name: $0, value: "2") } + [Sysctl(name: all, value: "1")]
    }

    // MARK: - The table

    /// Matches the packets that an exit node forwards to the Internet.
    private var toInternet: [NFRule.Statement] {
        let closed = AddressRanges.notInternet + topology.ownNetworks + topology.meshNetworks
        var conditions: [NFRule.Statement] = [.from(mesh), .to(exits)]
        if family == .ipv6 { conditions.append(.destination(AddressRanges.ipv6Internet)) }
        return conditions + [.destination(not: closed + closed.compactMap(AddressRanges.nat64))]
    }

    private var filter: NFTable.Chain {
        let isolated = isolated
        let isolation: Rules =
            topology.acceptingBridgedFrames(on: isolated) + [
                [.from(isolated), .to(not: mesh), .drop]
            ]
        // Published ports of containers, Kubernetes Services, and 1:1 NAT.
        let translated: Rules = [[.connection(.destinationTranslated), .accept]]
        var rules: Rules = [
            [.from(mesh), .clampMSS], [.to(mesh), .clampMSS],
            [.connection(.establishedOrRelated), .accept],
        ]
        // Docker may start later and publish ports, and it leaves no trace in IPv6's switch.
        rules += family == .ipv4 ? isolation + translated : translated + isolation
        rules += subnets.filter { !$0.isMapped }.map {
            [.from(mesh), .to(interfaces(of: $0)), .destination([$0.lan]), .accept]
        }
        rules += [
            [.from(mesh), .destination(wanted.pods), .accept],
            toInternet + [.accept],
            [.from(mesh), .drop],
        ]
        for subnet in subnets where !wanted.masquerades {
            rules.append([.from(interfaces(of: subnet)), .to(mesh), .source([subnet.lan]), .accept])
        }
        rules += [
            [.from(downlinks), .to(mesh), .destination(not: topology.meshNetworks), .accept],
            [.from(topology.external.union(isolated)), .to(mesh), .drop],
        ]
        return NFTable.Chain("forward", hook: .forward, priority: 0, for: [family], rules)
    }

    /// Confines a machine that is no router, without connection tracking. Before destination NAT,
    /// replies to containers and requests to their published ports still have a local address.
    private var statelessFilter: [NFTable.Chain] {
        let open =
            wanted.pods + topology.meshNetworks + AddressRanges.link
            + [intent.ingress?.serviceRange].compactMap { $0 }
        let inbound: Rules = [
            [
                .from(mesh), .localAddress(.destination, isNegated: true), .destination(not: open),
                .drop,
            ]
        ]
        let forward: Rules = [
            [.from(mesh), .clampMSS], [.to(mesh), .clampMSS],
            [
                .from(mesh), .to(topology.external), .destination(open), .source(not: remotePods),
                .drop,
            ],
            [
                .from(mesh), .to(mesh), .source(not: remotePods), .destination(not: remotePods),
                .drop,
            ],
            [.from(topology.external), .to(mesh), .destination(not: remotePods), .drop],
        ]
        return [
            NFTable.Chain("from_mesh", hook: .prerouting, priority: -140, for: [family], inbound),
            NFTable.Chain("forward", hook: .forward, priority: 0, for: [family], forward),
        ]
    }

    /// The priorities put these chains before those of other programs, since the first match wins.
    private var translation: [NFTable.Chain] {
        let mapped = subnets.filter(\.isMapped)
        let inbound: Rules = mapped.map {
            [.from(mesh), .destination([$0.advertised]), .translate(.destination, to: $0.lan)]
        }
        var outbound: Rules = mapped.map {
            [
                .to(mesh), .source([$0.lan]), .destination(topology.meshNetworks),
                .translate(.source, to: $0.advertised),
            ]
        }
        if wanted.masquerades || !exits.isEmpty {
            outbound += [
                [
                    .from(mesh), .destination(subnets.map(\.lan)),
                    wanted.masquerades ? .masquerade : .accept,
                ],
                toInternet + [.masquerade],
            ]
        } else if !host.missingFeatures.contains(.nat) {
            outbound.append([.from(mesh), .destination(subnets.map(\.lan)), .accept])
        }
        return [
            NFTable.Chain(
                "prerouting", .nat, hook: .prerouting, priority: -101, for: [family], inbound),
            NFTable.Chain(
                "postrouting", .nat, hook: .postrouting, priority: 99, for: [family], outbound),
        ]
    }

    // MARK: - Other firewalls

    /// `nil` for a plugin without a bridge, such as Calico, which has its own rules for the host.
    private func podBridge(of network: IPPrefix) -> String? {
        guard !wanted.managesPods else { return PodNetworkFile.bridge }
        return host.links.first { link in
            link.kind == "bridge" && !topology.uplinks(family).contains(link.name)
                && link.addresses.contains { network.contains($0.ip) }
        }?.name
    }

    private var flows: [Flow] {
        let name = intent.interface
        var flows: [Flow] = []
        for subnet in subnets {
            for link in interfaces(of: subnet).sorted() {
                flows += Flow.fromMesh(name, to: link, subnet.lan, family)
                if !wanted.masquerades {
                    flows.append(.intoMesh(name, from: link, subnet.lan, family))
                }
            }
        }
        flows += exits.sorted().flatMap { Flow.fromMesh(name, to: $0, nil, family) }
        if !exits.isEmpty, wanted.servesDNS { flows += Flow.dnsQueries(from: name, family) }
        for network in wanted.pods.only(family) {
            guard let bridge = podBridge(of: network) else { continue }
            flows += Flow.pods(
                network, bridge: bridge, mesh: name, links: topology.uplinks(family).sorted(),
                policy: wanted.managesPods || wanted.opensForOtherPods ? .defaultDeny : .never)
        }
        for link in downlinks.sorted() {
            flows += topology.uplinks(family).sorted().flatMap {
                Flow.toExit(name, from: link, insteadOf: $0, family)
            }
        }
        return flows
    }

    // MARK: - Findings

    private var findings: [Diagnostic] {
        var findings = subnets.compactMap { missingRoute(to: $0.lan) }
        guard family == .ipv4 else { return findings }
        if wanted.offersExit, allUplinks.isEmpty {
            findings.append(Diagnostic(.exitNoDefaultRoute))
        }
        if wanted.offersExit, !wanted.servesDNS {
            findings.append(Diagnostic(.exitNoDNS))
        }
        findings += closedPublicSubnets.map { subnet in
            Diagnostic(
                .exitClosedSubnet,
                "users of this exit node cannot reach other hosts in its own subnet \(subnet)",
                remedy: Remedy(
                    .add("\(subnet)", to: "route"),
                    "if those hosts are public, as at a hosting provider"))
        }
        let routes = wanted.subnets.map { Remedy.Edit.value("route", $0.text) }
        let allowed = wanted.masquerades ? [] : subnets.flatMap(interfaces)
        for link in topology.uplinks(.ipv4).subtracting(allowed).sorted()
        where intent.exit != nil && forwardsWithoutUs(link) {
            let attached = (host.link(named: link)?.addresses ?? []).map(\.prefix).only(.ipv4)
                .filter { !subnets.map(\.lan).contains($0) }.map {
                    Remedy.Edit.value("route", "\($0)")
                }
            findings.append(
                Diagnostic(
                    .exitUplinkHosts,
                    "hosts on the uplink \(link) cannot use the exit node through this machine",
                    remedy: Remedy(
                        .local(.set(routes + attached + [.value("route-masquerade", "off")])),
                        "if this machine is their gateway")))
        }
        return findings
    }

    /// The uplinks' public IPv4 subnets that have hosts other than this machine and its gateway. Only
    /// the operator knows whether they are a site or a part of the Internet.
    private var closedPublicSubnets: [IPPrefix] {
        let attached = exits.flatMap { host.link(named: $0)?.addresses ?? [] }.map(\.prefix)
        let expected = AddressRanges.notInternet + subnets.map(\.lan)
        return attached.only(.ipv4).filter { $0.length < 30 && !expected.cover($0) }.compacted
    }

    private func missingRoute(to network: IPPrefix) -> Diagnostic? {
        let routes = topology.routes(to: network)
        guard routes.allSatisfy(\.destination.isPartOfDefaultRoute) else { return nil }
        let attached = host.links.first { $0.addresses.contains { network.contains($0.ip) } }
        // The kernel adds the route of an address again at the next boot.
        let command = attached.map {
            $0.isUp ? "ip route add \(network) dev \($0.name)" : "ip link set \($0.name) up"
        }
        let hasDefault = !routes.isEmpty
        let remedy =
            command.map { Remedy(.shell($0)) }
            ?? Remedy(
                .manual("connect this machine to that network"),
                hasDefault ? "if the default gateway does not route to it" : nil
            )
            .or(.manual("add a route to it to the network configuration"))
        return Diagnostic(
            .subnetRouteMissing, !hasDefault || attached != nil ? .problem : .note,
            "this machine advertises \(network) but has no route to it"
                + (hasDefault ? " other than the default route" : ""), remedy: remedy)
    }
}
