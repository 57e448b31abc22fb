import CNetlink
import Glibc

/// The messages in one netlink datagram (netlink(7)).
struct NetlinkMessages: Sequence, IteratorProtocol {
    private static let headerSize: Int = MemoryLayout<nlmsghdr>.size
    private var rest: ArraySlice<UInt8>

    init(_ datagram: ArraySlice<UInt8>) {
        rest = datagram
    }

    mutating func next() -> (type: UInt16, payload: ArraySlice<UInt8>)? {
        guard let length = rest.hostOrderInteger(at: 0, UInt32.self).map({ Int($0) }),
            let type = rest.hostOrderInteger(at: 4, UInt16.self), length >= Self.headerSize,
            length <= rest.count
        else { return nil }
        let payload = rest.prefix(length).dropFirst(Self.headerSize)
        rest = rest.dropFirst((length + 3) / 4 * 4)
        return (type, payload)
    }
}

/// A netlink request that libnl has no function for.
struct NetlinkRequest {
    let type: UInt16
    /// Must include `NLM_F_DUMP` or `NLM_F_ACK`, so that the response has an end.
    var flags: Int32
    let payload: [UInt8]

    /// More than a WireGuard device with ten thousand peers needs.
    private static let datagramLimit: Int = 4_096

    /// Sends the request and calls `body` with the payload of each message of the response.
    ///
    /// - Returns: 0, or the kernel's error number.
    func send(to family: Int32, _ body: (ArraySlice<UInt8>) -> Void) -> Int32 {
        Self.send([self], to: family, body)
    }

    private var encoded: [UInt8] {
        var header = nlmsghdr()
        header.nlmsg_len = UInt32(MemoryLayout<nlmsghdr>.size + payload.count)
        header.nlmsg_type = type
        header.nlmsg_flags = UInt16(NLM_F_REQUEST | flags)
        return withUnsafeBytes(of: header) { Array($0) } + payload
    }

    /// Sends several requests in one datagram, and reads up to the first error or acknowledgment.
    static func send(_ requests: [Self], to family: Int32, _ body: (ArraySlice<UInt8>) -> Void)
        -> Int32
    {
        let socket = Glibc.socket(
            AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), family)
        guard socket >= 0 else { return errno }
        defer { close(socket) }
        var timeout = timeval(tv_sec: 1, tv_usec: 0)
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        let bytes = requests.flatMap(\.encoded)
        if requests.count > 1 {
            // The datagram must fit into the send buffer.
            var size = Int32(clamping: bytes.count)
            setsockopt(
                socket, SOL_SOCKET, SO_SNDBUFFORCE, &size, socklen_t(MemoryLayout<Int32>.size))
        }
        guard Glibc.send(socket, bytes, bytes.count, 0) == bytes.count else { return errno }
        var buffer = [UInt8](repeating: 0, count: 32_768)
        // A WireGuard device dump contains the private key.
        defer { explicit_bzero(&buffer, buffer.count) }
        for _ in 0..<Self.datagramLimit {
            let count = recv(socket, &buffer, buffer.count, 0)
            guard count > 0 else { return errno }
            for (type, payload) in NetlinkMessages(buffer[..<count]) {
                guard type != NLMSG_ERROR, type != NLMSG_DONE else {
                    return 0 &- (payload.hostOrderInteger(at: 0, Int32.self) ?? 0)
                }
                body(payload)
            }
        }
        return EMSGSIZE
    }
}
