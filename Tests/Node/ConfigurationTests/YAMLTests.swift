import MeshBase
import Testing
import YAML

/// Formats a value compactly for comparison.
private func shown(_ value: YAMLValue) -> String {
    switch value.content {
    case .null: "~"
    case .text(let text): text.debugDescription
    case .list(let items): "[" + items.map(shown).joined(separator: ", ") + "]"
    case .mapping(let entries):
        "{" + entries.map { "\($0.key): \(shown($0.value))" }.joined(separator: ", ") + "}"
    }
}

private func read(_ text: String) throws -> String {
    let entries = try readYAML(text, file: "f", sections: ["a"])
    return try shown(#require(entries.first).value)
}

@Suite("YAML reader")
struct YAMLTests {
    @Test(
        "Mappings, lists and scalars are parsed as in standard YAML",
        arguments: [
            ("a: 1 # one", #""1""#), ("a: 'it''s # not'  # but this is", #""it\'s # not""#),
            ("a:", "~"), ("a: null", "~"), ("a: ''", #""""#), ("'a' : x", #""x""#),
            ("a:\n  b: 1\n  c:\n    d: 2\nother: 3", #"{b: "1", c: {d: "2"}}"#),
            ("a:\n- 1\n- 2\nb: 3", #"["1", "2"]"#), ("a:\n  - 1\n  -\n  - 3", #"["1", ~, "3"]"#),
            ("a:\n  - b: 1\n    c: 2\n  - b: 3\n", #"[{b: "1", c: "2"}, {b: "3"}]"#),
            ("a:\n  - - 1\n    - 2\n", #"[["1", "2"]]"#),
            ("a: [1, 'x, y', {b: 2}, ]", #"["1", "x, y", {b: "2"}]"#),
            ("a: [\n  1, # one\n  2\n]\nb: 1", #"["1", "2"]"#), ("a: {b: , c: ~}", "{b: ~, c: ~}"),
            (#"a: "tab\t \u00e4 \"q\"""#, #""tab\t ä \"q\"""#),
            ("a: \"one\n  two\n\n  three\"", #""one two\nthree""#),
            ("a: one\n  two\nb: 1", #""one two""#),
            ("a: |\n  x\n   y\n\n  z\n\nb: 1", #""x\n y\n\nz\n""#), ("a: |-\n  x\n", #""x""#),
            ("a: >-\n  x\n  y\n\n  z\n", #""x y\nz""#), ("a:\n  - |\n    x\n", #"["x\n"]"#),
            ("{\"a\": {\"b\": [true]}, \"c\": 1}", #"{b: ["true"]}"#),
            ("a:\r\n  b: 1\r\n", #"{b: "1"}"#), ("a: --flag=x:y", #""--flag=x:y""#),
            ("a: http://x/#y", #""http://x/#y""#), ("---\na: 1\n---\na: 2\n", #""1""#),
            ("  # all deeper\n  b: 2\n  a:\n    c: 1\n", #"{c: "1"}"#),
            ("b: &b [1]\na: [*b, &c 2, *c]", #"[["1"], "2", "2"]"#), ("a: !!str null", #""null""#),
            ("b: &b {x: 1, y: 2}\na:\n  <<: *b\n  y: 3", #"{y: "3", x: "1"}"#),
            ("a: {<<: [{x: 1}, {x: 2, z: 3}]}", #"{x: "1", z: "3"}"#),
        ])
    func parsesStandardYAML(_ text: String, _ expected: String) throws {
        #expect(try read(text) == expected)
    }

    /// A cloud-config can contain templates, scripts and whole files of other programs.
    @Test("Sections that are not requested are ignored")
    func otherSections() throws {
        let text = """
            hostname: box-{{ trunc 4 .MachineID }}
            shell: {{ .Values.shell }}
            shell: twice
            defaults: &x {a: [
            ]}
            write_files:
            - path: /x
              content: |
                a: not this
            a: this
            users: *x
            """
        #expect(try read(text) == #""this""#)
    }

    @Test(
        "An error is reported with its line",
        arguments: [
            ("a:\n  b: 1\n   c: 2", 3), ("a:\n  b: 1\n  b: 2", 3), ("a:\n  b: {{ x }}", 2),
            ("a:\n\n  b: *x", 3), ("a: 'x", 1), ("a: [1, 2", 1), ("a:\n\tb: 1", 2), ("a: x: y", 1),
            ("a: 'x' y", 1), ("a:\n  b: 1\n  - 2", 3), ("a: 1\na: 2", 2), ("a: \"\\q\"", 1),
            ("a:\n  b\n  c: 1", 3), ("a: |x\n  y", 1), ("a: [1 {2}]", 1), ("b: [\na: 1", 1),
            ("a: 1\n\nb: \u{1}", 3), ("a:\n  b: 'x\nc: 1", 2), ("a: &x [*x]", 1), ("a: 1\n\tb", 2),
            ("a: " + String(repeating: "[", count: 200), 1),
            ("a:\n" + (1...50).map { String(repeating: " ", count: $0) + "b:\n" }.joined(), 33),
        ])
    func yamlErrorHasLineNumber(_ text: String, _ line: Int) {
        let problem = #expect(throws: ConfigError.self) { try read(text) }
        #expect(problem?.line == line, "\(problem as Any)")
    }

    @Test("Excessive alias expansion, nesting or size is rejected")
    func bombs() throws {
        func text(_ count: Int, levels: Int) -> String {
            let items = { (level: Int) in Array(repeating: "*x\(level - 1)", count: count) }
            return "x0: &x0 [1]\n"
                + (1...levels).map { "x\($0): &x\($0) [\(items($0).joined(separator: ","))]\n" }
                .joined() + "a: *x\(levels)"
        }
        #expect(try read(text(9, levels: 3)).count { $0 == "1" } == 729)
        for (count, levels) in [(9, 8), (1, 40)] {
            #expect(throws: ConfigError.self) { try read(text(count, levels: levels)) }
        }
        let long = #expect(throws: ConfigError.self) {
            try read("a:\n" + String(repeating: "- 1\n", count: 200_000))
        }
        #expect(long?.message.contains("100000 values") == true)
    }

    /// Any input must yield a value or an error.
    @Test("Random input never crashes the parser")
    func yamlParserSurvivesRandomInput() {
        var random = SeededGenerator(seed: 1)
        let words = [
            "a", ":", ": ", "\n", "  ", "- ", "[", "]", "{", "}", "'", "\"", "|", ">", "#", ",",
            "\\",
            "\t", "é", "\r\n", "?", "&", "*", "<<", "!", "%", "~", "\\u12", "-", "---",
        ]
        for _ in 0..<20_000 {
            let count = Int.random(in: 0..<24, using: &random)
            let text = (0..<count).map { _ in words.randomElement(using: &random) ?? "" }.joined()
            _ = try? readYAML("a:" + text, file: "f", sections: ["a"])
            _ = try? readYAML(text, file: "f", sections: ["a"])
        }
    }
}
