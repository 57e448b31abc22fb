import LinuxIO
import NetAddress

/// The UDP and TCP sockets of one address of the DNS server.
final class DNSListener: Sendable {
    let datagrams: DatagramSocket
    /// `nil` when TCP is left to the host's own DNS server.
    let streams: StreamListener?
    private let steering: SocketSteering?

    var localAddress: SocketAddress { datagrams.localAddress }

    private init(
        _ datagrams: DatagramSocket, _ streams: StreamListener?, _ steering: SocketSteering?
    ) {
        self.datagrams = datagrams
        self.streams = streams
        self.steering = steering
    }

    /// Binds `address` so that no other socket can.
    static func exclusive(_ address: SocketAddress) throws(SystemCallError) -> DNSListener {
        let datagrams = try DatagramSocket(boundTo: address)
        // With port 0, TCP uses the port that was assigned to UDP.
        return DNSListener(datagrams, try StreamListener(boundTo: datagrams.localAddress), nil)
    }

    /// Listens on `address` and still lets the host's own DNS server bind port 53.
    ///
    /// UDP sockets can share a port, but a TCP listener blocks every wildcard listener on its port. So
    /// TCP listens on an ephemeral port, and the kernel steers both protocols to these sockets.
    ///
    /// - Parameter warn: called when the host's DNS server or this one loses something.
    static func shared(
        _ address: SocketAddress, warn: (String) -> Void
    ) throws(SystemCallError) -> DNSListener {
        // Any process that may bind a shared port can send forged responses from it.
        guard address.port < firstUnprivilegedPort else {
            if let server = installedServer {
                warn(
                    "\(server) cannot bind port 53 on all addresses: any user may bind that port here, "
                        + "so the node does not share \(address); run "
                        + "`sysctl net.ipv4.ip_unprivileged_port_start=54` and restart the node, or "
                        + "exclude the mesh interface from \(server)")
            }
            return try exclusive(address)
        }
        let cause: SystemCallError
        do throws(SystemCallError) {
            return try steered(address)
        } catch {
            cause = error
        }
        guard let server = installedServer else { return try exclusive(address) }
        let datagrams = try DatagramSocket(boundTo: address, sharesPort: true)
        warn(
            "DNS on \(address) uses UDP only, so that \(server) can bind TCP port 53 (\(cause)); "
                + "sharing TCP requires Linux 5.9 and CAP_BPF")
        return DNSListener(datagrams, nil, nil)
    }

    private static func steered(_ address: SocketAddress) throws(SystemCallError) -> DNSListener {
        let datagrams = try DatagramSocket(boundTo: address, sharesPort: true)
        let streams = try StreamListener(boundTo: SocketAddress(ip: address.ip, port: 0))
        let steering = try SocketSteering(datagrams: datagrams, streams: streams)
        return DNSListener(datagrams, streams, steering)
    }

    /// Applies to IPv6 as well.
    static var firstUnprivilegedPort: Int {
        let text = SystemFile.text("/proc/sys/net/ipv4/ip_unprivileged_port_start") ?? ""
        return Int(text.prefix(while: \.isNumber)) ?? 1024
    }

    private static var installedServer: String? {
        ["dnsmasq", "unbound", "named"].first { ChildCommand.find($0) != nil }
    }
}
