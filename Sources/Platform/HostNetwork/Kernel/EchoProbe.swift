import Glibc
import NetAddress

/// One ICMP echo request (RFC 792, RFC 4443 section 4), on a raw socket of its own.
final class EchoProbe: Sendable {
    let host: IPAddress
    private let descriptor: Int32

    /// The socket also receives the host's other ICMP messages.
    private static let readLimit: Int = 32

    /// Sends the request. Returns `nil` if that fails, as without CAP_NET_RAW.
    init?(_ host: IPAddress) {
        let type = Int32(SOCK_RAW.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let opened =
            host.isIPv4
            ? socket(AF_INET, type, Int32(IPPROTO_ICMP))
            : socket(AF_INET6, type, Int32(IPPROTO_ICMPV6))
        guard opened >= 0 else { return nil }
        self.host = host
        descriptor = opened
        // A `sockaddr_in` or a `sockaddr_in6`, without a port.
        let family = sa_family_t(host.isIPv4 ? AF_INET : AF_INET6)
        var address: [UInt8] = withUnsafeBytes(of: family) { Array($0) }
        address += [UInt8](repeating: 0, count: host.isIPv4 ? 2 : 6) + host.bytes
        address += [UInt8](repeating: 0, count: 8)
        let status = address.withUnsafeBytes {
            connect(
                opened, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        // The kernel computes only the checksum of ICMPv6.
        let request: [UInt8] =
            host.isIPv4 ? [8, 0, 0xF7, 0xFF, 0, 0, 0, 0] : [128, 0, 0, 0, 0, 0, 0, 0]
        guard status == 0, send(opened, request, request.count, 0) > 0 else { return nil }
    }

    deinit { close(descriptor) }

    /// Whether an echo reply has arrived. Never blocks.
    func hasReply() -> Bool {
        var packet = [UInt8](repeating: 0, count: 64)
        for _ in 0..<Self.readLimit {
            let count = recv(descriptor, &packet, packet.count, 0)
            guard count > 0 else { return false }
            // Only an IPv4 socket includes the IP header.
            let start = host.isIPv4 ? Int(packet[0] & 0x0F) * 4 : 0
            if start < count, packet[start] == (host.isIPv4 ? 0 : 129) { return true }
        }
        return false
    }
}
