import NetAddress

/// Keeps web pages of other origins away from an API on a TCP port.
///
/// A page in a browser on this machine can send requests to a loopback port. Two headers tell it
/// apart from a command: `Origin`, and a `Host` that names a domain (DNS rebinding).
package enum OriginCheck {
    /// What is wrong with the headers, or `nil`.
    ///
    /// - Parameters:
    ///   - host: every `Host` header of the request.
    ///   - origin: every `Origin` header.
    ///   - listening: the address that the server listens on.
    ///   - hasToken: whether the request proves that it may; no page of others can, so it may come by any
    ///     name that leads here.
    package static func problem(
        host: [String], origin: [String], listening: SocketAddress, hasToken: Bool = false
    ) -> ControlFailure? {
        guard host.count == 1, let host = host.first, hasToken || isOwn(host, listening) else {
            return ControlFailure(
                .invalid, "the Host header does not match the API's address",
                fix: "connect to \(listening) instead of using a domain name")
        }
        if origin.isEmpty || origin == ["http://\(host)"] { return nil }
        return ControlFailure(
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
