import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import ProcessSupport

/// The node's connectivity to its peers.
extension Diagnosis {
    private static let enableTLSOnPeer: Remedy.Action = .set(
        "relay-tls", "on", on: .described("a public peer and restart it"))

    var pathFindings: [Diagnostic] {
        var findings = [nat()]
        if let gateway = gateway() { findings.append(gateway) }
        let alive = status.peers.filter { $0.state == .alive }
        findings += udpFindings(alive) + filteredPathFindings(alive)
        if let failure = details.httpProxyFailure {
            findings.append(
                Diagnostic(
                    .httpProxyFailed, alive.isEmpty ? .problem : .note, failure,
                    remedy: Remedy(.manual("check HTTPS_PROXY and the proxy's rules"))
                        .or(Self.enableTLSOnPeer, "if the proxy allows only port 443")))
        }
        if let failure = details.tlsListenerFailure {
            findings.append(Diagnostic(.relayTLSFailed, failure))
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
            .segmentationOff,
            "UDP segmentation offload (UDP_SEGMENT) is off for \(names), because this machine's "
                + "kernel or network card corrupts such packets, or the path MTU has decreased")
    }

    private func nat() -> Diagnostic {
        let addresses = external(status.node.observed ?? [])
        let seen =
            addresses.isEmpty ? "" : "; external address: \(addresses.joined(separator: ", "))"
        switch status.node.nat {
        case nil:
            return Diagnostic(
                .natUnknown,
                "NAT type unknown: too few peers on other networks have responded"
                    + seen)
        case "none":
            return Diagnostic(.natNone, "this machine is not behind a NAT" + seen)
        case let nat? where nat.hasPrefix("symmetric"):
            let isRelayed = status.peers.contains { $0.state == .alive && $0.path == .relay }
            return Diagnostic(
                .natSymmetric, isRelayed ? .note : .detail,
                "the NAT maps each connection to a different port (\(nat)), so traffic to peers "
                    + "behind such NATs stays relayed" + seen,
                remedy: Remedy(.manual("enable UPnP, NAT-PMP or PCP on the router"))
                    .or(.manual("forward \(port()) to this machine"))
                    .or(
                        .set("birthday-punching", "on", on: .described("both nodes")),
                        "if the peer's router keeps a connection's port"))
        case let nat?:
            return Diagnostic(.natTraversable, "the NAT allows hole punching (\(nat))" + seen)
        }
    }

    private func gateway() -> Diagnostic? {
        if let mapped = status.node.mapped {
            return Diagnostic(
                .portMapped,
                "the gateway forwards \(mapped) to this node "
                    + "(\(status.node.mappedBy ?? "port mapping"))")
        }
        guard status.node.nat != "none" else { return nil }
        return Diagnostic(.portNotMapped)
    }

    /// Checks whether UDP works at all.
    private func udpFindings(_ alive: [PeerModel]) -> [Diagnostic] {
        let streams = alive.filter { $0.via != nil }
        let direct = alive.filter { $0.path == .direct && $0.via == nil && $0.pathState != .idle }
        let transport = details.transport
        if transport != .auto {
            let peerFix: Remedy.Action =
                transport == .tls
                ? Self.enableTLSOnPeer
                : .manual("allow TCP to the port of a public peer that relays")
            let undo = Remedy.Action.set("transport", "auto")
            return [
                Diagnostic(
                    .udpDisabled, streams.isEmpty ? .note : .detail,
                    "UDP to peers outside the LAN is turned off (transport: \(transport.rawValue))"
                        + (streams.isEmpty
                            ? ", and no peer is connected over \(transport.rawValue.uppercased())"
                            : ""),
                    remedy: streams.isEmpty
                        ? Remedy(peerFix).or(undo, "if UDP works on this network")
                        : Remedy(undo, "if UDP works well again"))
            ]
        }
        guard direct.isEmpty, streams.contains(where: { $0.udpFiltered != true }) else {
            return unstablePathFindings(alive)
        }
        let names = streams.map(\.displayName).joined(separator: ", ")
        return [
            Diagnostic(.udpBlocked, "no peer responds over UDP; traffic uses TCP through \(names)")
        ]
    }

    private func unstablePathFindings(_ alive: [PeerModel]) -> [Diagnostic] {
        let names = alive.filter { $0.udpUnstable == true }.map(\.displayName)
        guard !names.isEmpty else { return [] }
        return [
            Diagnostic(
                .udpUnstable,
                "UDP to \(names.joined(separator: ", ")) has failed repeatedly in the last five "
                    + "minutes, which stalls transfers")
        ]
    }

    /// Reports the tunnels that have left a path which dropped their packets.
    private func filteredPathFindings(_ alive: [PeerModel]) -> [Diagnostic] {
        let moved = alive.filter { $0.udpFiltered == true && $0.tunnelFailed != true }
        guard !moved.isEmpty else { return [] }
        return [
            Diagnostic(
                .tunnelFiltered,
                "the direct path to \(moved.map(\.displayName).joined(separator: ", ")) drops "
                    + "WireGuard packets or large datagrams, so traffic takes a slower path")
        ]
    }

    private func healthyPaths(_ alive: [PeerModel]) -> Diagnostic? {
        let idle = alive.count { $0.pathState == .idle }
        let direct = alive.count { peer($0) == nil } - idle
        let parts = [
            direct == 0 ? nil : "\(counted(direct, "peer is", "peers are")) connected directly",
            idle == 0 ? nil : "\(counted(idle, "peer is", "peers are")) idle",
        ].compactMap { $0 }
        return parts.isEmpty
            ? nil : Diagnostic(.peerDirect, parts.joined(separator: ", "))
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
                .peerDetour,
                "\(name) is connected through \(way) at \(peer.endpoint ?? "?")\(speed), because "
                    + "no better path responds")
        case (.direct?, let via?):
            let isProxied = peer.endpoint.flatMap { SocketAddress($0) }?.ip.isPlaceholder == true
            let location = isProxied ? "through the HTTP proxy" : "at \(peer.endpoint ?? "?")"
            return Diagnostic(
                .peerOverTCP,
                "\(name) is connected over \(via.uppercased()) \(location)\(speed)\(why)\(rest)")
        case (.relay?, _):
            let tried = (peer.candidates ?? []).prefix(4).joined(separator: ", ")
            return Diagnostic(
                .peerRelayed,
                "\(name) is relayed through \(peer.relay ?? "a relay")\(speed)\(why)\(rest)"
                    + (tried.isEmpty ? "" : "; no response from \(tried)"))
        case (nil, _): return Diagnostic(.peerUnresponsive, "\(name) has not responded")
        }
    }

    private func port() -> String {
        status.node.port.map { "UDP port \($0)" } ?? "the node's UDP port"
    }
}
