import Configuration
import Testing

@Suite("The configuration file")
struct ConfigFileTests {
    @Test(
        "A syntax error is reported with its line number",
        arguments: [
            ("hostname: 'it''s'", 1), ("listen: 5 5", 1), ("listen:5", 1),
            ("listen: 5\n  hostname: a", 2), ("- item", 1), ("hostname: &x a", 1),
            ("hostname: {a: b}", 1),
            ("hostname: |", 1), ("\tlisten: 5", 1), ("hostname: \"open", 1), ("peer: [a:1, ]", 1),
            ("peer: [a:1", 1), ("hostname: \"a\" b", 1), ("hostname: a: b", 1), (": x", 1),
            ("peer:\n  -\n", 2), ("hostname: a\n  - b\n", 2), ("a b: c", 1),
            ("hostname: \"\\u0041\"", 1), ("hostname: [a]", 1),
        ])
    func whatCannotBeReadIsToldWithItsLine(_ text: String, _ line: Int) {
        let found = problems(file: text)
        #expect(found.contains { $0.hasPrefix("/etc/node.yaml:\(line): ") }, "\(found)")
    }

    @Test("Comments, quotes and spaces are parsed as in YAML")
    func commentsQuotesAndSpacesMeanWhatYAMLSays() throws {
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

    @Test("A file over the size limit is rejected")
    func aHugeFileIsNotRead() {
        let text = String(repeating: "# nothing\n", count: 10_000)
        #expect(problems(file: text).count == 1)
    }

    @Test("Random input does not crash the parser")
    func noTextMakesTheReaderTrap() {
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
