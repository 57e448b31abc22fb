import JSONCoding
import HTTPAPI
import NetAddress
import Testing
import WebPage

@Suite("Web page: listeners")
struct WebPageServerTests {
    private let server = WebPageServer()
    private let page = APIRequest(method: "GET", target: "/")

    private func createLogin(at host: Int? = nil, port: UInt16 = 0) async throws -> (
        APIAddress, String
    ) {
        let ip = host.flatMap { IPAddress("127.0.0.\($0)") }
        let url = try await server.createLogin(
            .full, at: ip.map { SocketAddress(ip: $0, port: port) }, api: APIRoutes([]))
        let parts = try #require(url.wholeMatch(of: #/http://(127\.[\d.:]+)/\#login=(\S{32})/#))
        return (try #require(APIAddress(String(parts.1))), String(parts.2))
    }

    @Test("The listener closes after the last session has ended", .timeLimit(.minutes(1)))
    func closesWhenUnused() async throws {
        let (address, code) = try await createLogin()
        let login = APIRequest(
            method: "POST", target: "/session", body: try encodeJSON(["code": code]))
        let session = try decodeJSON(
            [String: String].self, from: try await APIClient(address).send(login).body)
        let client = APIClient(address, bearer: session["token"])
        #expect(try await client.send(page).status == 200)
        _ = try await client.send(APIRequest(method: "DELETE", target: "/session"))
        while (try? await client.send(page)) != nil {
            try await Task.sleep(for: .milliseconds(100))
        }
        #expect(try await APIClient(createLogin().0).send(page).status == 200)
        await server.closeAll()
    }

    @Test("Concurrent logins share one listener, which closes on request")
    func sharedListener() async throws {
        async let (first, second) = (createLogin().0, createLogin().0)
        let address = try await first
        #expect(try await second == address)
        await server.closeAll()
        await #expect(throws: APIClientError.unreachable(address)) {
            try await APIClient(address).send(page)
        }
    }

    @Test("An address in use and too many addresses are rejected, and the default still works")
    func rejectedAddresses() async throws {
        let taken = try #require(SocketAddress("\(try await createLogin(at: 1).0)"))
        let conflict = await #expect(throws: APIError.self) {
            try await createLogin(at: 1, port: taken.port)
        }
        #expect(
            conflict?.message == "the web page cannot listen on \(taken): the address is in use")
        for host in 2...WebPageServer.listenerLimit {
            _ = try await createLogin(at: host)
        }
        await #expect(throws: APIError.self) { try await createLogin(at: 99) }
        _ = try await createLogin()
        await server.closeAll()
    }
}
