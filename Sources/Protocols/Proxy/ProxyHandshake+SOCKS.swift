import NetAddress

/// Constants from RFC 1928 and RFC 1929.
enum SOCKS {
    static let version: UInt8 = 5
    static let openMethod: UInt8 = 0
    static let passwordMethod: UInt8 = 2
    static let noMethod: UInt8 = 0xFF
    static let loginVersion: UInt8 = 1
    static let connect: UInt8 = 1
    static let ipv4: UInt8 = 1
    static let name: UInt8 = 3
    static let ipv6: UInt8 = 4
    static let unknownCommand: UInt8 = 7
    static let unknownAddressType: UInt8 = 8

    /// Returns a reply with a zero bound address, as most proxies do. Clients have no use for it.
    static func reply(_ code: UInt8) -> [UInt8] {
        [version, code, 0, ipv4, 0, 0, 0, 0, 0, 0]
    }
}

extension ProxyOutcome {
    /// RFC 1928 section 6.
    var socksCode: UInt8 {
        switch self {
        case .connected: 0
        case .outside: 2
        case .silent, .unknownName: 4
        case .refused: 5
        }
    }
}

extension ProxyHandshake {
    /// Selects one of the client's authentication methods.
    mutating func readMethods() -> Step {
        guard input.count >= 2, input.count >= 2 + Int(input[1]) else { return .wait }
        let methods = input[2..<(2 + Int(input[1]))]
        input.removeFirst(2 + methods.count)
        if login == nil, methods.contains(SOCKS.openMethod) {
            stage = .request
            return .reply([SOCKS.version, SOCKS.openMethod])
        }
        guard methods.contains(SOCKS.passwordMethod) else {
            return .refuse([SOCKS.version, SOCKS.noMethod])
        }
        stage = .login
        return .reply([SOCKS.version, SOCKS.passwordMethod])
    }

    mutating func readLogin() -> Step {
        guard input.count >= 2 else { return .wait }
        let passwordStart = 3 + Int(input[1])
        guard input.count >= passwordStart else { return .wait }
        let end = passwordStart + Int(input[passwordStart - 1])
        guard input.count >= end else { return .wait }
        let user = Array(input[2..<(passwordStart - 1)])
        let password = Array(input[passwordStart..<end])
        guard input[0] == SOCKS.loginVersion,
            login?.admits(user: user, password: password) ?? true
        else { return .refuse([SOCKS.loginVersion, 1]) }
        input.removeFirst(end)
        stage = .request
        return .reply([SOCKS.loginVersion, 0])
    }

    mutating func readRequest() -> Step {
        guard input.count >= 5 else { return .wait }
        guard input[0] == SOCKS.version else { return .refuse([]) }
        guard input[1] == SOCKS.connect else { return .refuse(SOCKS.reply(SOCKS.unknownCommand)) }
        let start = input[3] == SOCKS.name ? 5 : 4
        let count: Int
        switch input[3] {
        case SOCKS.ipv4: count = 4
        case SOCKS.ipv6: count = 16
        case SOCKS.name: count = Int(input[4])
        default: return .refuse(SOCKS.reply(SOCKS.unknownAddressType))
        }
        let end = start + count
        guard input.count >= end + 2 else { return .wait }
        let host = input[start..<end]
        let port = UInt16(input[end]) << 8 | UInt16(input[end + 1])
        input.removeFirst(end + 2)
        stage = .answering(isHTTP: false)
        if start == 4, let address = IPAddress(bytes: host) {
            return .connect(ProxyTarget(address, port: port))
        }
        return .connect(ProxyTarget(host: String(decoding: host, as: UTF8.self), port: port))
    }
}
