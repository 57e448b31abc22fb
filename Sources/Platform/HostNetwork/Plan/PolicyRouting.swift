import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Sends Internet traffic of one family into the TUN interface, for an exit node or a full tunnel.
///
/// A policy rule directs every packet without the tunnel's mark to a table of its own. The exit
/// node's table lists the local networks as exceptions, so that a new route in the main table cannot
/// divert traffic. The kill switch is built twice, as a route and as a firewall rule, and holds if
/// another program removes either.
struct PolicyRouting {
    static let exitTable: UInt32 = 0x2056
    /// The first is for exceptions, and the second for the rule that selects ``exitTable``.
    static let exitPriorities: ClosedRange<UInt32> = 32_100...32_101
    private static let mainRulePriority: UInt32 = 32_766

    let family: IPFamily
    let intent: HostIntent
    let host: HostState
    let topology: HostTopology
    /// The interfaces that lead to neither containers nor pods.
    let outside: Set<String>

    private var mesh: Set<String> { [intent.interface] }
    private var isIPv4: Bool { family == .ipv4 }

    /// Without policy routing, the kernel would put the routes of our tables into the main table.
    static func isSupported(_ families: [IPFamily], in state: inout DesiredState) -> Bool {
        if let tunnel = state.intent.tunnel, tunnel.table != KernelRoute.mainTable {
            let routed = families.filter { !tunnel.routes.only($0).isEmpty }
            return state.supports(
                Set(routed.map(KernelFeature.policyRouting)),
                else: "the tunnel cannot have a routing table of its own", .problem,
                under: .interface,
                alternative: Remedy(.manual("remove Table, and default routes in AllowedIPs")))
        }
        guard state.intent.exit != nil else { return true }
        let features: Set<KernelFeature> = [
            .connectionTracking, .connectionMarks, .nat, .masquerading,
        ]
        return state.supports(
            features.union(families.map(KernelFeature.policyRouting)),
            else: "this machine cannot use an exit node", .problem, under: .exit,
            alternative: Remedy(.set("exit-node", "off"), "if it may use the Internet directly"))
    }

    /// Fails closed on a kernel that cannot use the exit node.
    func addKillSwitch(to state: inout DesiredState) {
        guard let exit = intent.exit, exit.blocks, exit.path != .direct else { return }
        state.tables.append(
            NFTable(NFTable.Family(family), NFTable.exitPrefix + intent.interface, killSwitch))
    }

    func add(to state: inout DesiredState) {
        if let tunnel = intent.tunnel { add(tunnel, to: &state) }
        guard let exit = intent.exit else { return }
        let shared = isIPv4 ? [Sysctl.validMark, Sysctl.inheritMark] : []
        state.sysctls += (shared + [Sysctl.reflectMark(family)]).map {
            Sysctl(name: $0, value: "1")
        }
        if exit.path != .direct { add(exit, to: &state) }
    }

    /// Whether a rule in the kernel was added for this intent, now or by an earlier run.
    static func owns(_ rule: KernelRule, _ intent: HostIntent, on host: HostState) -> Bool {
        if exitPriorities.contains(rule.priority), ownsExitTable(intent, on: host) {
            return [exitTable, KernelRoute.mainTable].contains(rule.table)
        }
        guard let tunnel = intent.tunnel, tunnel.hasRules, rule.origin == .node,
            rule.mark == tunnel.table
        else { return false }
        // Another tunnel may have had the table first.
        let own = host.link(named: intent.interface)?.index
        return !host.routes.contains {
            $0.table == tunnel.table && $0.destination.address.isIPv4 == rule.isIPv4
                && !$0.uses(own)
        }
    }

    /// A second node on the machine must leave the first one's table alone.
    static func ownsExitTable(_ intent: HostIntent, on host: HostState) -> Bool {
        intent.exit != nil || host.journal.claims.contains(Journal.exitClaim(intent.interface))
            || host.tables.keys.contains { $0.table == NFTable.exitPrefix + intent.interface }
    }

    /// Replies get the mark of their connection, or a strict reverse path filter would drop them.
    private func connectionMarks(_ mark: UInt32) -> [NFTable.Chain] {
        [
            NFTable.Chain(
                "restore_mark", hook: .prerouting, priority: -150, for: [family],
                [[.connectionMark(mark), .restoreMark]]),
            NFTable.Chain(
                "save_mark", hook: .postrouting, priority: -150, for: [family],
                [[.mark(mark), .saveMark]]),
        ]
    }

    // MARK: - A plain tunnel

