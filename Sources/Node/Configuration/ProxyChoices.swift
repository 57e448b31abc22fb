import NetAddress

/// How programs of a machine without a device reach members, and members reach its programs.
package struct ProxyChoices: Hashable, Sendable {
    /// Where SOCKS5 and HTTP CONNECT are taken; `nil` for nowhere.
    package var address: SocketAddress?
    /// A file with `USER:PASSWORD` for clients of ``address``.
    package var loginFile: String?
    /// What is in it, once it was read.
    package var login: RedactedText?
    package var forwards: [PortForward] = []
    /// TCP ports of this machine's loopback that members reach on its mesh addresses.
    package var servedPorts: [UInt16] = []

    /// Whether anything is asked for that needs a TCP/IP stack in this process.
    package var isWanted: Bool {
        address != nil || !forwards.isEmpty || !servedPorts.isEmpty
    }
}

/// A port of this machine that leads to a port of a member.
package struct PortForward: Hashable, Sendable, CustomStringConvertible {
    package var listen: SocketAddress
    package var target: HostAndPort

    package var description: String { "\(listen) to \(target)" }

    /// `[ADDRESS:]PORT:HOST:HOSTPORT`, as `ssh -L` takes it; without an address it is 127.0.0.1.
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

/// `ADDRESS:PORT`, or a port of 127.0.0.1.
func loopbackOrAddress(_ text: String) -> SocketAddress? {
    port(text).map { SocketAddress(ip: .v4(0x7F00_0001), port: $0) } ?? SocketAddress(text)
}
