import HostNetwork
import MeshBase
import MeshNode

/// What manages the system resolver, and whether it resolves mesh names.
extension Diagnosis {
    /// This node's name, if applications are meant to resolve it with the node's DNS server.
    var servedName: NameModel? {
        guard status.proxy?.address == nil, dnsUpstreams != nil else { return nil }
        return names.first { $0.id == status.node.id }
    }

    var dnsFindings: [Diagnostic] {
        guard hasProbes else { return [] }
        let resolver = Diagnosis.finding(for: probes.resolver)
        if status.proxy?.address != nil {
            return [
                resolver,
                Diagnostic(.dnsThroughProxy, .good, "the proxy resolves mesh hostnames"),
            ]
        }
        guard let servedName, let dnsUpstreams else {
            // Without an interface, the mesh addresses cannot be bound.
            let value = details?.hasInterface == false ? "ADDRESS:PORT" : "on"
            return [
                resolver,
                Diagnostic(
                    .dnsOff, .note, "this node's DNS server is off",
                    fix: "run `edgevpn-swift set --dns \(value)`"),
            ]
        }
        return [resolver, upstreams(dnsUpstreams), systemResolver(servedName)]
    }

    private func upstreams(_ servers: [String]) -> Diagnostic {
        guard !servers.isEmpty else {
            return Diagnostic(
                .upstreamsMissing, .problem, "no upstream DNS server is configured",
                fix: "run `edgevpn-swift set --dns-upstream ADDRESS`, or add a "
                    + "nameserver line to /etc/resolv.conf")
        }
        let unresponsive = probes.unresponsiveUpstreams
        guard !unresponsive.isEmpty else {
            return Diagnostic(
                .upstreamsRespond, .good, "upstream DNS: \(servers.joined(separator: ", "))")
        }
        let names = unresponsive.joined(separator: ", ")
        guard unresponsive.count == servers.count else {
            return Diagnostic(
                .upstreamsDegraded, .note, "no response from upstream DNS server \(names)")
        }
        return Diagnostic(
            .upstreamsDown, .problem,
            "names outside the mesh do not resolve: no response from upstream DNS server "
                + "\(names)",
            fix: "put a working server in /etc/resolv.conf, or run "
                + "`edgevpn-swift set --dns-upstream ADDRESS`")
    }

    static func finding(for report: ResolverReport?) -> Diagnostic {
        guard let report else {
            return Diagnostic(
                .resolvConfMissing, .problem, "/etc/resolv.conf is missing or is a broken symlink",
                fix: "applications fall back to 127.0.0.1; create the file, or start the "
                    + "service that manages it")
        }
        let servers =
            report.nameServers.isEmpty
            ? "lists no DNS server" : "lists \(report.nameServers.joined(separator: ", "))"
        let management =
            switch report.owner {
            case .systemdResolved: "is managed by systemd-resolved (\(report.path)) and \(servers)"
            case .resolvconf: "is managed by resolvconf (\(report.path)) and \(servers)"
            case .networkManager: "is managed by NetworkManager (\(report.path)) and \(servers)"
            case .edgevpn: "is overridden while the node runs and \(servers)"
            case .nobody: "is a regular file (\(report.path)) that \(servers)"
            }
        switch report.owner {
        case .systemdResolved where !report.hasMessageBus:
            return Diagnostic(
                .resolvedWithoutDBus, .problem,
                "resolv.conf \(management), but the system D-Bus does not respond",
                fix: "start dbus and systemd-resolved; the node needs D-Bus to configure "
                    + "systemd-resolved")
        case .networkManager:
            return Diagnostic(
                .resolvConfNetworkManager, .note, "resolv.conf \(management)",
                fix: "--dns-integration overrides this file until the node stops and follows "
                    + "NetworkManager's upstream servers; alternatively, configure "
                    + "NetworkManager to use systemd-resolved")
        default: return Diagnostic(.resolvConf, .good, "resolv.conf \(management)")
        }
    }

    private func systemResolver(_ own: NameModel) -> Diagnostic {
        if probes.ownAddresses.contains(where: own.addresses.contains) {
            return Diagnostic(
                .hostnameResolves, .good, "programs of this machine can resolve \(own.name)")
        }
        return Diagnostic(
            .hostnameUnresolved, .note,
            !probes.ownAddresses.isEmpty
                ? "programs of this machine resolve \(own.name) to the wrong address"
                : "programs of this machine cannot resolve \(own.name)",
            fix: "run `edgevpn-swift set --dns-integration auto`, or set the "
                + "system's DNS server to "
                + own.addresses.joined(separator: " or "))
    }
}
