import JSONCoding
import HTTPAPI
import LinuxIO
import MeshBase
import NetAddress
import Synchronization

// A request passes these steps:
//
// 1. `Host` must not be a domain name (DNS rebinding), and `Origin` must be the page's own.
// 2. The page's files hold no data, and need no session.
// 3. `POST /session` exchanges a one-time login for a session token.
// 4. Every other request must have that token in `Authorization`, and goes to the API's routes.
//
// The token is not a cookie. Browsers send a cookie to every port of a host, and attach it to
// requests that other sites forge.

/// Responds to the requests of one listener.
package final class WebSite: Sendable {
    private static let securityHeaders: [String: String] = [
        "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
            + "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
            + "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
        "cross-origin-opener-policy": "same-origin",
        "cross-origin-resource-policy": "same-origin",
        "referrer-policy": "same-origin",
        "x-content-type-options": "nosniff",
    ]

    private struct Login: Decodable {
        let code: String
    }

    private struct Session: Encodable {
        let token: String
        let access: WebAccess
    }

    private let api: APIRoutes
    private let now: @Sendable () -> BootInstant
    private let sessions = Mutex(BrowserSessions())

    /// - Parameter api: the routes that a session may call.
    package init(api: APIRoutes, now: @escaping @Sendable () -> BootInstant) {
        self.api = api
        self.now = now
    }

    var isInUse: Bool { sessions.withLock { $0.isInUse(at: now()) } }

    /// Returns the secret code of a new login.
    package func createLogin(_ access: WebAccess) -> String {
        let code = Self.newSecret()
        sessions.withLock { $0.addLogin(code, access: access, at: now()) }
        return code
    }

    package func respond(to request: APIRequest) async -> APIResponse {
        var response = await dispatch(request)
        response.headers = Self.securityHeaders
        return response
    }

    private func dispatch(_ request: APIRequest) async -> APIResponse {
        if let refusal = Self.originRefusal(request.headers) { return refusal }
        if request.method == "GET", let file = WebAssets.response(for: request.target) {
            return file
        }
        if request.method == "POST", request.target == "/session" { return logIn(request.body) }
        guard let token = Self.bearer(request.headers),
            let access = sessions.withLock({ $0.use(token, at: now()) })
        else { return Self.unauthorized("the session has expired or does not exist") }
        if request.method == "DELETE", request.target == "/session" {
            sessions.withLock { $0.endSession(token) }
            return APIResponse(EmptyAnswer())
        }
        guard access == .full || api.allowsReadOnlyClients(request) else {
            return Self.refusal(
                403, "this session has read-only access",
                fix: "run `edgevpn-swift ui` as root for a login with full access")
        }
        return await api.respond(to: request)
    }

    private func logIn(_ body: [UInt8]) -> APIResponse {
        let token = Self.newSecret()
        guard let login = try? decodeJSON(Login.self, from: body),
            let access = sessions.withLock({ $0.redeem(login.code, for: token, at: now()) })
        else { return Self.unauthorized("this login URL has expired or has already been used") }
        return APIResponse(Session(token: token, access: access))
    }

    /// Any port and any literal address are allowed, because SSH may forward the page.
    private static func originRefusal(_ headers: [String: [String]]) -> APIResponse? {
        guard let hosts = headers["host"], hosts.count == 1, let host = hosts.first,
            [host, "\(host):80"].contains(where: {
                SocketAddress($0.replacing("localhost:", with: "127.0.0.1:")) != nil
            })
        else {
            return refusal(
                403, "the web page is not served under a domain name",
                fix: "use the machine's IP address, or localhost")
        }
        guard let origins = headers["origin"], origins != ["http://\(host)"] else { return nil }
        return refusal(
            403, "cross-origin requests are not allowed",
            fix: "open the URL that `edgevpn-swift ui` prints")
    }

    private static func bearer(_ headers: [String: [String]]) -> String? {
        guard let values = headers["authorization"], values.count == 1,
            let words = values.first?.split(separator: " "), words.first == "Bearer"
        else { return nil }
        return words.last.map(String.init)
    }

    private static func unauthorized(_ message: String) -> APIResponse {
        refusal(401, message, fix: "run `edgevpn-swift ui` for a new login URL")
    }

    private static func refusal(_ status: Int, _ message: String, fix: String) -> APIResponse {
        APIResponse(ErrorModel(APIError(.refused, message, fix: fix)), status: status)
    }

    private static func newSecret() -> String { SystemRandom.bytes(24).base64URL }
}
