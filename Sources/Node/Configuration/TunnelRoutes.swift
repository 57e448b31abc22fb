import NetAddress

/// The routes that send traffic into a tunnel, following wg-quick(8).
///
/// A default route, or any prefix that contains a peer's endpoint, would route the tunnel's own
/// datagrams into the tunnel. Such prefixes go into a separate table. All packets without the
/// tunnel's mark use that table, after the main table's more specific routes.
package struct TunnelRoutes: Hashable, Sendable {
    /// Prefixes in the main table.
    package private(set) var main: [IPPrefix] = []
    /// Prefixes in the table ``number``.
    package private(set) var others: [IPPrefix] = []
    package private(set) var number: UInt32 = 0
    /// SO_MARK of the tunnel's datagrams; 0 for none.
    package private(set) var mark: UInt32
    /// Whether policy rules select the table ``number``.
    package private(set) var hasRules = false

    /// The first mark that wg-quick(8) tries.
    private static let defaultMark: UInt32 = 51_820
    private static let mainTable: UInt32 = 254

    /// - Parameter endpoints: the peers' known endpoint addresses.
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
            let wouldLoop = { (block: IPPrefix) in
                block.length == 0 || endpoints.contains { block.contains($0) }
            }
            others = blocks.filter(wouldLoop)
            main = blocks.filter { !wouldLoop($0) }
            guard !others.isEmpty else { return }
            if mark == 0 { mark = Self.defaultMark }
            number = mark
            hasRules = true
        }
    }
}
