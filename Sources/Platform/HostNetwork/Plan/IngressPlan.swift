import LinuxIO
import MeshNode
import NetAddress

/// The table that keeps hosts outside the mesh away from its addresses, its pods and the cluster's
/// ports. Linux would accept a packet for any local address on any interface.
///
/// 1. `addresses` runs before destination NAT, so published ports and NodePorts pass.
/// 2. `nodeports` also runs before it, and closes the NodePorts of the mesh's own Services.
/// 3. `services` runs after it, because a ClusterIP can lead to the API.
/// 4. `ports` covers the machine's other addresses.
/// 5. `output`, `untranslated` and `forward` drop what a route would send to the LAN instead of the tunnel.
///
/// With br_netfilter, the prerouting hook also sees the frames that a bridge passes between other
/// hosts. Most checks for a bridge therefore wait for `ports` or `forward`.
struct IngressPlan {
    let wanted: IngressIntent
    let intent: HostIntent
    let networks: GuardedNetworks
    let topology: HostTopology

    private static let flannelPort: UInt16 = 8472

    private var forwarding: ForwardingIntent { intent.forwarding ?? ForwardingIntent() }
    private var bridges: Set<String> { networks.outside.intersection(topology.bridges) }
    private var pods: [IPPrefix] { networks.localPods + networks.remotePods }
    /// After an early translation, a packet for a NodePort looks like one that was routed to the pod.
    private var closedPods: [IPPrefix] { networks.hasEarlyTranslation ? networks.remotePods : pods }

    /// - Parameter families: those that the kernel supports.
    func add(_ families: [IPFamily], to state: inout DesiredState) {
        let isSplit = state.missingFeatures.contains(.inetTables)
        state.tables += isSplit ? families.map { table([$0]) } : [table(families)]
        let senders =
            networks.servers.map { "\($0.server.address)" }
            + (pods.isEmpty ? [] : bridges.sorted().map { "\($0) to pods" })
        guard !senders.isEmpty else { return }
        _ = state.supports(
            [.connectionTracking],
            else: "the node's firewall drops replies from \(senders.joined(separator: ", "))",
            .problem, under: .firewall)
    }

    private func table(_ families: [IPFamily]) -> NFTable {
        func chain(_ name: String, _ hook: NFTable.Chain.Hook, _ priority: Int32, _ rules: Rules)
            -> NFTable.Chain
        {
            NFTable.Chain(name, hook: hook, priority: priority, for: families, rules)
        }
        return NFTable(
            families.count == 1 ? NFTable.Family(families[0]) : .inet,
            NFTable.ingressPrefix + intent.interface,
            [
                chain("addresses", .prerouting, -140, addresses),
                chain("nodeports", .prerouting, -139, nodePorts),
                chain(
                    "services", .prerouting, -90, [closingPorts(on: .destination(networks.ranges))]),
                chain(
                    "ports", .input, -10,
                    forgedSources(on: bridges) + ports
                        + closingPodsOnBridges(closedPods.filter(networks.localPods.cover))),
                // After destination NAT, this hook would still report the previous interface.
                chain("output", .output, -140, leaks),
                chain("untranslated", .output, 0, untranslatedServices),
                chain("forward", .forward, -10, forward),
            ])
    }

    private var addresses: Rules {
        let plain = networks.outside.subtracting(bridges)
        let services = [wanted.serviceRange].compactMap { $0 }
        // Kubernetes translates the addresses of its Services, which no interface has.
        let received = wanted.hasKubernetes ? networks.ranges + services : networks.meshAddresses
        let lan = NFRule.Statement.destination(
            not: networks.lanAddresses.filter(
                (networks.ranges + networks.remotePods + services).cover))
        let closed: Rules = [
            [
                .from(networks.outside),
                .destination(
                    networks.reserved + networks.meshAddresses.filter(networks.shared.cover)),
                .drop,
            ],
            [
                .from(plain), .destination(networks.ranges + closedPods + services),
                .destination(not: wanted.overlap.subnets), lan, .drop,
            ],
            [
                .from(bridges), .destination(received), .destination(not: wanted.overlap.subnets),
                lan, .drop,
            ],
        ]
        return forgedSources(on: plain) + exemptions(on: networks.outside) + closed
    }

