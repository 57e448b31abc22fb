import Glibc
import NIOCore
import Synchronization

/// Authorizes API requests.
///
/// On a unix socket, root and the user running the node have full access. Any other user who can
/// open the socket has read-only access. The kernel reports the user (`SO_PEERCRED`, unix(7)).
///
/// On TCP, a request with the bearer token (RFC 6750 section 2.1) has full access, and one with
/// the read-only token has read-only access. All other requests are rejected.
final class APIAccess: Sendable {
    enum Level: Sendable {
        case everything, reading, nothing
    }

    /// Empty until the node has loaded its token. Until then, all requests are rejected.
    private let bearers = Mutex<[Level: [UInt8]]>([:])

    func setBearer(_ text: String, for level: Level) {
        bearers.withLock { $0[level] = Array(text.utf8) }
    }

    /// Returns the access level that these `Authorization` headers grant.
    func level(ofHeaders headers: [String]) -> Level {
        guard headers.count == 1, let header = headers.first else { return .nothing }
        let words = header.split(separator: " ")
        guard words.count == 2, words[0].lowercased() == "bearer" else { return .nothing }
        let given = Array(words[1].utf8)
        // If both tokens are the same, the lower level applies.
        let granted = [Level.reading, .everything].first { level in
            guard let known = bearers.withLock({ $0[level] }), known.count == given.count else {
                return false
            }
            // Compare in constant time.
            return zip(known, given).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
        }
        return granted ?? .nothing
    }

    /// Returns the access level of a unix socket client.
    static func level(ofUser user: UInt32) -> Level {
        user == 0 || user == geteuid() ? .everything : .reading
    }

    /// Returns the error for a request that `level` does not allow, or `nil`.
    static func problem(_ level: Level, isRead: Bool) -> APIError? {
        switch level {
        case .everything: nil
        case .reading:
            isRead
                ? nil
                : APIError(
                    .refused, "permission denied: this client has read-only access to the API",
                    fix: "retry as root, or as the user that runs the node; over TCP, send the "
                        + "token in api-token")
        case .nothing:
            APIError(
                .invalid, "the API bearer token is missing or wrong",
                fix: "send the contents of api-token in the node's state directory; for "
                    + "commands, run as root or set EDGEVPN_API_TOKEN_FILE")
        }
    }
}

/// `struct ucred` of unix(7).
private struct PeerCredentials {
    var process: Int32 = 0
    var user: UInt32 = .max
    var group: UInt32 = .max
}

extension Channel {
    /// Returns the UID of a unix socket's peer, or `.max` if the kernel does not report it.
    func peerUser() async -> UInt32 {
        guard let provider = self as? any SocketOptionProvider else { return .max }
        let credentials: EventLoopFuture<PeerCredentials> = provider.unsafeGetSocketOption(
            level: .socket, name: .init(rawValue: SO_PEERCRED))
        return (try? await credentials.map(\.user).get()) ?? .max
    }
}
