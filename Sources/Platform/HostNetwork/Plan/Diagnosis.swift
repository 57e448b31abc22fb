import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Why a change failed.
package enum ChangeFailure: Error, Hashable, Sendable, CustomStringConvertible {
    case missingCapability
    case duplicate
    case missingProgram(String)
    /// The kernel's or the program's own message.
    case other(String)

    package var description: String {
        switch self {
        case .missingCapability: "the process lacks the capability CAP_NET_ADMIN"
        case .duplicate: "it exists already"
        case .missingProgram(let program): "\(program) is not installed"
        case .other(let message): message
        }
    }
}

extension DesiredState {
    /// Describes a host to which all possible changes have been applied.
    package func status(of host: HostState, failures: [HostChange: ChangeFailure] = [:])
        -> HostStatus
    {
        var status = HostStatus()
        status.isInterfaceDeleted = intent.isRunning && topology.mesh == nil
        status.outsideServers = outsideServers
        if let link = host.link(named: intent.interface) {
            let assigned = link.addresses.map(\.ip)
            status.lacksIPv6 = intent.addresses.contains {
                !$0.ip.isIPv4 && !assigned.contains($0.ip)
            }
        }
        status.hasOpenings =
            host.firewall?.hasOpenings(named: Opening.names(for: intent)) == true
            || !host.journal.claims.isDisjoint(
                with: Opening.names(for: intent).map(Journal.firewalldClaim))
        let isConfined = isConfined(on: host)
        for family in IPFamily.allCases {
            if !topology.uplinks(family).isEmpty { status.internet.insert(family.option) }
            let isEnabled = forwardingSysctls.allSatisfy {
                !$0.name.hasPrefix("net/\(family.rawValue)/") || host.sysctls[$0.name] == $0.value
            }
            if isConfined, isEnabled, canRoute { status.forwardable.insert(family.option) }
        }
        let explained = failures.map { explain($0.key, $0.value, among: failures, on: host) }
            .sorted { $0.text < $1.text }
        status.failures = (unsupported + explained).filter { $0.level >= .problem }.distinct
        let blocked = isConfined ? flows.flatMap { host.firewall?.findings(for: $0) ?? [] } : []
        status.findings = (unsupported + explained + findings + blocked).distinct
        for subnet in intent.forwarding?.subnets ?? [] where !blocked.isEmpty {
            let drops = flows.filter {
                !$0.isFromLAN && [$0.source, $0.destination].contains(subnet.lan)
            }
            .flatMap { host.firewall?.findings(for: $0) ?? [] }
            if drops.contains(where: { $0.level >= .problem }) {
                status.failingSubnets.insert(subnet.advertised)
            }
        }
        return status
    }

