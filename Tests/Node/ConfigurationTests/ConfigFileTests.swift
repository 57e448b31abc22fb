import Configuration
import Testing

@Suite("The configuration file")
struct ConfigFileTests {
    @Test(
        "A syntax error is reported with its line number",
        arguments: [
            ("hostname: 'it''s'", 1), ("listen: 5 5", 1), ("listen:5", 1),
            ("listen: 5\n  hostname: a", 2), ("- item", 1), ("hostname: *x", 1),
            ("hostname: {a: b}", 1), ("# a\n\nlisten:5\nhostname: a", 3),
            ("hostname: |\n  a b", 1), ("\tlisten: 5", 1), ("hostname: \"open", 1),
            ("peer: [a:1, , b:1]", 1),
            ("peer: [a:1", 1), ("hostname: \"a\" b", 1), ("hostname: a: b", 1), (": x", 1),
            ("peer:\n  -\n", 2), ("hostname: a\n  - b\n", 2), ("a b: c", 1),
            ("hostname: \"\\q\"", 1), ("hostname: [a]", 1), ("mdns: on\npeer:\n  - [::1]:7", 3),
        ])
    func syntaxErrorHasLineNumber(_ text: String, _ line: Int) {
        let found = problems(file: text)
        #expect(found.contains { $0.hasPrefix("/etc/node.yaml:\(line): ") }, "\(found)")
    }

    @Test("Comments, quotes and spaces are parsed as in YAML")
    func parsesYAMLCommentsAndQuotes() throws {
        let text = """
            ---
            # a comment
            hostname:   box   # behind a space it is a comment

            dns-zone: "mesh.example"
            interface: 'vpn0'
            token: abc#def
            peer: []
            api: off
            """
        let config = try resolve(file: text)
        #expect(config.hostname == "box" && config.dnsZone == "mesh.example")
        #expect(config.interfaceName == "vpn0" && config.token?.text == "abc#def")
        #expect(config.peers.isEmpty && config.api == nil)
    }

    @Test(
        "Standard YAML beyond plain scalars is accepted",
        arguments: [
            "hostname: &x a\npeer: [b:1, ]", "hostname: \"\\u0061\"\npeer: [\n  b:1\n]",
            "hostname: |-\n  a\n\"peer\": b:1",
            "{\n  \"hostname\": \"a\",\n  \"peer\": [\"b:1\"]\n}",
        ])
    func standardYAML(_ text: String) throws {
        let config = try resolve(file: text)
        #expect(config.hostname == "a" && config.peers == [HostAndPort(host: "b", port: 1)])
    }

    @Test(
        "Files that released versions accept keep their meaning, although they are not valid YAML",
        arguments: [
            "  hostname: a\naccept-routes: [::/0, fd07::]",
            "hostname: a\n---\n\t\n# \u{1B}\naccept-routes:\n    -\t::/0\n...\n - 'fd07::'#b",
            "--- # options\r\nhostname:\t'a'\u{0C}accept-routes:\t[ ::/0 ,\tfd07:: ] # [b]",
        ])
    func releasedSyntax(_ text: String) throws {
        let flags: [NodeOption: [String]] = [.hostname: ["a"], .acceptRoutes: ["::/0", "fd07::"]]
        #expect(try resolve(file: text) == resolve(flags: flags))
    }

    @Test("Every syntax error is reported in one run")
    func allSyntaxErrors() {
        let found = problems(file: "listen:5\nhostname: 'a\nmdns: on\npeer: [a:1\nrelay: fast")
        #expect(found.map { $0.split(separator: ":")[1] } == ["1", "2", "4", "5"], "\(found)")
    }

    @Test("A token in the wrong place is not repeated in the error")
    func misplacedToken() {
        let token = "evpn1" + String(repeating: "q", count: 200)
        for text in ["hostname: \(token)", "\(token): a", "relay: off\n  \(token)", token] {
            let found = problems(file: text)
            #expect(found.count == 1 && !found.joined().contains("qqq"), "\(found)")
        }
    }

    @Test(
        "The drop-in directory replaces the file's extension",
        arguments: [
            ("/etc/edgevpn/config.yaml", "/etc/edgevpn/config.d"), ("a.b.yml", "a.b.d"),
            ("/x.y/node", "/x.y/node.d"), ("./.node", "./.node.d"),
        ])
    func dropInDirectory(_ path: String, _ expected: String) {
        #expect(ConfigFile.dropInDirectory(of: path) == expected)
    }

    @Test("A file over the size limit is rejected")
    func rejectsOversizedFile() {
        let text = String(repeating: "# nothing\n", count: 10_000)
        #expect(problems(file: text).count == 1)
    }

    @Test("Random input does not crash the parser")
    func configParserSurvivesRandomInput() {
        var state: UInt64 = 7
        let alphabet = Array("a:-#'\"[]{}, \\\n\t&é\u{0}")
        for _ in 0..<2_000 {
            var text = ""
            for _ in 0..<40 {
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                text.append(alphabet[Int(state >> 33) % alphabet.count])
            }
            _ = problems(file: text)
        }
    }
}
