import LinuxIO
import MeshBase
import NetAddress

/// What another program's firewall drops of the traffic that this machine sends.
package struct OutputBlock: Codable, Hashable, Sendable {
    private struct Drop: Codable, Hashable, Sendable {
        let chain: String
        let commands: [FirewallCommand]
        /// Whether the operator has accepted a part of the interface's traffic.
        let isSelective: Bool
    }

    private let port: UInt16
    private var connections: Drop?
    private var tunnels: Drop?

    /// Reads the host. Returns `nil` if the rules cannot be read. Blocks.
    package static func observe(mesh: String?, port: UInt16) -> OutputBlock? {
        let intent = HostIntent(interface: mesh ?? "")
        guard var host = try? HostState(readingFor: intent, Netlink()) else { return nil }
        host.firewall = HostFirewall.read()
        return OutputBlock(on: host, mesh: mesh, port: port)
    }

    /// - Parameters:
    ///   - mesh: the name of the mesh interface; `nil` without one.
    ///   - port: the node's UDP port.
    package init?(on host: HostState, mesh: String?, port: UInt16) {
        guard let firewall = host.firewall else { return nil }
        self.port = port
        connections = mesh.flatMap { Self.drop(of: .output(to: $0), by: firewall) }
        let links = host.links.filter { $0.isUp && !$0.isLoopback && $0.name != mesh }
        let drops = links.map {
            Self.drop(of: .output(fromUDPPort: port, on: $0.name), by: firewall)
        }
        if !drops.contains(nil) { tunnels = drops.first ?? nil }
    }

    /// Only IPv4 decides, because many firewalls drop all IPv6 on purpose.
    private static func drop(of flow: Flow, by firewall: HostFirewall) -> Drop? {
        var ipv4 = flow
        ipv4.family = .ipv4
        let decisive = firewall.outputDrops(of: ipv4)
        guard let chain = decisive.first?.chain else { return nil }
        let drops = firewall.outputDrops(of: flow)
        let missed = decisive.filter { drop in
            !drops.contains { $0.chain.table == drop.chain.table }
        }
        var seen: Set<FirewallCommand> = []
        return Drop(
            chain: chain.description,
            commands: (missed + drops).map(\.command).filter { seen.insert($0).inserted },
            isSelective: firewall.hasRule(forOutput: flow.output ?? "", near: chain))
    }

    /// - Parameter hasPeer: whether a peer is online, which shows that the firewall allows enough
    ///   of the node's own packets.
    package func findings(hasPeer: Bool) -> [Diagnostic] {
        var findings: [Diagnostic] = []
        if let connections {
            findings.append(
                finding(
                    connections, connections.isSelective ? .note : .problem,
                    "outbound connections to the mesh"))
        }
        // The firewall may list the ports of the peers, and those may be off.
        if let tunnels, !hasPeer {
            findings.append(finding(tunnels, .note, "the node's outbound UDP from port \(port)"))
        }
        return findings
    }

    private func finding(_ drop: Drop, _ level: Diagnostic.Level, _ traffic: String) -> Diagnostic {
        Diagnostic(
            .outputBlocked, level,
            "this machine's firewall drops \(traffic), except to the ports that it lists: "
                + drop.chain,
            remedy: Remedy(running: drop.commands, nodeCanOpen: false)
        ).listed(under: .firewall)
    }
}
