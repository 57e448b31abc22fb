import Glibc
import NetAddress

extension DatagramSocket {
    /// Configures the socket for link-local multicast: a hop limit of 255 (RFC 6762 section 11),
    /// loopback to other local processes, and no traffic from groups that other sockets joined.
    package func configureForMulticast() {
        let (ip, ip6) = (Int32(IPPROTO_IP), Int32(IPPROTO_IPV6))
        if localAddress.ip.isIPv4 {
            setOption(descriptor, ip, SocketOption.timeToLive, 255)
            setOption(descriptor, ip, SocketOption.multicastTTL, 255)
            setOption(descriptor, ip, SocketOption.multicastLoop, 1)
            setOption(descriptor, ip, SocketOption.multicastAll, 0)
        } else {
            setOption(descriptor, ip6, SocketOption.v6Hops, 255)
            setOption(descriptor, ip6, SocketOption.v6MulticastHops, 255)
            setOption(descriptor, ip6, SocketOption.v6MulticastLoop, 1)
            setOption(descriptor, ip6, SocketOption.v6MulticastAll, 0)
        }
    }

    /// Joins `group` on `interface`. An existing membership is not an error.
    package func join(_ group: IPAddress, on interface: UInt32) throws(SystemCallError) {
        let name =
            group.isIPv4 ? SocketOption.addMembership : SocketOption.v6AddMembership
        guard change(name, group, interface) || errno == EADDRINUSE else {
            throw SystemCallError("join \(group) on interface \(interface)")
        }
    }

    /// Reverses ``join(_:on:)``. Does nothing if the interface no longer exists.
    package func leave(_ group: IPAddress, on interface: UInt32) {
        let name =
            group.isIPv4 ? SocketOption.dropMembership : SocketOption.v6DropMembership
        _ = change(name, group, interface)
    }

    /// `ip_mreqn` is group, local address, interface; `ipv6_mreq` is group, interface.
    private func change(_ name: Int32, _ group: IPAddress, _ interface: UInt32) -> Bool {
        var request = group.bytes
        if group.isIPv4 { request += [0, 0, 0, 0] }
        withUnsafeBytes(of: interface) { request += $0 }
        let level = Int32(group.isIPv4 ? IPPROTO_IP : IPPROTO_IPV6)
        return setsockopt(descriptor, level, name, request, socklen_t(request.count)) == 0
    }
}
