import ClusterModel
import MeshBase

/// Reports, for each thing that the node is configured to do, whether it was recently seen to work.
///
/// The absence of an error is not evidence. Without evidence, the finding is `starting` or
/// `waiting`, and the machine is not healthy. ``MeshContact`` and ``BackupCoverage`` follow the
/// same rule.
extension NodeFindings {
    /// The number of peers that `doctor` pings. One response is enough.
    private static let probeLimit: Int = 3

    func evidence(in status: NodeStatus, _ health: Roster) -> [Diagnostic] {
        let cluster = status.clusterEvidence(pendingFor: health.timePending)
        let reported = Set(cluster.filter { $0.level >= .problem }.compactMap(\.machine?.id))
        return [
            tunnelEvidence(status), offlineDestinations(status, health, except: reported),
            status.dhtProblem, status.exitProblem,
        ].compactMap(\.self) + status.unreachableRoutes + cluster
    }

    /// The peers to ping for evidence about the tunnels; empty if there is some already.
    package func peersToProbe(at now: BootInstant) -> [NodeID] {
        let online = node.residents.filter { $1.state == .alive }
        guard
            !online.values.contains(where: {
                node.peering.peerLinks.state(of: $0, at: now) == .working
            })
        else { return [] }
        // A peer that has a session needs no handshake.
        let ranked = online.map { ($1.sending == nil ? 1 : 0, $0) }.sorted(by: <)
        return ranked.prefix(Self.probeLimit).map(\.1)
    }

    private func tunnelEvidence(_ status: NodeStatus) -> Diagnostic? {
        let online = status.peers.filter { $0.state == .alive && !$0.isVisitor }
        guard !online.isEmpty else { return nil }
        let failed = online.filter { $0.link == .failed }.map { status.machine($0.id) }
        guard failed.isEmpty else {
            return Diagnostic(
                .tunnelFailed,
                "packets through the tunnel to \(failed.names(joinedBy: "and")) get no response",
                remedy: Self.tunnelRemedy)
        }
        guard peersToProbe(at: status.takenAt).isEmpty else {
            return Diagnostic(.tunnelUnproven)
        }
        return Diagnostic(.tunnelWorks)
    }

    private static let tunnelRemedy: Remedy = Remedy(
        .manual(
            "allow outbound TCP to the port of a peer that has a public address, and inbound TCP "
                + "on that peer"), "if this network filters UDP or VPN traffic"
    ).or(
        .set("relay-tls", "on", on: .described("such a peer")),
        "if this network allows only port 443"
    ).then(.restartNode(on: .described("that peer"))).or(
        .manual("add a machine that both ends reach, and list it in their peer option"),
        "if no peer with a public address reaches both")

    /// An offline member is a problem only while this machine sends packets to it.
    private func offlineDestinations(
        _ status: NodeStatus, _ health: Roster, except reported: Set<NodeID>
    ) -> Diagnostic? {
        let offline = status.peers.filter { peer in
            let isOffline =
                switch peer.state {
                case .alive: false
                case .dead, .left: true
                case .suspect, .unknown: peer.link == .failed
                }
            guard isOffline, !peer.isVisitor, !reported.contains(peer.id),
                let member = node.members[peer.id]
            else {
                return false
            }
            // The datastore's connections to a server keep retransmitting after its removal.
            let areServers =
                status.cluster.role == .server && health.machines[peer.id]?.role == .server
            guard let sent = areServers ? member.applicationPacketAt : member.lastPacket,
                status.takenAt - sent < PeerLinks.sendingLimit
            else { return false }
            return peer.link == .failed || sent > member.lastPresent
        }.map { status.machine($0.id) }
        guard !offline.isEmpty else { return nil }
        return Diagnostic(
            .peerOffline,
            "this machine sends packets to \(offline.names(joinedBy: "and")), which "
                + "\(offline.count == 1 ? "is" : "are") offline",
            remedy: Remedy(.start(offline))
                .or(.manual("stop the application that sends them"), "if that is intended"))
    }
}