    private func add(_ tunnel: TunnelIntent, to state: inout DesiredState) {
        let routes = tunnel.routes.only(family).compactMap {
            state.routeToInterface($0, table: tunnel.table)
        }
        state.routes += routes
        guard tunnel.hasRules, !tunnel.routes.isEmpty else { return }
        let own = intent.addresses.map { IPPrefix(host: $0.ip) }
        let raw = NFTable.Chain(
            "raw", hook: .prerouting, priority: -300, for: [family],
            [[.from(not: mesh), .destination(own), .localAddress(.source, isNegated: true), .drop]])
        state.tables.append(
            NFTable(
                NFTable.Family(family), NFTable.mainPrefix + intent.interface,
                [raw] + connectionMarks(tunnel.table)))
        guard !routes.isEmpty else { return }
        if isIPv4 { state.sysctls.append(Sysctl(name: Sysctl.validMark, value: "1")) }

        // Like wg-quick's, the rules go before all that are there.
        let rules = host.rules.filter { $0.isIPv4 == isIPv4 && $0.priority > 2 }
        let present = rules.first { Self.owns($0, intent, on: host) }
        let first =
            present.map { $0.ignoresDefaultRoute ? $0.priority : $0.priority - 1 }
            ?? (rules.first?.priority ?? Self.mainRulePriority) - 2
        state.rules += [
            KernelRule(
                isIPv4: isIPv4, priority: first, table: KernelRoute.mainTable, mark: tunnel.table,
                isInverted: true, ignoresDefaultRoute: true),
            KernelRule(
                isIPv4: isIPv4, priority: first + 1, table: tunnel.table, mark: tunnel.table,
                isInverted: true),
        ]
    }

    // MARK: - An exit node

    private var localNetworks: [IPPrefix] {
        topology.directNetworks(leases: host.leases) + (intent.forwarding?.subnets.map(\.lan) ?? [])
    }

    /// Whether no node will update the rules when the machine's networks change, as at boot.
    private var isUnattended: Bool { intent.forwarding == nil }

    /// The rules by which other VPNs keep their own packets out of tunnels.
    private var otherMarks: [KernelRule] {
        host.rules.filter {
            $0.isIPv4 == isIPv4 && $0.mark != 0 && !Self.owns($0, intent, on: host)
        }
    }

    private func add(_ exit: ExitIntent, to state: inout DesiredState) {
        let table = Self.exitTable
        let local = localNetworks.only(family).compacted
        // A reverse path filter would drop the ARP requests of a gateway that is routed to the tunnel.
        // The kill switch still drops packets to it.
        let gateways = topology.gateways.only(.ipv4).only(family).filter { !local.cover($0) }
        let orphaned = intent.orphanedSubnets.only(family).filter { !local.cover($0) }
        state.routes += (local + gateways).map { KernelRoute($0, kind: .throw, table: table) }
        state.routes += orphaned.map { KernelRoute($0, kind: .unreachable, table: table) }
        state.routes += family.defaultRoute.map {
            KernelRoute($0, kind: .unreachable, table: table, metric: 20_000)
        }
        // IPv4 always has a route, because Kubernetes translates a Service's address only after the
        // route lookup. Without an exit node, the packet threads drop the rest.
        var isCarried = isIPv4
        if case .mesh(let families, _) = exit.path, families.contains(.ipv6) { isCarried = true }
        // These routes disappear with the interface, so nothing for the mesh leaks after a crash.
        let intoMesh =
            isCarried
            ? family.defaultRoute : topology.meshNetworks.only(family).filter { !local.cover($0) }
        let routes = intoMesh.compactMap { state.routeToInterface($0, table: table) }
        state.routes += routes
        for mark in Set(otherMarks.filter(\.isInverted).map(\.mark)).sorted() {
            state.rules.append(
                KernelRule(
                    isIPv4: isIPv4, priority: Self.exitPriorities.lowerBound,
                    table: KernelRoute.mainTable, mark: mark))
        }
        if isUnattended {
            // Networks that appear later stay reachable, if the firewall rule finds them private.
            state.rules.append(
                KernelRule(
                    isIPv4: isIPv4, priority: Self.exitPriorities.lowerBound,
                    table: KernelRoute.mainTable, ignoresDefaultRoute: true))
        }
        state.rules.append(
            KernelRule(
                isIPv4: isIPv4, priority: Self.exitPriorities.upperBound, table: table,
                mark: ExitIntent.mark, isInverted: true))
        state.tables.append(
            NFTable(
                NFTable.Family(family), NFTable.exitPrefix + intent.interface,
                tunnelChains(exit) + (exit.blocks ? killSwitch : []) + dnsRedirection(exit)))
        state.findings += findings(exit) + otherMarks.compactMap(transparentProxyFinding)
    }

