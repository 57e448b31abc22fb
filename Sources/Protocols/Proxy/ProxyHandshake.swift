import MeshBase
import NetAddress

/// Parses the handshake of a proxy client: SOCKS5 (RFC 1928), HTTP CONNECT (RFC 9110 section
/// 9.3.6), or the head of an `http://` request. The first byte selects the protocol.
///
/// Pass received bytes to ``append(_:)``, then call ``next()`` until it returns `wait`. After
/// `connect`, ``answer(_:)`` returns the response that reports the result.
package struct ProxyHandshake: Sendable {
    package enum Step: Hashable, Sendable {
        /// More input is needed.
        case wait
        /// Send these bytes and call `next()` again.
        case reply([UInt8])
        case connect(ProxyTarget)
        /// Send these bytes and close.
        case refuse([UInt8])
    }

    enum Stage: Sendable {
        case greeting, login, request
        case answering(isHTTP: Bool)
    }

    let login: ProxyLogin?
    var stage = Stage.greeting
    var input: [UInt8] = []
    /// How many bytes of `input` were searched for the end of an HTTP head.
    var searched = 0
    /// The request to forward after `connect`; `nil` if the client requested a tunnel.
    package internal(set) var exchange: HTTPExchange?

    /// The maximum size of a handshake or an HTTP head. Cookies and tokens can take tens of
    /// kilobytes.
    package static let inputLimit = 65_536

    /// - Parameter login: the required credentials; `nil` disables authentication.
    package init(login: ProxyLogin? = nil) {
        self.login = login
    }

    package mutating func append(_ bytes: some Sequence<UInt8>) {
        input += bytes
    }

    /// How many more bytes the buffer accepts.
    package var room: Int { max(ProxyHandshake.inputLimit - input.count, 0) }

    /// The data that the client sent after its request, to forward to the target.
    package var rest: [UInt8] { input }

    package mutating func next() -> Step {
        switch stage {
        case .greeting:
            guard let first = input.first else { return .wait }
            if first == SOCKS.version { return readMethods() }
            // An HTTP method starts with an uppercase letter.
            return (65...90).contains(first) ? readHead() : .refuse([])
        case .login: return readLogin()
        case .request: return readRequest()
        case .answering: return .wait
        }
    }

    /// Returns the response for the client. Close the connection after any outcome but `connected`.
    package func answer(_ outcome: ProxyOutcome) -> [UInt8] {
        guard case .answering(let isHTTP) = stage else { return [] }
        return isHTTP ? httpResponse(outcome) : SOCKS.reply(outcome.socksCode)
    }
}

/// The destination that a client requested.
package struct ProxyTarget: Hashable, Sendable {
    package enum Host: Hashable, Sendable {
        case address(IPAddress)
        case name(String)
    }

    package var host: Host
    package var port: UInt16

    /// - Parameter host: an IP address or a hostname.
    package init(host: String, port: UInt16) {
        self.host = IPAddress(host).map { .address($0) } ?? .name(host)
        self.port = port
    }

    package init(_ address: IPAddress, port: UInt16) {
        host = .address(address)
        self.port = port
    }
}

/// The result of connecting to the target.
package enum ProxyOutcome: Error, Hashable, Sendable, CaseIterable {
    case connected
    /// The machine is reachable, but nothing listens on the port.
    case refused
    case silent
    case unknownName
    /// The target is not a member of the mesh.
    case outside
}

/// A user name and a password for the proxy (RFC 1929; RFC 7617 in HTTP).
package struct ProxyLogin: Hashable, Sendable {
    let user: [UInt8]
    let password: [UInt8]

    /// Parses `USER:PASSWORD`, where each part has 1 to 255 bytes.
    package init?(_ text: String) {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else { return nil }
        (user, password) = (Array(parts[0].utf8), Array(parts[1].utf8))
        guard (1...255).contains(user.count), (1...255).contains(password.count) else {
            return nil
        }
    }

    func admits(user: [UInt8], password: [UInt8]) -> Bool {
        let isUser = isSame(user, self.user)
        return isSame(password, self.password) && isUser
    }

    /// - Parameter credentials: the Base64 text after `Basic`.
    func admits(basic credentials: Substring) -> Bool {
        isSame(Array(credentials.utf8), Array((user + [UInt8(ascii: ":")] + password).base64.utf8))
    }

    /// Compares in constant time if the lengths are equal.
    private func isSame(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        first.count == second.count
            && zip(first, second).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
