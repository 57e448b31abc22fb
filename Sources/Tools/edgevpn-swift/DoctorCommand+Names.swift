import Glibc
import HTTPAPI
import HostNetwork
import NetAddress
import Operations
import Runtime

/// Checks what manages the system resolver, and whether it resolves mesh names.
struct DNSSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        var findings = [machine(ResolverReport())]
        guard let client else { return findings }
        let status = try? await client.ask(ShowStatus())
        if status?.proxy?.address != nil {
            findings.append(finding(.good, "the proxy resolves mesh hostnames"))
            return findings
        }
        guard let counters = try? await client.ask(ShowDNSCounters()),
            let own = (try? await client.ask(ListNames()))?.first(where: {
                $0.id == status?.node.id
            })
        else {
            findings.append(
                finding(
                    .note, "this node's DNS server is off",
                    fix: "restart the node without --dns off"))
            return findings
        }
        findings.append(upstreams(counters.upstreams))
        findings.append(checkSystemResolver(own))
        return findings
    }

    private func upstreams(_ servers: [String]) -> DoctorFinding {
        guard !servers.isEmpty else {
            return finding(
                .problem, "no upstream DNS server is configured",
                fix: "set --dns-upstream ADDRESS, or add a nameserver line to /etc/resolv.conf")
        }
        let silent = DNSServerProbe.silent(servers)
        guard !silent.isEmpty else {
            return finding(.good, "upstream DNS: \(servers.joined(separator: ", "))")
        }
        let names = silent.joined(separator: ", ")
        guard silent.count == servers.count else {
            return finding(.note, "no response from upstream DNS server \(names)")
        }
        return finding(
            .problem,
            "names outside the mesh do not resolve: no response from upstream DNS server "
                + "\(names)",
            fix: "put a working server in /etc/resolv.conf, or restart the node with "
                + "`edgevpn-swift up --dns-upstream ADDRESS`")
    }

    private func machine(_ report: ResolverReport?) -> DoctorFinding {
        guard let report else {
            return finding(
                .problem, "/etc/resolv.conf is missing or is a broken symlink",
                fix: "applications fall back to 127.0.0.1; create the file, or start the "
                    + "service that manages it")
        }
        let servers =
            report.nameServers.isEmpty
            ? "lists no DNS server" : "lists \(report.nameServers.joined(separator: ", "))"
        let who =
            switch report.owner {
            case .systemdResolved: "is managed by systemd-resolved (\(report.path)) and \(servers)"
            case .resolvconf: "is managed by resolvconf (\(report.path)) and \(servers)"
            case .networkManager: "is managed by NetworkManager (\(report.path)) and \(servers)"
            case .edgevpn: "is overridden while the node runs and \(servers)"
            case .nobody: "is a regular file (\(report.path)) that \(servers)"
            }
        switch report.owner {
        case .systemdResolved where !report.hasMessageBus:
            return finding(
                .problem, "resolv.conf \(who), but the system D-Bus does not respond",
                fix: "start dbus and systemd-resolved; the node needs D-Bus to configure "
                    + "systemd-resolved")
        case .networkManager:
            return finding(
                .note, "resolv.conf \(who)",
                fix: "--dns-integration overrides this file until the node stops and follows "
                    + "NetworkManager's upstream servers; alternatively, configure "
                    + "NetworkManager to use systemd-resolved")
        default: return finding(.good, "resolv.conf \(who)")
        }
    }

    /// Resolves this node's name through the system resolver, as an application would.
    private func checkSystemResolver(_ own: NameModel) -> DoctorFinding {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(own.name, nil, &hints, &list)
        defer { if let list { freeaddrinfo(list) } }
        var found: [String] = []
        var entry = list
        while let current = entry {
            var text = [CChar](repeating: 0, count: 64)
            let address = current.pointee
            if getnameinfo(
                address.ai_addr, address.ai_addrlen, &text, socklen_t(text.count), nil, 0,
                NI_NUMERICHOST) == 0
            {
                let bytes = text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
                found.append(String(decoding: bytes, as: UTF8.self))
            }
            entry = current.pointee.ai_next
        }
        if status == 0, found.contains(where: own.addresses.contains) {
            return finding(.good, "programs of this machine can resolve \(own.name)")
        }
        return finding(
            .note,
            status == 0
                ? "programs of this machine resolve \(own.name) to the wrong address"
                : "programs of this machine cannot resolve \(own.name)",
            fix: "restart the node with --dns-integration auto, or set the system's DNS server to "
                + own.addresses.joined(separator: " or "))
    }

    private func finding(_ level: DoctorFinding.Level, _ text: String, fix: String? = nil)
        -> DoctorFinding
    {
        DoctorFinding(section: "names", level: level, text: text, fix: fix)
    }
}
