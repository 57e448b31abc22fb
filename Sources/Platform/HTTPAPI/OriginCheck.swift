import NetAddress

/// Blocks cross-origin browser requests to an API on a TCP port.
///
/// A web page on this machine can send requests to a loopback port. Two headers distinguish it from
/// a command: `Origin`, and a `Host` that is a domain name (DNS rebinding).
package enum OriginCheck {
    /// Returns an error if the headers are not allowed, or `nil`.
    ///
    /// - Parameter host: every `Host` header of the request.
    /// - Parameter origin: every `Origin` header.
    /// - Parameter listening: the server's listen address.
    /// - Parameter hasToken: whether the request has the bearer token. A foreign page cannot have
    ///   it, so any `Host` is then accepted.
    package static func problem(
        host: [String], origin: [String], listening: SocketAddress, hasToken: Bool = false
    ) -> APIError? {
        guard host.count == 1, let host = host.first, hasToken || isOwn(host, listening) else {
            return APIError(
                .invalid, "the Host header does not match the API's address",
                fix: "connect to \(listening) instead of using a domain name")
        }
        if origin.isEmpty || origin == ["http://\(host)"] { return nil }
        return APIError(
            .invalid, "cross-origin requests are not allowed",
            fix: "call the API from a client that sends no Origin header, such as curl")
    }

    private static func isOwn(_ host: String, _ listening: SocketAddress) -> Bool {
        if host == "localhost:\(listening.port)" {
            return listening.ip.isLoopback || listening.ip.isUnspecified
        }
        guard let named = SocketAddress(host), named.port == listening.port else { return false }
        return named.ip == listening.ip || listening.ip.isUnspecified
    }
}
