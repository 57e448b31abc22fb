import CLinux
import Glibc
import MeshBase
import NetAddress

/// Resolves hostnames with the system resolver (getaddrinfo(3)).
package enum HostResolver {
    /// Call it before starting threads. Restricts a static binary to /etc/hosts and DNS, because
    /// the machine's other NSS modules (nsswitch.conf(5)) are built for a different C library.
    package static func prepareProcess() { clinux_prepare_names() }

    /// Returns the addresses of `host` in the system's order of preference, or none if it does not
    /// resolve. IP literals bypass the resolver. May block for seconds.
    package static func addresses(of host: String, port: UInt16) -> [SocketAddress] {
        if let literal = IPAddress(host) { return [SocketAddress(ip: literal, port: port)] }
        var hints = addrinfo()
        hints.ai_family = AF_UNSPEC
        hints.ai_socktype = Int32(SOCK_DGRAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, String(port), &hints, &list) == 0 else { return [] }
        defer { freeaddrinfo(list) }
        var result: [SocketAddress] = []
        var next = list
        while let entry = next?.pointee {
            if let found = socketAddress(entry), !result.contains(found) { result.append(found) }
            next = entry.ai_next
        }
        return result
    }

    private static func socketAddress(_ entry: addrinfo) -> SocketAddress? {
        guard let raw = entry.ai_addr else { return nil }
        return SocketAddress(
            sockaddr: UnsafeRawBufferPointer(start: raw, count: Int(entry.ai_addrlen)))
    }
}
