import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import ProcessSupport

/// The node's connectivity to its peers.
extension Diagnosis {
    var pathFindings: [Diagnostic] {
        var findings = [nat()]
        if let gateway = gateway() { findings.append(gateway) }
        let alive = status.peers.filter { $0.state == .alive }
        findings += udpFindings(alive) + contactFindings(alive) + tunnelFindings(alive)
        if let failure = details?.httpProxyFailure {
            findings.append(
                Diagnostic(
                    .httpProxyFailed, alive.isEmpty ? .problem : .note, failure,
                    fix: "check HTTPS_PROXY and the proxy's rules; if it allows only port 443, run "
                        + "`edgevpn-swift set --relay-tls on` on the peer"))
        }
        if let failure = details?.tlsListenerFailure {
            findings.append(
                Diagnostic(
                    .relayTLSFailed, .problem, failure,
                    fix: "free port 443, or restart the node if it lacks the permission; otherwise "
                        + "run `edgevpn-swift set --relay-tls off`, and use another peer"))
        }
        if let summary = healthyPaths(alive) { findings.append(summary) }
        findings += alive.filter { $0.tunnelFailed != true }.compactMap(peer)
        if let segmentation = segmentation() { findings.append(segmentation) }
        return findings
    }

    /// Omits the endpoints that only neighbors on the same link or machine can observe.
    func external(_ endpoints: [String]) -> [String] {
        endpoints.filter { endpoint in
            SocketAddress(endpoint).map { !$0.ip.isLinkLocal && !$0.ip.isLoopback } ?? false
        }
    }

    /// Reports if segmented UDP sends from this machine are lost.
    private func segmentation() -> Diagnostic? {
        let peers = status.peers.filter { $0.refusesJoined == true }
        guard !peers.isEmpty else { return nil }
        let names = peers.map(\.displayName).joined(separator: ", ")
        return Diagnostic(
            .segmentationOff, .note,
            "UDP segmentation offload (UDP_SEGMENT) is off for \(names), because this machine's "
                + "kernel or network card corrupts such packets, or the path MTU has decreased",
            fix: "to restore full throughput, upgrade the kernel or run `ethtool -K INTERFACE "
                + "tx-udp-segmentation off` for the outgoing interface")
    }

    private func nat() -> Diagnostic {
        let addresses = external(status.node.observed ?? [])
        let seen =
            addresses.isEmpty ? "" : "; external address: \(addresses.joined(separator: ", "))"
        switch status.node.nat {
        case nil:
            return Diagnostic(
                .natUnknown, .note,
                "NAT type unknown: too few peers on other networks have responded"
                    + seen)
        case "none":
            return Diagnostic(.natNone, .good, "this machine is not behind a NAT" + seen)
        case let nat? where nat.hasPrefix("symmetric"):
            return Diagnostic(
                .natSymmetric, .note,
                "the NAT maps each connection to a different port (\(nat))" + seen,
                fix: "traffic to peers behind such NATs stays relayed; enable UPnP, NAT-PMP "
                    + "or PCP on the router, forward \(port()) to this machine, or run "
                    + "`edgevpn-swift set --birthday-punching on` on both nodes")
        case let nat?:
            return Diagnostic(
                .natTraversable, .good, "the NAT allows hole punching (\(nat))" + seen)
        }
    }

    private func gateway() -> Diagnostic? {
        if let mapped = status.node.mapped {
            return Diagnostic(
                .portMapped, .good,
                "the gateway forwards \(mapped) to this node "
                    + "(\(status.node.mappedBy ?? "port mapping"))")
        }
        guard status.node.nat != "none" else { return nil }
        return Diagnostic(
            .portNotMapped, .note,
            "no port mapping on the gateway (it needs UPnP, NAT-PMP or PCP there, and \"port-mapping: auto\")"
        )
    }

    private func contactFindings(_ alive: [PeerModel]) -> [Diagnostic] {
        let contact =
            details?.contact
            ?? MeshContact(knownPeers: status.peers.count, onlinePeers: alive.count)
        return contact.findings(
            addPeer: details.map { .run(.set(.additionalPeer(to: $0.peers)), on: .thisMachine) }
                ?? .manual(advice(adding: "HOST:PORT", to: "peer", nil)))
    }

    /// Checks whether UDP works at all.
    private func udpFindings(_ alive: [PeerModel]) -> [Diagnostic] {
        let streams = alive.filter { $0.via != nil }
        let direct = alive.filter { $0.path == .direct && $0.via == nil && $0.pathState != .idle }
        if let transport = details?.transport, transport != .auto {
            let peerFix =
                transport == .tls
                ? "run `edgevpn-swift set --relay-tls on` on a public peer and restart it"
                : "allow TCP to the port of a public peer that relays"
            let undo = Remedy.Action.manual("run `edgevpn-swift set --transport auto`")
            return [
                Diagnostic(
                    .udpDisabled, .note,
                    "UDP to peers outside the LAN is turned off (transport: \(transport.rawValue))"
                        + (streams.isEmpty
                            ? ", and no peer is connected over \(transport.rawValue.uppercased())"
                            : ""),
                    remedy: streams.isEmpty
                        ? Remedy(.manual(peerFix)).or(undo, "if UDP works on this network")
                        : Remedy(undo, "if UDP works well again"))
            ]
        }
        guard direct.isEmpty, streams.contains(where: { $0.udpFiltered != true }) else { return [] }
        let names = streams.map(\.displayName).joined(separator: ", ")
        return [
            Diagnostic(
                .udpBlocked, .note, "no peer responds over UDP; traffic uses TCP through \(names)",
                fix: "allow outbound UDP (any port) for direct connections, here and on that peer, "
                    + "unless its transport option selects TCP; TCP is slower on lossy links")
        ]
    }

