import JSONCoding
import HTTPAPI
import MeshBase
import Synchronization
import Testing
import WebPage

/// A site with a manual clock, and an API that counts its writes.
final class TestSite: Sendable {
    private final class State: Sendable {
        let now = Mutex(BootInstant(nanoseconds: 0))
        let writes = Mutex(0)
    }

    let site: WebSite
    private let state = State()

    init() {
        let api = APIRoutes([
            Endpoint("GET /v1/status") { _ in APIResponse(EmptyAnswer()) },
            Endpoint("POST /v1/guests") { [state] _ in
                state.writes.withLock { $0 += 1 }
                return APIResponse(EmptyAnswer())
            },
        ])
        site = WebSite(api: api) { [state] in state.now.withLock { $0 } }
    }

    var writes: Int { state.writes.withLock { $0 } }

    func advance(_ duration: Duration) { state.now.withLock { $0 = $0 + duration } }

    func send(
        _ method: String = "GET", _ target: String = "/v1/status", token: String? = nil,
        body: String = "", headers: [String: [String]] = [:]
    ) async -> APIResponse {
        var request = APIRequest(method: method, target: target, body: Array(body.utf8))
        request.headers = ["host": ["127.0.0.1:8080"]].merging(headers) { $1 }
        if let token { request.headers["authorization"] = ["Bearer \(token)"] }
        return await site.respond(to: request)
    }

    /// Returns the session token, or `nil` if the code is rejected.
    func redeem(_ code: String) async -> String? {
        let response = await send("POST", "/session", body: #"{"code":"\#(code)"}"#)
        return try? decodeJSON([String: String].self, from: response.body)["token"]
    }

    func logIn(_ access: WebAccess = .full) async throws -> String {
        try #require(await redeem(site.createLogin(access)))
    }
}

@Suite("Web page: logins and request checks")
struct WebSiteTests {
    private let test = TestSite()

    @Test("A login works once, and its code is not a session token")
    func loginWorksOnce() async throws {
        let code = test.site.createLogin(.full)
        #expect(await test.send(token: code).status == 401)
        let token = try #require(await test.redeem(code))
        #expect(await test.send(token: token).status == 200)
        for used in [code, token, "", "\""] { #expect(await test.redeem(used) == nil) }
    }

    @Test("An unused login and an idle session expire")
    func unusedGrantsExpire() async throws {
        let (code, token) = (test.site.createLogin(.full), try await test.logIn())
        test.advance(max(BrowserSessions.loginLifetime, BrowserSessions.idleLifetime))
        #expect(await test.redeem(code) == nil)
        #expect(await test.send(token: token).status == 401)
    }

    @Test("A session in constant use expires after 12 hours")
    func busySessionExpires() async throws {
        let token = try await test.logIn()
        for _ in 0..<12 * 12 {
            #expect(await test.send(token: token).status == 200)
            test.advance(.seconds(300))
        }
        #expect(await test.send(token: token).status == 401)
    }

    @Test("Signing out ends only that session")
    func signOut() async throws {
        let (first, second) = (try await test.logIn(.readOnly), try await test.logIn())
        #expect(await test.send("DELETE", "/session", token: first).status == 200)
        #expect(await test.send(token: first).status == 401)
        #expect(await test.send(token: second).status == 200)
    }

    @Test("A read-only session can read, and cannot write")
    func readOnly() async throws {
        let token = try await test.logIn(.readOnly)
        #expect(await test.send(token: token).status == 200)
        #expect(await test.send("POST", "/v1/guests", token: token).status == 403)
        #expect(test.writes == 0)
        #expect(await test.send("POST", "/v1/guests", token: try test.logIn()).status == 200)
        #expect(test.writes == 1)
    }

    @Test("Read-only sessions displace the oldest of their own kind, and never a full session")
    func sessionsAreBounded() async throws {
        let (full, unused) = (try await test.logIn(), test.site.createLogin(.full))
        var tokens: [String] = []
        for _ in 0..<2 * BrowserSessions.limit {
            test.advance(.seconds(1))
            tokens.append(try await test.logIn(.readOnly))
        }
        for (index, token) in tokens.enumerated() {
            #expect(
                await test.send(token: token).status == (index < BrowserSessions.limit ? 401 : 200))
        }
        #expect(await test.send(token: full).status == 200)
        #expect(await test.redeem(unused) != nil)
    }

    @Test("A write from another origin, or with the token in a cookie, changes nothing")
    func crossSiteRequests() async throws {
        let token = try await test.logIn()
        for origin in ["http://example.org", "http://127.0.0.1:8081", "null"] {
            let headers = ["origin": [origin]]
            #expect(
                await test.send("POST", "/v1/guests", token: token, headers: headers).status == 403)
        }
        let cookie = ["cookie": ["session=\(token)"]]
        #expect(await test.send("POST", "/v1/guests", headers: cookie).status == 401)
        #expect(test.writes == 0)
        let own = ["origin": ["http://127.0.0.1:8080"]]
        #expect(await test.send("POST", "/v1/guests", token: token, headers: own).status == 200)
    }

    @Test("Host must be an IP address or localhost, on any port")
    func hostCheck() async throws {
        let token = try await test.logIn()
        for host in ["localhost:9000", "localhost", "10.1.0.7", "[::1]:8080", "[fd00::1]"] {
            #expect(await test.send(token: token, headers: ["host": [host]]).status == 200)
        }
        let rejected: [[String]] = [
            [], ["example.org:8080"], ["127.0.0.1.example.org"], ["evil.localhost:8080"],
            ["localhost.example.org:80"], ["127.0.0.1:8080", "example.org"],
        ]
        for hosts in rejected {
            #expect(await test.send(token: token, headers: ["host": hosts]).status == 403)
            #expect(await test.send("GET", "/", headers: ["host": hosts]).status == 403)
        }
    }

    @Test("Every response has a strict content security policy", arguments: ["/", "/v1/status"])
    func contentSecurityPolicy(_ target: String) async throws {
        let headers = await test.send("GET", target).headers
        let policy = try #require(headers["content-security-policy"])
        #expect(policy.hasPrefix("default-src 'none'") && policy.contains("frame-ancestors 'none'"))
        #expect(!policy.contains("unsafe") && !policy.contains("*"))
        #expect(headers["x-content-type-options"] == "nosniff")
    }

    @Test("A table is in use until its last login or session has expired")
    func tableInUse() {
        let start = BootInstant(nanoseconds: 0)
        var table = BrowserSessions()
        table.addLogin("code", access: .full, at: start)
        #expect(table.isInUse(at: start + .seconds(599)))
        #expect(!table.isInUse(at: start + .seconds(600)))
        #expect(table.redeem("code", for: "token", at: start + .seconds(500)) == .full)
        #expect(table.isInUse(at: start + .seconds(1_099)))
        #expect(!table.isInUse(at: start + .seconds(1_100)))
    }
}