    private func explain(
        _ change: HostChange, _ failure: ChangeFailure,
        among failures: [HostChange: ChangeFailure], on host: HostState
    ) -> Diagnostic {
        let name = intent.interface
        if change.isIPv6, host.sysctls[Sysctl.disableIPv6(name)] != "0" {
            // A node works with IPv4 alone, but a tunnel's configuration demands its addresses.
            let isTunnel = intent.forwarding == nil
            let remedy = Remedy(
                host.sysctls[Sysctl.forwarding(.ipv6, "all")] == nil
                    ? .manual("boot a kernel that has IPv6, without the parameter ipv6.disable=1")
                    : .setPermanently([Sysctl(name: Sysctl.disableIPv6("all"), value: "0")]))
            return Diagnostic(
                .ipv6Disabled, isTunnel ? .problem : .note,
                "\(name) cannot use IPv6, because IPv6 is disabled on this machine",
                remedy: isTunnel ? remedy.or(.manual("remove IPv6 from the file")) : remedy)
        }
        if case .setSysctl(let sysctl) = change, Sysctl.replyMarks.contains(sysctl.name) {
            // Each of these yields the same finding.
            let failed = Sysctl.replyMarks.map { Sysctl(name: $0, value: sysctl.value) }
                .filter { failures[.setSysctl($0)] != nil }
            let first = failed.first ?? sysctl
            let traffic = first.name == Sysctl.inheritMark ? "TCP connections" : "pings"
            return Diagnostic(
                .inboundTCPBlocked,
                "\(traffic) from the Internet fail while this machine uses an exit node: "
                    + "cannot \(HostChange.setSysctl(first).action)",
                remedy: Remedy(.setPermanently(failed)).or(
                    .manual("set \(failed.count > 1 ? "them" : "it") from the host"),
                    "if this is a container"))
        }
        var action = change.action
        var cause = "\(failure)"
        let remedy: Remedy
        switch (failure, change) {
        case (.missingCapability, _):
            remedy = Remedy(.manual("run it as root"))
                .or(.manual("pass --cap-add NET_ADMIN"), "if it runs in a container")
        case (.missingProgram(let program), _):
            remedy = Remedy(.manual("install \(program)"))
        case (.duplicate, .addRoute(let route)):
            let others = host.routes.filter {
                $0.destination == route.destination && $0.table == route.table
            }
            let owner = topology.interfaces(of: others).min() ?? "another interface"
            cause = "\(owner) already has a route to that network"
            remedy = Remedy(
                .manual("remove that route, or do not send the network through \(name)"))
        case (_, .setSysctl(let sysctl)):
            // Each of these yields the same finding. The order matters: see `ForwardingPlan`.
            let failed = (sysctls + forwardingSysctls).filter {
                failures[.setSysctl($0)] != nil && !Sysctl.replyMarks.contains($0.name)
                    && subject(of: .setSysctl($0)) == subject(of: change)
            }
            let last = failed.last ?? sysctl
            if failed.count > 1 {
                action = "set the sysctl \(last.name) and \(failed.count - 1) more"
                cause = "\(failures[.setSysctl(last)] ?? failure)"
            }
            remedy = Remedy(.setPermanently(failed.isEmpty ? [sysctl] : failed)).or(
                .manual("set \(failed.count > 1 ? "them" : "it") from the host"),
                "if this is a container")
        case (_, .loadTables):
            cause += consequenceOfMissingTables(on: host)
            remedy = Remedy(
                .manual(
                    "check that the kernel supports nftables (CONFIG_NF_TABLES, "
                        + "CONFIG_NF_TABLES_IPV4 and CONFIG_NF_TABLES_IPV6)"))
        default: remedy = .readKernelLog
        }
        return Diagnostic(.hostChangeFailed, "cannot \(action): \(cause)", remedy: remedy).listed(
            under: subject(of: change))
    }

    private var routerSubject: FindingCode.Section? {
        guard let forwarding = intent.forwarding else { return nil }
        return forwarding.offersExit ? .exit : forwarding.subnets.isEmpty ? nil : .routes
    }

    private func consequenceOfMissingTables(on host: HostState) -> String {
        let isGuarded = host.tables.keys.contains(where: \.isIngress)
        return (routerSubject == nil ? "" : "; forwarding stays off, and nothing is advertised")
            + (intent.forwarding == nil || isGuarded
                ? "" : "; hosts on this machine's networks can reach its mesh addresses")
    }

    private func subject(of change: HostChange) -> FindingCode.Section {
        switch change {
        case .addRoute(let route) where route.table == PolicyRouting.exitTable: .exit
        case .addRoute(let route)
        where intent.forwarding != nil && intent.routes.contains(route.destination):
            .routes
        case .addRule where intent.exit != nil: .exit
        case .bringUp, .addAddress, .removeAddress, .addRoute, .removeRoute, .addRule, .removeRule:
            .interface
        case .setSysctl(let sysctl) where sysctl.name != Sysctl.validMark:
            routerSubject ?? .firewall
        case .loadTables, .setSysctl, .claim:
            intent.exit != nil ? .exit : routerSubject ?? .firewall
        case .deleteTable, .restoreSysctl, .open, .close, .release: .firewall
        }
    }
}

extension [Diagnostic] {
    fileprivate var distinct: [Diagnostic] {
        var seen: Set<String> = []
        return filter { seen.insert($0.text).inserted }
    }
}

extension HostChange {
    fileprivate var isIPv6: Bool {
        switch self {
        case .addAddress(let address, _): !address.ip.isIPv4
        case .addRoute(let route): route.destination.family == .ipv6
        default: false
        }
    }

    /// Completes the sentence "cannot ...".
    fileprivate var action: String {
        switch self {
        case .bringUp: "bring the interface up"
        case .addAddress(let address, _): "add the address \(address)"
        case .removeAddress(let address, _): "remove the address \(address)"
        case .addRoute(let route): "add a route to \(route.destination)"
        case .removeRoute(let route): "remove the route to \(route.destination)"
        case .addRule: "add a policy rule"
        case .removeRule: "remove a policy rule"
        case .loadTables: "install the firewall rules"
        case .deleteTable(let name): "delete the nftables table \(name)"
        case .setSysctl(let sysctl): "set the sysctl \(sysctl.name)"
        case .restoreSysctl(let name, _): "restore the sysctl \(name)"
        case .open(let words), .close(let words): "run `\(words.joined(separator: " "))`"
        case .claim, .release: "update the journal"
        }
    }
}
