import LinuxIO
import NetAddress

/// The DNS server that this machine runs in addition to the node, such as Pi-hole or dnsmasq.
///
/// The node holds port 53 of the mesh addresses, so it reaches that server through loopback.
enum HostDNSServer {
    private static let ipv4: SocketAddress = SocketAddress(ip: .v4(0x7F00_0001), port: 53)
    private static let ipv6: SocketAddress = SocketAddress(ip: .v6(0, 1), port: 53)
    static let addresses: [SocketAddress] = [ipv4, ipv6]

    /// Returns the loopback address at which the server listens.
    ///
    /// - Parameter own: the node's listeners.
    static func find(besides own: [SocketAddress]) -> SocketAddress? {
        // Otherwise any user of this machine could respond to the members' queries.
        guard ipv4.port < DNSListener.firstUnprivilegedPort else { return nil }
        return [(ipv4, "udp"), (ipv6, "udp6")].first { address, name in
            let table = SystemFile.text("/proc/self/net/\(name)") ?? ""
            return !isOwn(address, own)
                && ListeningPorts.read(table, state: unconnected).contains(address.port)
        }?.0
    }

    /// The `st` column of an unconnected UDP socket.
    private static let unconnected: String = "07"
}
