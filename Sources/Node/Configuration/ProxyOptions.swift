import NetAddress

/// The proxy and port forwarding settings of a node without an interface.
package struct ProxyOptions: Hashable, Sendable {
    /// The listen address for SOCKS5 and HTTP CONNECT; `nil` disables the proxy.
    package var address: SocketAddress?
    /// A file with `USER:PASSWORD` for clients of ``address``.
    package var loginFile: String?
    /// The content of ``loginFile``, after it has been read.
    package var login: RedactedText?
    package var forwards: [PortForward] = []
    /// Loopback TCP ports that peers can reach at this machine's mesh addresses.
    package var servedPorts: [UInt16] = []

    static let privateAddress: SocketAddress = SocketAddress(ip: .v4(0x7F00_0001), port: 0)

    /// Whether the kernel selects the port, and only the node's user and root may connect.
    package var isPrivate: Bool { address == Self.privateAddress }

    /// Whether any setting requires the userspace TCP/IP stack.
    package var isWanted: Bool {
        address != nil || !forwards.isEmpty || !servedPorts.isEmpty
    }
}

/// A local port that forwards to a peer's port.
package struct PortForward: Hashable, Sendable, CustomStringConvertible {
    package var listen: SocketAddress
    package var target: HostAndPort

    package var description: String { "\(listen) to \(target)" }

    /// Parses `[ADDRESS:]PORT:HOST:HOSTPORT`, like `ssh -L`. The default address is 127.0.0.1.
    init?(_ text: String) {
        // The last two parts are the target; an IPv6 address in brackets has colons of its own.
        guard let portColon = text.lastIndex(of: ":") else { return nil }
        let front = text[..<portColon]
        let isBracketed = front.hasSuffix("]")
        let start = isBracketed ? front.lastIndex(of: "[") : front.lastIndex(of: ":")
        guard let start, start > text.startIndex else { return nil }
        let hostStart = isBracketed ? start : text.index(after: start)
        let separator = text.index(before: hostStart)
        guard text[separator] == ":", let target = hostAndPort(String(text[hostStart...])),
            let listen = loopbackOrAddress(String(text[..<separator]))
        else { return nil }
        self.listen = listen
        self.target = target
    }
}

/// Parses `ADDRESS:PORT`, or a port on 127.0.0.1.
func loopbackOrAddress(_ text: String) -> SocketAddress? {
    port(text).map { SocketAddress(ip: .v4(0x7F00_0001), port: $0) } ?? SocketAddress(text)
}
