import Glibc
import NetAddress

/// A part of the kernel's networking that the kernels of some boards are built without.
package enum KernelFeature: Hashable, Comparable, CaseIterable, Sendable {
    case ipv4PolicyRouting, ipv6PolicyRouting
    /// One nftables table for both address families.
    case inetTables
    case connectionTracking, connectionMarks, nat, masquerading
    /// The expression that tests whether an address is local.
    case fib

    package static func policyRouting(_ family: IPFamily) -> KernelFeature {
        family == .ipv4 ? .ipv4PolicyRouting : .ipv6PolicyRouting
    }

    /// The option in the kernel's build configuration.
    package var option: String {
        switch self {
        case .ipv4PolicyRouting: "CONFIG_IP_MULTIPLE_TABLES"
        case .ipv6PolicyRouting: "CONFIG_IPV6_MULTIPLE_TABLES"
        case .inetTables: "CONFIG_NF_TABLES_INET"
        case .connectionTracking: "CONFIG_NFT_CT"
        case .connectionMarks: "CONFIG_NF_CONNTRACK_MARK"
        case .nat: "CONFIG_NFT_NAT"
        case .masquerading: "CONFIG_NFT_MASQ"
        case .fib: "CONFIG_NFT_FIB_INET"
        }
    }

    /// Probes the kernel, which may load a module but changes nothing else. Returns `false` if the
    /// probe cannot tell, so that the real request reports its own error.
    package func isMissing() -> Bool {
        switch self {
        case .ipv4PolicyRouting: !Netlink.supportsRules(.ipv4)
        case .ipv6PolicyRouting: !Netlink.supportsRules(.ipv6)
        case .inetTables: Self.rejects(.accept, in: .inet)
        case .connectionTracking: Self.rejects(.connection(.new))
        case .connectionMarks:
            Self.rejects(.connectionMark(1)) && !Self.connectionTracking.isMissing()
        case .nat: Self.rejects(.translate(.source, to: IPPrefix(host: .v4(1))), kind: .nat)
        case .masquerading: Self.rejects(.masquerade, kind: .nat)
        case .fib: Self.rejects(.localAddress(.destination), in: .inet, hook: .prerouting)
        }
    }

    private static func rejects(
        _ statement: NFRule.Statement, in family: NFTable.Family = .ip,
        kind: NFTable.Chain.Kind = .filter, hook: NFTable.Chain.Hook = .postrouting
    ) -> Bool {
        func check(_ family: NFTable.Family, _ kind: NFTable.Chain.Kind, _ rule: NFRule.Statement)
            -> Int32
        {
            let chain = NFTable.Chain(
                "probe", kind, hook: hook, priority: 0, for: [.ipv4], [[rule]])
            var transaction = NFTransaction()
            transaction.add(NFTable(family, "edgevpn-probe", [chain]), comment: "")
            return transaction.check()
        }
        return [ENOENT, EOPNOTSUPP, EAFNOSUPPORT].contains(check(family, kind, statement))
            && check(.ip, .filter, .accept) == 0
    }
}

extension NFTable {
    /// What the kernel needs to load the table.
    package var features: Set<KernelFeature> {
        var features = Set(chains.flatMap(\.rules).flatMap(\.statements).flatMap(\.features))
        if chains.contains(where: { $0.kind == .nat }) { features.insert(.nat) }
        if name.family == .inet { features.insert(.inetTables) }
        return features
    }
}

extension NFRule.Statement {
    package var features: [KernelFeature] {
        switch self {
        case .localAddress: [.fib]
        case .connection: [.connectionTracking]
        case .connectionMark, .saveMark, .restoreMark: [.connectionTracking, .connectionMarks]
        case .translate: [.nat]
        case .masquerade: [.nat, .masquerading]
        case .interface, .address, .port, .neighborDiscovery, .mark, .accept, .drop, .clampMSS,
            .setMark, .notUDP, .otherUDPPort, .udpText:
            []
        }
    }
}
