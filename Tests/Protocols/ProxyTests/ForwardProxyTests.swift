import Proxy
import Testing

@Suite("Connecting through an HTTP proxy")
struct ForwardProxyTests {
    /// The credentials are the example in RFC 7617 section 2.
    @Test("The request has the login from the URL, and the description does not")
    func request() throws {
        let proxy = try #require(
            ForwardProxy(url: "http://Aladdin:open%20sesame@proxy:3128/", exemptions: ""))
        #expect("\(proxy)" == "proxy:3128")
        #expect(
            String(decoding: proxy.request(to: "2001:db8::1", port: 443), as: UTF8.self)
                == "CONNECT [2001:db8::1]:443 HTTP/1.1\r\nHost: [2001:db8::1]:443\r\n"
                + "Proxy-Authorization: Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==\r\n\r\n")
    }

    @Test(
        "Other schemes and malformed servers are rejected",
        arguments: ["", "socks5://a:1", "http://user:secret", "a b:1", "a:0"])
    func rejectsInvalidProxyURL(url: String) {
        #expect(ForwardProxy(url: url, exemptions: "") == nil)
    }

    @Test("NO_PROXY exempts domains, addresses and networks")
    func exemptions() throws {
        let proxy = try #require(
            ForwardProxy(url: "proxy", exemptions: ".Corp.example, lan:80,10.0.0.0/8,fd00::1"))
        let direct = [
            "a.corp.example", "corp.example", "nas.lan", "10.1.2.3", "fd00::1", "127.0.0.1",
            "a\r\nb",
        ]
        let proxied = ["mycorp.example", "wlan", "11.1.2.3"]
        #expect((direct + proxied).filter(proxy.applies) == proxied)
        #expect(ForwardProxy(url: "proxy", exemptions: "*")?.applies(to: "a") == false)
    }

    @Test("Only a complete 2xx response opens the tunnel")
    func responses() {
        let response = { (text: String) in ForwardProxy.response(Array(text.utf8)) }
        #expect(response("HTTP/1.0 200 OK\r\nVia: a\r\n") == .incomplete)
        #expect(response("HTTP/1.0 200 OK\r\nVia: a\r\n\r\n") == .connected)
        #expect(
            response("HTTP/1.1 403 \u{1B}[2J\n\n") == .refused("denies the connection (status 403)")
        )
        #expect(
            response(String(repeating: "a", count: ForwardProxy.responseLimit))
                == .refused("sent a response that is not HTTP"))
    }
}
