import NetAddress

/// One `http://` request that the proxy forwards, and its response (RFC 9112 section 3.2.2):
///
/// 1. The member receives ``requestHead``, then the bytes that ``bodyCount(in:)`` accepts.
/// 2. The client receives what ``forwardResponse(_:)`` returns, then the rest unchanged.
///
/// Both heads carry `Connection: close`, and anything after the request's body is discarded. The
/// client's next request may be for another host and contain the proxy's password, so it must never
/// reach this member.
package struct HTTPExchange: Sendable {
    let target: ProxyTarget
    /// In origin form, without the fields that were meant for the proxy.
    package let requestHead: [UInt8]
    /// Whether the head of the final response is still incomplete.
    package private(set) var isAwaitingResponse = true
    private var body: HTTPRequestBody
    private var response: [UInt8] = []

    private static let ownFields = [
        HTTPHead.Field(name: "Via", value: "1.1 edgevpn-swift"),
        HTTPHead.Field(name: "Connection", value: "close"),
    ]

    /// - Parameter version: forwarded unchanged, so that the member uses a framing that the client
    ///   supports.
    init(
        _ head: HTTPHead, method: Substring, url: Substring, version: Substring
    ) throws(HTTPRejection) {
        let scheme = "http://"
        guard url.prefix(scheme.count).lowercased() == scheme else {
            throw .badRequest(
                "this is a proxy: request an absolute http:// URL, or use CONNECT for other schemes"
            )
        }
        let rest = url.dropFirst(scheme.count).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let host = String(
            authority.split(separator: "@", omittingEmptySubsequences: false).last ?? "")
        let withDefaultPort = host.hasSuffix(":") ? "\(host)80" : "\(host):80"
        guard let (name, port) = splitHostPort(host) ?? splitHostPort(withDefaultPort) else {
            throw .badRequest("the URL has an invalid host or port")
        }
        target = ProxyTarget(host: name, port: port)
        body = try HTTPRequestBody(head)

        var path = String(rest[authority.endIndex...])
        if !path.hasPrefix("/") { path = path.isEmpty && method == "OPTIONS" ? "*" : "/\(path)" }
        var head = head
        head.startLine = "\(method) \(path) \(version)"
        head.removeHopByHopFields()
        head.fields.removeAll { $0.name.lowercased() == "host" }
        head.fields = [HTTPHead.Field(name: "Host", value: host)] + head.fields + Self.ownFields
        requestHead = head.bytes
    }

    /// Returns how many of the next bytes from the client belong to this request.
    package mutating func bodyCount(
        in bytes: UnsafeBufferPointer<UInt8>
    ) throws(HTTPRejection) -> Int {
        try body.consume(bytes)
    }

    /// Accepts the next bytes from the member and returns the bytes for the client.
    package mutating func forwardResponse(
        _ bytes: some Sequence<UInt8>
    ) throws(HTTPRejection) -> [UInt8] {
        var searched = response.count
        var output: [UInt8] = []
        response += bytes
        while isAwaitingResponse {
            let invalid = HTTPRejection.badGateway("the member's response is not valid HTTP/1.x")
            guard zip(response, "HTTP/1.".utf8).allSatisfy({ $0 == $1 }) else { throw invalid }
            let length = HTTPHead.length(in: response, searched: searched)
            guard length ?? response.count <= ProxyHandshake.inputLimit else {
                throw .responseHeadTooLong
            }
            guard let length else { return output }
            // No `Upgrade` is forwarded, so the member cannot switch protocols.
            guard var head = HTTPHead(response[..<length]),
                let status = head.startLine.split(separator: " ").dropFirst().first,
                status.count == 3, status != "101"
            else { throw invalid }
            isAwaitingResponse = status.hasPrefix("1")
            head.removeHopByHopFields()
            if !isAwaitingResponse { head.fields += Self.ownFields }
            output += head.bytes
            response.removeFirst(length)
            searched = 0
        }
        defer { response = [] }
        return output + response
    }
}