    /// kube-proxy serves a NodePort at every local address, and at no other.
    private var nodePorts: Rules {
        let closed: [(NFRule.Transport, Set<UInt16>)] = [
            (.tcp, wanted.tcpNodePorts), (.udp, wanted.udpNodePorts),
        ]
        guard closed.contains(where: { !$0.1.isEmpty }) else { return [] }
        let origins: Rules = [
            [.from(networks.outside), .source(not: wanted.trusted)],
            // A rule for a subnet must not open the Services of the router's own address in it.
            [
                .from([intent.interface]),
                .destination(not: networks.meshAddresses + networks.localPods),
            ],
        ]
        // Masquerading can select a NodePort's number as the source port of a pod's connection.
        var rules: Rules = [[.connection(.reply), .accept]]
        for (transport, ports) in closed {
            let drop: [NFRule.Statement] = [
                .port(transport, .destination, ports), .localAddress(.destination), .drop,
            ]
            rules += origins.map { $0 + drop }
        }
        return rules
    }

    private var forward: Rules {
        topology.acceptingBridgedFrames(on: bridges) + forgedSources(on: bridges) + leaks
            + untranslatedServices + closingPodsOnBridges(closedPods)
    }

    /// A ClusterIP for which Kubernetes has no rule would follow the default route.
    private var untranslatedServices: Rules {
        guard let range = wanted.usedServiceRange else { return [] }
        let exempt = wanted.trusted + topology.networks(on: networks.outside).filter(range.covers)
        return [[.to(networks.outside), .destination([range]), .destination(not: exempt), .drop]]
    }

    private func closingPodsOnBridges(_ pods: [IPPrefix]) -> Rules {
        guard !pods.isEmpty else { return [] }
        return exemptions(on: bridges) + [
            [.from(bridges), .connection(.destinationTranslated), .accept],
            [.from(bridges), .destination(pods), .drop],
        ]
    }

    private func forgedSources(on links: Set<String>) -> Rules {
        dropping(.source, on: links)
    }

    private var leaks: Rules {
        dropping(.destination, on: networks.outside)
    }

    /// Drops the packets on `links` whose address on that side belongs to the mesh.
    private func dropping(_ side: NFRule.Side, on links: Set<String>) -> Rules {
        let cases: [(guarded: [IPPrefix], exempt: [IPPrefix])] = [
            (networks.ranges, networks.shared), (networks.reserved, []), (pods, wanted.trusted),
        ]
        let drops: Rules = cases.map {
            [
                .interface(side, links, isNegated: false),
                .address(side, $0.guarded, isNegated: false),
                .address(side, $0.exempt, isNegated: true), .drop,
            ]
        }
        return acceptingServers(side, on: links) + drops
    }

    /// Accepts requests to an ``OutsideServer`` and its replies. It cannot open a connection, which
    /// would seem to come from a member.
    private func acceptingServers(_ side: NFRule.Side, on links: Set<String>) -> Rules {
        let state: [NFRule.Statement] = side == .source ? [.connection(.establishedOrRelated)] : []
        var rules: Rules = []
        for (server, _) in networks.servers {
            for transport in NFRule.Transport.allCases {
                let match: [NFRule.Statement] = [
                    .interface(side, links, isNegated: false),
                    .address(side, [IPPrefix(host: server.address)], isNegated: false),
                    .port(transport, side, server.ports),
                ]
                rules.append(match + state + [.accept])
            }
        }
        return rules
    }

    private func exemptions(on links: Set<String>) -> Rules {
        var rules: Rules = [[.from(links), .source(wanted.trusted), .accept]]
        // Connection tracking costs throughput, so only machines that have it anyway use it.
        if !pods.isEmpty || !forwarding.subnets.isEmpty {
            rules.append([.from(links), .connection(.reply), .accept])
        }
        for transport in NFRule.Transport.allCases {
            rules.append([
                .from(links), .source(wanted.dnsClients), .port(transport, .destination, [53]),
                .accept,
            ])
        }
        for subnet in forwarding.subnets where !forwarding.masquerades {
            let attached = topology.interfaces(of: topology.routes(to: subnet.lan))
            rules.append([.from(attached.intersection(links)), .source([subnet.lan]), .accept])
        }
        return rules
    }

    private var ports: Rules {
        var rules: Rules = wanted.hasKubernetes ? [closingPorts(on: .destination(not: []))] : []
        // The kernel decapsulates VXLAN from any interface, whichever one the device sends on.
        if networks.hasFlannelVXLAN {
            rules.append([
                .from(networks.outside), .source(not: wanted.trusted),
                .port(.udp, .destination, [Self.flannelPort]), .drop,
            ])
        }
        return rules
    }

    private func closingPorts(on destination: NFRule.Statement) -> [NFRule.Statement] {
        [
            .from(networks.outside), destination, .source(not: wanted.trusted),
            .port(.tcp, .destination, Set(wanted.closedPorts)), .drop,
        ]
    }
}
