import NetAddress

extension ProxyOutcome {
    /// `nil` for a connection that was established.
    fileprivate var rejection: HTTPRejection? {
        switch self {
        case .connected: nil
        case .refused: .badGateway("the member refused the connection")
        case .silent:
            HTTPRejection(status: "504 Gateway Timeout", text: "the member does not respond")
        case .unknownName:
            .badGateway("this name is unknown: it is wrong, or its machine is offline")
        case .outside:
            HTTPRejection(
                status: "403 Forbidden", text: "this proxy connects only to members of the mesh")
        }
    }
}

extension ProxyHandshake {
    /// The head of an HTTP request (RFC 9112): a request line, fields, and an empty line.
    mutating func readHead() -> Step {
        guard let length = HTTPHead.length(in: input, searched: searched) else {
            searched = input.count
            guard room == 0 else { return .wait }
            let rejection = HTTPRejection(
                status: "431 Request Header Fields Too Large",
                text: "the request header exceeds \(ProxyHandshake.inputLimit) bytes")
            return .refuse(rejection.bytes)
        }
        let head = HTTPHead(input[..<length])
        input.removeFirst(length)
        stage = .answering(isHTTP: true)
        do throws(HTTPRejection) {
            return .connect(try accept(head))
        } catch {
            return .refuse(error.bytes)
        }
    }

    private mutating func accept(_ head: HTTPHead?) throws(HTTPRejection) -> ProxyTarget {
        guard let head, case let words = head.startLine.split(separator: " "), words.count == 3,
            words[2].hasPrefix("HTTP/1.")
        else { throw .badRequest("this is not a valid HTTP/1.x request") }
        if let login,
            !head.values(of: "proxy-authorization").contains(where: { isAdmitted($0, by: login) })
        {
            throw HTTPRejection(
                status: "407 Proxy Authentication Required",
                text: "this proxy requires a user name and a password",
                fields: ["Proxy-Authenticate: Basic realm=\"edgevpn-swift\""])
        }
        guard words[0] == "CONNECT" else {
            let request = try HTTPExchange(head, method: words[0], url: words[1], version: words[2])
            exchange = request
            return request.target
        }
        guard let (host, port) = splitHostPort(String(words[1])) else {
            throw .badRequest("CONNECT requires HOST:PORT")
        }
        return ProxyTarget(host: host, port: port)
    }

    private func isAdmitted(_ credentials: String, by login: ProxyLogin) -> Bool {
        let words = credentials.split(separator: " ")
        return words.count == 2 && words[0].lowercased() == "basic"
            && login.admits(basic: words[1])
    }

    func httpResponse(_ outcome: ProxyOutcome) -> [UInt8] {
        if let rejection = outcome.rejection { return rejection.bytes }
        // A successful response to CONNECT has no fields about content (RFC 9110 section 9.3.6).
        return exchange == nil ? Array("HTTP/1.1 200 Connection established\r\n\r\n".utf8) : []
    }
}
