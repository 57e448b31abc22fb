import MeshBase
import NetAddress

/// Parses what a proxy client sends before it is connected: SOCKS5 (RFC 1928), HTTP's CONNECT (RFC 9110
/// section 9.3.6), or the head of an `http://` request. The first byte selects the protocol.
///
/// ``append(_:)`` takes what arrived, and ``next()`` says what to do about it until it says `wait`. After
/// `connect`, ``answer(_:)`` has the words for what came of it.
package struct ProxyHandshake: Sendable {
    package enum Step: Hashable, Sendable {
        /// The client has more to say.
        case wait
        /// Send these bytes and ask again.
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

    /// Bytes in a handshake or an HTTP head. Cookies and tokens can take tens of kilobytes.
    package static let inputLimit = 65_536

    /// - Parameter login: what clients have to know; `nil` lets everybody in.
    package init(login: ProxyLogin? = nil) {
        self.login = login
    }

    package mutating func append(_ bytes: some Sequence<UInt8>) {
        input += bytes
    }

    /// How many more bytes it takes.
    package var room: Int { max(ProxyHandshake.inputLimit - input.count, 0) }

    /// What the client said behind its request, for the other end.
    package var rest: [UInt8] { input }

    package mutating func next() -> Step {
        switch stage {
        case .greeting:
            guard let first = input.first else { return .wait }
            if first == SOCKS.version { return readMethods() }
            // A method of HTTP is a word in capitals.
            return (65...90).contains(first) ? readHead() : .refuse([])
        case .login: return readLogin()
        case .request: return readRequest()
        case .answering: return .wait
        }
    }

    /// What the client is told of its connection. After anything but `connected` it is closed.
    package func answer(_ outcome: ProxyOutcome) -> [UInt8] {
        guard case .answering(let isHTTP) = stage else { return [] }
        return isHTTP ? httpAnswer(outcome) : SOCKS.reply(outcome.socksCode)
    }
}

/// Where a client wants to go.
package struct ProxyTarget: Hashable, Sendable {
    package enum Host: Hashable, Sendable {
        case address(IPAddress)
        case name(String)
    }

    package var host: Host
    package var port: UInt16

    /// Takes an address in text or a name.
    package init(host: String, port: UInt16) {
        self.host = IPAddress(host).map { .address($0) } ?? .name(host)
        self.port = port
    }

    package init(_ address: IPAddress, port: UInt16) {
        host = .address(address)
        self.port = port
    }
}

/// What came of a client's wish.
package enum ProxyOutcome: Hashable, Sendable, CaseIterable {
    case connected
    /// The machine is there, and nothing listens on the port.
    case refused
    case silent
    case unknownName
    /// The proxy leads to members alone.
    case outside
}

/// A user name and a password for the proxy (RFC 1929; RFC 7617 in HTTP).
package struct ProxyLogin: Hashable, Sendable {
    let user: [UInt8]
    let password: [UInt8]

    /// Takes `USER:PASSWORD`, each of 1 to 255 bytes.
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

    /// - Parameter credentials: what stands behind `Basic`.
    func admits(basic credentials: Substring) -> Bool {
        isSame(Array(credentials.utf8), Array((user + [UInt8(ascii: ":")] + password).base64.utf8))
    }

    /// Takes as long for every wrong answer of the right length.
    private func isSame(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        first.count == second.count
            && zip(first, second).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
