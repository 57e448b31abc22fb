import NetAddress

/// How what is for a tunnel's peers gets into it, by the rules of wg-quick(8).
///
/// A default route, and any block that holds the way to a peer itself, would send the tunnel's own datagrams
/// into the tunnel. Such blocks get a table of their own. Everything looks there after the more specific routes of the
/// main table, but for datagrams that bear the tunnel's mark.
package struct TunnelRoutes: Hashable, Sendable {
    /// Blocks in the main table.
    package private(set) var main: [IPPrefix] = []
    /// Blocks in the table ``number``.
    package private(set) var others: [IPPrefix] = []
    package private(set) var number: UInt32 = 0
    /// SO_MARK of the tunnel's datagrams; 0 for none.
    package private(set) var mark: UInt32
    /// Whether rules lead to the table ``number``.
    package private(set) var hasRules = false

    /// What wg-quick(8) begins with.
    private static let usualMark: UInt32 = 51_820
    private static let mainTable: UInt32 = 254

    /// - Parameter endpoints: where peers are, as far as it is known.
    package init(_ configuration: TunnelConfiguration, endpoints: [IPAddress]) {
        mark = configuration.firewallMark
        let blocks = configuration.peers.flatMap(\.allowedIPs)
        switch configuration.routing {
        case .off: return
        case .table(Self.mainTable): main = blocks
        case .table(let table):
            others = blocks
            number = table
        case .automatic:
            let leadsAstray = { (block: IPPrefix) in
                block.length == 0 || endpoints.contains { block.contains($0) }
            }
            others = blocks.filter(leadsAstray)
            main = blocks.filter { !leadsAstray($0) }
            guard !others.isEmpty else { return }
            if mark == 0 { mark = Self.usualMark }
            number = mark
            hasRules = true
        }
    }
}
