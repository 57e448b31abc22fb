import LinuxIO
import NetAddress

/// The LANs on which another program's firewall drops inbound multicast DNS.
///
/// Announcements are not replies, so a firewall that accepts only replies hides every neighbor.
package struct MulticastBlock: Codable, Hashable, Sendable {
    /// The interfaces on which it is dropped in every address family.
    package var interfaces: [String]
    /// Whether the machine has a private network, and certainly receives it on none of them.
    package var isTotal: Bool
    /// The shell commands that let it pass.
    package var commands: [FirewallCommand]

    package init(interfaces: [String], isTotal: Bool, commands: [FirewallCommand]) {
        self.interfaces = interfaces
        self.isTotal = isTotal
        self.commands = commands
    }

    /// Reads the host. Returns `nil` if nothing is dropped, or the rules cannot be read. Blocks.
    ///
    /// - Parameter mesh: the name of the mesh interface.
    package static func observe(mesh: String) -> MulticastBlock? {
        let intent = HostIntent(interface: mesh)
        guard var host = try? HostState(readingFor: intent, Netlink()) else { return nil }
        host.firewall = HostFirewall.read()
        return MulticastBlock(on: host, mesh: mesh)
    }

    /// Returns `nil` if nothing is dropped.
    package init?(on host: HostState, mesh: String) {
        guard let firewall = host.firewall else { return nil }
        let links = HostTopology(host, HostIntent(interface: mesh)).multicastLinks
        var blocked: [String: [HostFirewall.Drop]] = [:]
        for link in links {
            let drops = Flow.multicastDNS(on: link, mesh: mesh).map(firewall.inputDrops)
            if !drops.contains(where: \.isEmpty) { blocked[link.name] = drops.flatMap { $0 } }
        }
        guard !blocked.isEmpty else { return nil }
        let names = blocked.keys.sorted()
        let drops = names.flatMap { blocked[$0] ?? [] }
        let lans = links.filter(\.isOnPrivateNetwork)
        var seen: Set<FirewallCommand> = []
        self.init(
            interfaces: names,
            isTotal: !lans.isEmpty
                && lans.allSatisfy { blocked[$0.name]?.allSatisfy(\.isCertain) == true },
            commands: drops.map(\.command).filter { seen.insert($0).inserted })
    }
}

extension NetworkInterface {
    /// A server with a public IPv4 address rarely has a peer on its link.
    fileprivate var isOnPrivateNetwork: Bool {
        addresses.allSatisfy { !$0.ip.isIPv4 || AddressRanges.site.cover(IPPrefix(host: $0.ip)) }
    }
}
