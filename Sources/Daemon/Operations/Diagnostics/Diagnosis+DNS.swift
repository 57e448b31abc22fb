import HostNetwork
import MeshBase
import MeshNode
import NetAddress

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
                Diagnostic(.dnsThroughProxy),
            ]
        }
        guard let servedName, let dnsUpstreams else {
            // Without an interface, the mesh addresses cannot be bound.
            let action: Remedy.Action =
                !details.hasInterface
                ? .manual("set the dns option to a local address and port")
                : .set("dns", "on")
            return [
                resolver,
                Diagnostic(.dnsOff, remedy: Remedy(action, "if this machine needs mesh names")),
            ]
        }
        // The upstream is the exit node, whose absence has a finding of its own.
        if dnsUpstreams.isEmpty, status.exit?.isBlocking == true {
            return [resolver, systemResolver(servedName)]
        }
        return [resolver, upstreams(dnsUpstreams), systemResolver(servedName)]
            + dockerFindings(upstreams: dnsUpstreams) + defaultBridgeFindings(servedName)
    }

    /// Docker replaces systemd-resolved's stub with its upstream servers, which exclude the node.
    private func defaultBridgeFindings(_ own: NameModel) -> [Diagnostic] {
        guard let resolver = probes.resolver, resolver.owner == .systemdResolved,
            details.resolver.first?.level == .good, let listed = resolver.dockerAddresses,
            let address = status.node.ipv4, !listed.contains(where: own.addresses.contains)
        else { return [] }
        let setting = #""dns": ["\#(address)"]"#
        return [
            Diagnostic(
                .dockerWithoutMeshNames,
                remedy: Remedy(
                    .manual(
                        "add \(setting) to \(ResolverReport.dockerConfigFile) and restart Docker"),
                    "if they need mesh names"
                ).or(.manual("run them on a network from `docker network create`")))
        ]
    }

    /// Docker's DNS server forwards unknown names, so the node must not send it those by default:
    /// they would bypass the exit node, or loop.
    private func dockerFindings(upstreams: [String]) -> [Diagnostic] {
        let docker = SocketAddress(ip: .v4(0x7F00_000B), port: 53)
        guard details.unroutedHostServers.contains(docker),
            details.resolver.first?.level == .good, !upstreams.contains("\(docker)")
        else { return [] }
        return [
            Diagnostic(
                .containerNamesHidden,
                remedy: Remedy(
                    .set("dns-route", "NAME=\(docker.ip)"),
                    "if this container needs them, with one --dns-route for each name"))
        ]
    }

    private func upstreams(_ servers: [String]) -> Diagnostic {
        guard !servers.isEmpty else {
            // The node omits a configured upstream only if that is its own address.
            let fix =
                !details.dnsUpstreams.isEmpty
                ? "start this machine's own DNS server, which dns-upstream selects, on 127.0.0.1 too"
                : "add a nameserver line to /etc/resolv.conf"
            return Diagnostic(
                .upstreamsMissing, remedy: Remedy(.manual(fix)).or(Self.otherUpstream))
        }
        let unresponsive = probes.unresponsiveUpstreams
        let refusing = probes.refusingUpstreams.filter { !unresponsive.contains($0) }
        let causes = [("no response", unresponsive), ("only REFUSED responses", refusing)]
            .filter { !$1.isEmpty }
            .map { "\($0) from upstream DNS server \($1.joined(separator: ", "))" }
        guard !causes.isEmpty else {
            return Diagnostic(.upstreamsRespond, "upstream DNS: \(servers.joined(separator: ", "))")
        }
        let cause = causes.joined(separator: "; ")
        guard unresponsive.count + refusing.count == servers.count else {
            return Diagnostic(.upstreamsDegraded, cause)
        }
        let fix =
            refusing.isEmpty
            ? "reconnect that server" : "let that server resolve names for this machine"
        let repair: Remedy =
            !details.dnsUpstreams.isEmpty
            ? Remedy(.local(.unset("dns-upstream")), "if `set` selected that server")
                .or(.manual("correct dns-upstream in the node's configuration"))
            : Remedy(.manual("\(fix), or put a working one in /etc/resolv.conf"))
        return Diagnostic(
            .upstreamsDown,
            "names outside the mesh do not resolve: \(cause)", remedy: repair.or(Self.otherUpstream)
        )
    }

    private static let otherUpstream: Remedy = Remedy(.set("dns-upstream", "ADDRESS"))

    static func finding(for report: ResolverReport?) -> Diagnostic {
        guard let report else {
            return Diagnostic(.resolvConfMissing)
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
                .resolvedWithoutDBus,
                "resolv.conf \(management), but the system D-Bus does not respond")
        case .edgevpn where report.hasResolvconf && report.blockedResolvconf == true:
            return Diagnostic(
                .resolvconfBlocked,
                remedy: Remedy(
                    .shell(
                        "edgevpn-swift set --dns-integration off && "
                            + "rm \(ResolverReport.resolvconfBackup) && dpkg --configure -a; "
                            + "edgevpn-swift unset dns-integration")))
        case .networkManager:
            return Diagnostic(.resolvConfNetworkManager, "resolv.conf \(management)")
        default:
            return Diagnostic(.resolvConf, "resolv.conf \(management)")
        }
    }

    private func systemResolver(_ own: NameModel) -> Diagnostic {
        if probes.ownAddresses.contains(where: own.addresses.contains) {
            return Diagnostic(.hostnameResolves, "programs of this machine can resolve \(own.name)")
        }
        let text =
            probes.ownAddresses.isEmpty
            ? "programs of this machine cannot resolve \(own.name)"
            : "programs of this machine resolve \(own.name) to the wrong address"
        guard let integration = details.resolver.first else {
            let servers = own.addresses.joined(separator: " or ")
            return Diagnostic(
                .hostnameUnresolved, .detail, text,
                remedy: Remedy(.setIntegration(.auto), "if this machine needs mesh names")
                    .or(.manual("set the system's DNS server to \(servers)")))
        }
        guard integration.level == .good else {
            return Diagnostic(
                .hostnameUnresolved, integration.level, "\(text): \(integration.text)",
                remedy: integration.remedy
            ).lasting(details.uptime)
        }
        return Diagnostic(
            .hostnameUnresolved, .problem, "\(text), although the node has \(integration.text)",
            remedy: Remedy(.restartNode())
                .or(
                    .manual(
                        "check /etc/hosts, and that the hosts line of /etc/nsswitch.conf has dns")
                )
                .or(.withoutMeshNames))
    }
}