    private func tunnelChains(_ exit: ExitIntent) -> [NFTable.Chain] {
        let incoming: Rules = [NFRule.Transport.udp, .tcp].map { transport in
            let ports: Set<UInt16> =
                exit.listensTLS && transport == .tcp ? [exit.port, 443] : [exit.port]
            return [
                .from(not: mesh), .localAddress(.destination),
                .port(transport, .destination, isUnattended ? [] : ports),
                .setMark(ExitIntent.mark),
            ]
        }
        // A client accepts replies only from the address that it has contacted, so they cannot use
        // the exit node. Accepted sockets inherit the mark, the kernel's replies reflect it, and
        // forwarded connections save it. A UDP socket has no way to inherit a mark.
        let inbound: Rules = [
            [
                .from(not: ["lo", intent.interface]), .localAddress(.destination),
                .source(not: localNetworks), .connection(.new), .setMark(ExitIntent.mark),
            ]
        ]
        // The exit node may only deliver replies from the Internet.
        let fromExit: [NFRule.Statement] = [.from(mesh), .source(not: topology.meshNetworks)]
        let replies: Rules = [
            fromExit + [.source(localNetworks), .drop],
            fromExit + [.localAddress(.source, isNegated: true), .connection(.new), .drop],
        ]
        // The exit node accepts only this machine's address in the mesh as a source.
        let own = intent.addresses.map { IPPrefix(host: $0.ip) }
        var requests: Rules = [
            [.to(mesh), .source(not: own), .destination(not: topology.meshNetworks), .masquerade]
        ]
        requests += NFRule.Transport.allCases.map {
            [
                .to(mesh), .source(not: own), .destination(exitServers(exit)),
                .port($0, .destination, [53]), .connection(.destinationTranslated), .masquerade,
            ]
        }
        return connectionMarks(ExitIntent.mark) + [
            // Before iptables' raw table, where a firewall may check the reverse path.
            NFTable.Chain("mark_peers", hook: .prerouting, priority: -301, for: [family], incoming),
            NFTable.Chain(
                "mark_inbound", hook: .prerouting, priority: -149, for: [family], inbound),
            NFTable.Chain("from_exit", hook: .prerouting, priority: -149, for: [family], replies),
            NFTable.Chain(
                "to_exit", .nat, hook: .postrouting, priority: 99, for: [family], requests),
        ]
    }

    private var killSwitch: [NFTable.Chain] {
        let direct = localNetworks + AddressRanges.link + (isUnattended ? AddressRanges.site : [])
        let block: Rules = [
            [
                .to(not: ["lo", intent.interface]), .destination(not: direct), .drop,
            ]
        ]
        let marked: [NFRule.Statement] = [.mark(ExitIntent.mark), .accept]
        var exempt: Rules = [
            marked,
            // A redirected DNS query still has the interface of its first destination.
            [.localAddress(.destination), .accept],
            isIPv4
                ? [.port(.udp, .source, [68]), .port(.udp, .destination, [67]), .accept]
                : [.neighborDiscovery, .accept],
        ]
        for other in otherMarks {
            let rule: [NFRule.Statement] = [.mark(other.mark, mask: other.markMask), .accept]
            if !exempt.contains(rule) { exempt.append(rule) }
        }
        let bridged = topology.acceptingBridgedFrames(on: topology.external)
        return [
            NFTable.Chain(
                "block_output", hook: .output, priority: 0, for: [family], exempt + block),
            NFTable.Chain(
                "block_forward", hook: .forward, priority: 0, for: [family],
                [marked] + bridged + block),
        ]
    }

    /// A router on the local network would pass DNS queries on to its provider.
    ///
    /// This machine's queries go to the node. Those of containers and of hosts behind the machine go
    /// to the exit node, because the node and the input firewall may not accept these clients.
    private func dnsRedirection(_ exit: ExitIntent) -> [NFTable.Chain] {
        guard let direct = exit.directDNSServers else { return [] }
        func redirecting(_ match: [NFRule.Statement], to servers: [IPPrefix]) -> Rules {
            let action: NFRule.Statement =
                servers.only(family).first.map { .translate(.destination, to: $0) } ?? .drop
            return [NFRule.Transport.udp, .tcp].map {
                match + [.port($0, .destination, [53]), action]
            }
        }
        let chosen: [NFRule.Statement] = [.destination(direct.map { IPPrefix(host: $0) }), .accept]
        var own: Rules = [
            [.mark(ExitIntent.mark), .accept], [.to(["lo", intent.interface]), .accept], chosen,
        ]
        own += redirecting([], to: intent.addresses.map { IPPrefix(host: $0.ip) })

        let uplinks = topology.uplinks(.ipv4).union(topology.uplinks(.ipv6))
        var forwarded: Rules = [[.localAddress(.destination), .accept], chosen]
        forwarded += redirecting(
            [
                .from(not: outside.union(["lo", intent.interface])),
                .destination(topology.networks(on: outside)),
            ], to: exitServers(exit))
        forwarded += redirecting(
            [.from(outside.subtracting(uplinks)), .destination(topology.networks(on: uplinks))],
            to: exitServers(exit))
        return [
            NFTable.Chain("redirect_dns", .nat, hook: .output, priority: -100, for: [family], own),
            // After Kubernetes, which translates the address of the cluster's DNS server.
            NFTable.Chain(
                "redirect_forwarded_dns", .nat, hook: .prerouting, priority: -99, for: [family],
                forwarded),
        ]
    }

