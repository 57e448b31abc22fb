import LinuxIO

/// The node's own tables. The interface's name follows each prefix.
extension NFTable {
    static let mainPrefix: String = "edgevpn-swift-"
    static let exitPrefix: String = "edgevpn-exit-"
    static let ingressPrefix: String = "edgevpn-ingress-"
    static let zonePrefix: String = "edgevpn-zone-"
    static let prefixes: [String] = [zonePrefix, mainPrefix, exitPrefix, ingressPrefix]

    /// Whether a table with this name belongs to any node on this machine.
    static func isOwn(_ table: String) -> Bool { prefixes.contains { table.hasPrefix($0) } }

    /// The names of all tables that may belong to an interface.
    static func names(for interface: String) -> [String] { prefixes.map { $0 + interface } }
}

extension NFTable.Name {
    var isIngress: Bool { table.hasPrefix(NFTable.ingressPrefix) }
    var isZoneBlock: Bool { table.hasPrefix(NFTable.zonePrefix) }
}

/// The statements of each rule of a chain, for any address family.
typealias Rules = [[NFRule.Statement]]