    /// Reports the tunnels that carry nothing, and those that have left a path which dropped them.
    private func tunnelFindings(_ alive: [PeerModel]) -> [Diagnostic] {
        let failed = alive.filter { $0.tunnelFailed == true }.map(\.displayName)
        let moved = alive.filter { $0.udpFiltered == true && $0.tunnelFailed != true }
        var findings: [Diagnostic] = []
        if !failed.isEmpty {
            let remedy = Remedy(
                .manual(
                    "allow outbound TCP to the port of a peer that has a public address, and "
                        + "inbound TCP on that peer"), "if this network filters UDP or VPN traffic"
            ).or(
                .manual("run `edgevpn-swift set --relay-tls on` on such a peer and restart it"),
                "if this network allows only port 443"
            ).or(
                .manual("add a machine that both ends reach, and list it in their peer option"),
                "if no peer with a public address reaches both")
            findings.append(
                Diagnostic(
                    .tunnelFailed, .problem,
                    "packets through the tunnel to \(failed.joined(separator: ", ")) get no response",
                    remedy: remedy))
        }
        if !moved.isEmpty {
            findings.append(
                Diagnostic(
                    .tunnelFiltered, .note,
                    "the direct path to \(moved.map(\.displayName).joined(separator: ", ")) drops "
                        + "WireGuard packets or large datagrams, so traffic takes another path",
                    fix:
                        "to restore full throughput, allow them on the firewall or ask the provider"
                ))
        }
        return findings
    }

    private func healthyPaths(_ alive: [PeerModel]) -> Diagnostic? {
        let idle = alive.count { $0.pathState == .idle }
        let direct = alive.count { peer($0) == nil } - idle
        let parts = [
            direct == 0 ? nil : "\(counted(direct, "peer is", "peers are")) connected directly",
            idle == 0 ? nil : "\(counted(idle, "peer is", "peers are")) idle",
        ].compactMap { $0 }
        return parts.isEmpty
            ? nil : Diagnostic(.peerDirect, .good, parts.joined(separator: ", "))
    }

    /// Returns `nil` if the path is direct or idle.
    private func peer(_ peer: PeerModel) -> Diagnostic? {
        guard peer.pathState != .idle else { return nil }
        let name = peer.displayName
        let speed = peer.roundTripText.map { ", \($0)" } ?? ""
        var others = peer.ways ?? []
        let used = others.firstIndex { $0.address == peer.endpoint ?? "relayed" }
        if let used { others.remove(at: used) }
        let relays = others.count { $0.address == "relayed" }
        var spares = others.map(\.address).filter { $0 != "relayed" }
        if relays > 0 { spares.append(counted(relays, "relay")) }
        let rest = spares.isEmpty ? "" : "; other paths: " + spares.joined(separator: ", ")
        let why = peer.pathReason.map { " (\($0))" } ?? ""
        switch (peer.pathState == .probing ? nil : peer.path, peer.via) {
        case (.direct?, nil):
            guard let detour = peer.detour else { return nil }
            let way = detour == "uplink" ? "a standby uplink" : "another VPN"
            return Diagnostic(
                .peerDetour, .note,
                "\(name) is connected through \(way) at \(peer.endpoint ?? "?")\(speed), because "
                    + "no other direct path responds")
        case (.direct?, let via?):
            let isProxied = peer.endpoint.flatMap { SocketAddress($0) }?.ip.isPlaceholder == true
            let location = isProxied ? "through the HTTP proxy" : "at \(peer.endpoint ?? "?")"
            return Diagnostic(
                .peerOverTCP, .note,
                "\(name) is connected over \(via.uppercased()) \(location)\(speed)\(why)\(rest)")
        case (.relay?, _):
            let tried = (peer.candidates ?? []).prefix(4).joined(separator: ", ")
            return Diagnostic(
                .peerRelayed, .note,
                "\(name) is relayed through \(peer.relay ?? "a relay")\(speed)\(why)\(rest)"
                    + (tried.isEmpty ? "" : "; no response from \(tried)"))
        case (nil, _): return Diagnostic(.peerUnresponsive, .note, "\(name) has not responded")
        }
    }

    private func port() -> String {
        status.node.port.map { "UDP port \($0)" } ?? "the node's UDP port"
    }
}