    private func exitServers(_ exit: ExitIntent) -> [IPPrefix] {
        guard case .mesh(_, let addresses) = exit.path else { return [] }
        return addresses.map { IPPrefix(host: $0) }
    }

    /// A transparent proxy (TPROXY) marks packets for a table that delivers every address locally.
    ///
    /// The exit node's rule hides a later rule. And with `src_valid_mark`, that table makes each
    /// source look like one of this machine's addresses, so the kernel drops the LAN's packets.
    private func transparentProxyFinding(_ rule: KernelRule) -> Diagnostic? {
        let routes = host.routes.filter {
            $0.table == rule.table && $0.destination.family == family
        }
        guard !rule.isInverted,
            routes.contains(where: { $0.kind == .local && $0.destination.length == 0 })
        else { return nil }
        var steps: [Remedy.Action] = []
        let isHidden = rule.priority > Self.exitPriorities.upperBound
        if isHidden {
            steps.append(
                .manual(
                    "move rule \(rule.priority) of `ip \(isIPv4 ? "" : "-6 ")rule` "
                        + "to priority \(Self.exitPriorities.lowerBound - 1)"))
        }
        // Cilium always has an early rule with a mask, which serves its pods and not the LAN.
        if isIPv4, isHidden || rule.markMask == .max,
            host.sysctls[Sysctl.forwarding(.ipv4, "all")] == "1"
        {
            let exempt = routes.filter { $0.kind != .local }.map(\.destination)
            let subnets = host.links.filter { topology.external.contains($0.name) }
                .flatMap(\.addresses).map(\.prefix).only(.ipv4).compacted
            steps += subnets.filter { !exempt.cover($0) }.map {
                .shell("ip route add throw \($0) table \(rule.table)")
            }
        }
        guard let first = steps.first else { return nil }
        return Diagnostic(
            .exitPolicyRule,
            "the exit node's routing keeps connections from the transparent proxy of "
                + "routing table \(rule.table)",
            remedy: steps.dropFirst().reduce(Remedy(first)) { $0.then($1) }
                .then(.manual("add these changes to the proxy's start script")))
    }

    private func findings(_ exit: ExitIntent) -> [Diagnostic] {
        var findings: [Diagnostic] = []
        if let index = host.internetInterfaces[family],
            let link = host.links.first(where: { $0.index == index && index != topology.mesh }),
            !link.isLoopback
        {
            findings.append(
                Diagnostic(
                    .exitPolicyRule,
                    "another program's policy rule routes Internet traffic to \(link.name), "
                        + (exit.blocks ? "where the kill switch drops it" : "past the exit node"),
                    remedy: Remedy(.manual("start that VPN before this node")).or(
                        .manual(
                            "give its rule a priority above \(Self.exitPriorities.upperBound); "
                                + "`ip rule` lists the rules"))))
        }
        let bypasses = topology.routes.filter {
            $0.destination.family == family && $0.isLocal && $0.hasGateway
                && !AddressRanges.site.cover($0.destination)
        }.map(\.destination).compacted
        if let first = bypasses.first {
            let others = bypasses.count > 1 ? " and \(bypasses.count - 1) more networks" : ""
            findings.append(
                Diagnostic(
                    .exitStaticRoute,
                    "a static route sends traffic to \(first)\(others) past the exit node",
                    remedy: Remedy(.shell("ip route del \(first)"), "if that is not intended")
                        .then(.manual("remove the route from the network configuration"))))
        }
        let tunneled = host.links.filter { outside.contains($0.name) }.flatMap(\.addresses)
            .map(\.prefix).only(family).filter {
                $0.length < $0.address.bitWidth - 2 && !localNetworks.cover($0)
            }
        if let network = tunneled.first {
            let route = "add a static route to the hosts that you need to the network configuration"
            findings.append(
                Diagnostic(
                    .exitPublicLAN,
                    "the local network \(network) has public addresses, so it is not reached directly",
                    remedy: Remedy(.manual(route), "if you trust this network")))
        }
        return findings
    }
}
