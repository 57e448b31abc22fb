import Configuration
import NetAddress

/// The tables of the packet filter on a machine that reaches the Internet through a member, in the language
/// of nft.
package struct ExitRuleset: Sendable {
    let interface: String
    private let port: UInt16
    private let listensTLS: Bool
    private let policy: PolicyRouting
    /// Servers that are asked as they are; `nil` where this node answers no names.
    private let nameServers: [IPAddress]?

    /// - Parameters:
    ///   - interface: the mesh's.
    ///   - port: of the mesh's datagrams.
    ///   - listensTLS: whether members come to port 443 as well.
    package init(
        interface: String, port: UInt16, listensTLS: Bool = false, mark policy: PolicyRouting,
        nameServers: [IPAddress]?
    ) {
        self.interface = interface
        self.port = port
        self.listensTLS = listensTLS
        self.policy = policy
        self.nameServers = nameServers
    }

    static func tableName(_ interface: String) -> String { "edgevpn-exit-\(interface)" }

    /// Replaces all tables in one step.
    ///
    /// - Parameters:
    ///   - ipv4: this machine's in the mesh, where its name server answers.
    ///   - ipv6: the same.
    package func script(ipv4: IPAddress?, ipv6: IPAddress) -> String {
        let name = Self.tableName(interface)
        let streams = listensTLS ? "{ \(port), 443 }" : "\(port)"
        // The exit node is this machine's, and not its guests', whose packets come and would go by the mesh.
        let passing = [true, false].map {
            "    iifname \"\(interface)\" oifname \"\(interface)\" "
                + "\(RouteRuleset.internet(ipv4: $0)) drop\n"
        }.joined()
        // Sources of IPv6 are checked by the packet threads: there `fib` of some kernels finds the main
        // table's default route, and would drop every answer.
        let guardian = """
            table inet \(name) {
              chain raw { type filter hook prerouting priority -300
                iifname "\(interface)" meta nfproto ipv4 fib saddr oifname != "\(interface)" drop
              }
            \(policy.chains)
              chain members { type filter hook prerouting priority -149
                iifname != "\(interface)" udp dport \(port) meta mark set \(policy.mark)
                iifname != "\(interface)" tcp dport \(streams) meta mark set \(policy.mark)
              }
              chain forward { type filter hook forward priority -150
            \(passing)    oifname "\(interface)" tcp flags syn tcp option maxseg size set rt mtu
              }
            }
            """
        return [("inet", guardian), ("ip", names(ipv4)), ("ip6", names(ipv6))]
            .map { family, table in
                "table \(family) \(name)\ndelete table \(family) \(name)\n\(table)\n"
            }.joined()
    }

    /// A router on the local network would pass questions on to its provider. They are answered here, and
    /// so by the member.
    private func names(_ address: IPAddress?) -> String {
        guard let address, let nameServers else { return "" }
        let family = address.isIPv4 ? "ip" : "ip6"
        let chosen = nameServers.filter { $0.isIPv4 == address.isIPv4 }
            .map { "    \(family) daddr \($0) accept" }
        return """
            table \(family) \(Self.tableName(interface)) {
              chain names { type nat hook output priority -100
                meta mark \(policy.mark) accept
                oifname { "lo", "\(interface)" } accept
            \((chosen + ["udp", "tcp"].map { "    \($0) dport 53 dnat to \(address)" })
                .joined(separator: "\n"))
              }
            }
            """
    }
}
