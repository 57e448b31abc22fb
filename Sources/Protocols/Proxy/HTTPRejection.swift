/// An error response from the proxy itself (RFC 9110 section 15). The connection closes after it.
package struct HTTPRejection: Error, Hashable, Sendable {
    let status: String
    let text: String
    var fields: [String] = []

    package static let noResponse = badGateway(
        "the member closed the connection without a response")
    package static let responseHeadTooLong = badGateway(
        "the member's response header exceeds \(ProxyHandshake.inputLimit) bytes")

    static func badRequest(_ text: String) -> HTTPRejection {
        HTTPRejection(status: "400 Bad Request", text: text)
    }

    static func badGateway(_ text: String) -> HTTPRejection {
        HTTPRejection(status: "502 Bad Gateway", text: text)
    }

    /// The whole response.
    package var bytes: [UInt8] {
        let fields =
            fields + [
                "Content-Type: text/plain", "Content-Length: \(text.utf8.count + 1)",
                "Connection: close",
            ]
        let head = (["HTTP/1.1 \(status)"] + fields).joined(separator: "\r\n")
        return Array("\(head)\r\n\r\n\(text)\n".utf8)
    }
}
