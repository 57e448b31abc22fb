import LinuxIO
import NetAddress

extension HostState {
    /// Reads everything but the packet filter.
    init(readingFor intent: HostIntent, _ netlink: Netlink) throws(NetlinkError) {
        self.init()
        links = try netlink.interfaces()
        routes = try netlink.routes(includingLocal: true)
        rules = try netlink.rules()
        journal = Journal(of: intent)
        var names = IPFamily.allCases.map { Sysctl.forwarding($0, "all") }
        names += Sysctl.replyMarks
        names += [
            Sysctl.validMark, Sysctl.disableIPv6(intent.interface), Sysctl.acceptRA("default"),
        ]
        names += links.flatMap { [Sysctl.forwarding(.ipv4, $0.name), Sysctl.acceptRA($0.name)] }
        let standby = standbyUplinks
        if !standby.isEmpty { names += (["all"] + standby).map(Sysctl.reversePathFilter) }
        for name in names { sysctls[name] = Sysctl.read(name) }
        guard intent.exit != nil else { return }
        leases = Set(try netlink.addresses(onlyLeased: true).values.joined())
        // Any public address serves, since this is only a lookup in the routing tables.
        for network in prefixes("1.0.0.0 2001:1::") {
            internetInterfaces[network.family] = netlink.interface(towards: network.address)
        }
    }
}

extension Sysctl {
    /// Returns `nil` if there is no such parameter.
    static func read(_ name: String) -> String? {
        SystemFile.text("/proc/sys/\(name)")?.split(whereSeparator: \.isWhitespace).first
            .map(String.init)
    }
}

extension HostFirewall {
    /// The tables of iptables that can drop a packet.
    private static let filterTables: [String] = ["raw", "mangle", "filter"]

    /// Reads the rules with nft and iptables. Returns `nil` if neither can show them.
    package static func read() -> HostFirewall? {
        var firewall = HostFirewall()
        let ruleset = listRuleset()
        var isKnown = ruleset != nil
        let existing = NFTable.allNames().map(\.description)
        var readThroughIPTables: Set<String> = []
        for (family, program) in [("ip", "iptables"), ("ip6", "ip6tables")] {
            let usesNFT =
                ChildCommand.find(program).flatMap(SystemFile.realPath)?.contains("nft") == true
            var sources = legacyTables(family).map { (usesNFT ? "\(program)-legacy" : program, $0) }
            if usesNFT {
                sources += filterTables.filter {
                    existing.contains("\(family) \($0)")
                }
                .map { (program, $0) }
            }
            for (source, table) in sources {
                guard let text = output(of: [source, "-w", "-t", table, "-S"]) else { continue }
                firewall.read(iptables: text, program: source, table: table)
                if usesNFT, source == program { readThroughIPTables.insert("\(family) \(table)") }
                isKnown = true
            }
        }
        firewall.read(nftables: ruleset ?? "", except: readThroughIPTables) {
            output(of: ["nft", "list", "map"] + $0)
        }
        // Debian installs /etc/nftables.conf, but does not enable the service that loads it.
        let loadsNFTables = [
            "/etc/systemd/system/sysinit.target.wants/nftables.service",
            "/etc/systemd/system/multi-user.target.wants/nftables.service",
            "/etc/runlevels/boot/nftables", "/etc/runlevels/default/nftables",
        ].contains { FileStamp($0) != nil }
        for path in FirewallCommand.savedRulePaths where loadsNFTables || !path.contains("nftables")
        {
            firewall.savedRules[path] = SystemFile.text(path)
        }
        return isKnown ? firewall : nil
    }

    /// Does not run nft if it would list only the node's own tables, which the parser skips.
    private static func listRuleset() -> String? {
        guard ChildCommand.find("nft") != nil else { return nil }
        if NFTable.allNamesSatisfy({ NFTable.isOwn($0.table) }) { return "" }
        // Old versions have no -t, which leaves out the elements of sets.
        return output(of: ["nft", "-a", "-t", "list", "ruleset"])
            ?? output(of: ["nft", "-a", "list", "ruleset"])
    }

    /// Legacy iptables sends no events.
    static var usesLegacyTables: Bool { ["ip", "ip6"].contains { !legacyTables($0).isEmpty } }

    /// Listing a legacy table that does not exist would create it.
    private static func legacyTables(_ family: String) -> [String] {
        let names = SystemFile.text("/proc/net/\(family)_tables_names") ?? ""
        return filterTables.filter { names.contains($0) }
    }
}

private func output(of command: [String]) -> String? {
    // More than the rules of a Kubernetes node with ten thousand Services.
    ChildCommand.output(of: command, limit: 32 << 20)
}