extension NodeStatus {
    /// Without Internet access, peers that are already connected do not need the DHT.
    fileprivate var dhtProblem: Diagnostic? {
        guard dht.mode == .public, dht.status.nodesIPv4 + dht.status.nodesIPv6 == 0 else {
            return nil
        }
        let remedy = Remedy(.manual("allow outbound UDP on this network"))
            .or(
                .set("dht-bootstrap", "ADDRESS:PORT"),
                "if the default bootstrap nodes are blocked")
        return Diagnostic(
            .dhtUnreachable, contact.isolation, "public, but no DHT node responds", remedy: remedy)
    }

    fileprivate var exitProblem: Diagnostic? {
        guard let exit, exit.state.families.isEmpty else { return nil }
        let isBlocking = exit.fallback == .block && !exit.isBypassed
        let effect = isBlocking ? "is blocked" : "bypasses the exit node"
        let mayBePortal = isBlocking && (exit.state == .unknown || exit.state == .unreached)
        return Diagnostic(
            .exitUnavailable, "\(exit.state.text(name: exit.name)); Internet traffic \(effect)",
            remedy: mayBePortal
                ? exit.remedy.or(.passingPortal("if this network has a captive portal"))
                : exit.remedy)
    }

    fileprivate var unreachableRoutes: [Diagnostic] {
        routes.compactMap { route in
            let routers = route.offeredBy.map(machine)
            // A router's own host reports the cause.
            if route.state == .notForwarded, !route.offeredBy.contains(id),
                let router = routers.first
            {
                return Diagnostic(
                    .routeNotForwarded,
                    "\(route.network) is unreachable: \(routers.names(joinedBy: "and")) cannot forward to it",
                    remedy: Remedy(.run(.doctor, on: .machine(router))))
            }
            guard route.state == .unreached else { return nil }
            return Diagnostic(
                .routeUnreachable,
                "\(route.network) from \(routers.names(joinedBy: "and")) is unreachable: no response",
                remedy: Remedy(.start(routers)))
        }
    }

    /// This machine's own state, and the cluster's findings.
    fileprivate func clusterEvidence(pendingFor duration: Duration) -> [Diagnostic] {
        let findings = cluster.findings.map { finding in
            var shown = finding
            // The cluster's API reports a start as an outage, because clients must wait for it.
            if finding.has(.datastoreStarting) { shown.level = .starting }
            return shown
        }
        let own = bootstrap ?? datastoreState?.lasting(duration)
        return [own].compactMap(\.self) + findings + placement.findings
    }

    private var datastoreState: Diagnostic? {
        let reason = bootstrapping.alarm ?? cluster.reason
        let suffix = reason.isEmpty ? "" : ": \(reason)"
        switch cluster.phase {
        case .none:
            // A machine that is not configured for a cluster needs no advice.
            guard case .run(.clusterRejoin, _)? = clusterEntry.steps.first?.action else {
                return nil
            }
            return Diagnostic(.clusterLeft, remedy: clusterEntry)
        case .ready where cluster.isServing, .joined where cluster.isServing:
            let servers = cluster.members.count { $0.isVoter && $0.isStarted }
            let agents = cluster.agents.count
            let offline = cluster.findings.count { $0.has(.agentDown) }
            let size = "\(servers) server\(servers == 1 ? "" : "s"), "
            let total = "\(agents) agent\(agents == 1 ? "" : "s")"
            return Diagnostic(
                .clusterHealthy,
                offline == 0
                    ? "the cluster is healthy: \(size)\(total)"
                    : "the datastore works: \(size)\(agents - offline) of \(total) online")
        case .refused, .fenced, .alarm:
            return Diagnostic(
                .clusterRefused, "this node will not bootstrap or join a cluster\(suffix)",
                remedy: Remedy(.local(.explain)))
        case .waiting, .claiming, .starting, .joining, .ready, .joined:
            return Diagnostic(
                .clusterPending, cluster.phase == .waiting ? .waiting : .starting,
                "this node has not joined a cluster yet (\(cluster.phase.rawValue))\(suffix)")
        }
    }
}

extension Remedy {
    package static func passingPortal(_ condition: String? = nil) -> Remedy {
        Remedy(.local(.bypassExit), condition).then(.manual("sign in with a browser"))
    }
}
