import ClusterModel
import Foundation
import MeshBase
import Prerequisites
import Testing
import YAML

@Suite("Text that root writes for other programs stays one value")
struct QuotingTests {
    /// Random texts of the characters that parsers treat specially, and of those that merge with
    /// their neighbor into one `Character`.
    private let texts: [String] = {
        let alphabet = Array(
            "'\"\\$%`#:;,-[]{}&*!|>a \t\n\r\u{1}\u{7F}\u{85}\u{2028}\u{FEFF}\u{301}\u{200D}\u{600}🇩"
                .unicodeScalars)
        var random = SeededGenerator(seed: 1)
        return (0..<1_000).map { number in
            String(
                String.UnicodeScalarView(
                    (0..<number % 9).compactMap { _ in alphabet.randomElement(using: &random) }))
        }
    }()

    private func output(of command: [String]) throws -> Data {
        let (process, pipe) = (Process(), Pipe())
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = command
        (process.standardOutput, process.standardError) = (pipe, FileHandle.nullDevice)
        try process.run()
        defer { process.waitUntilExit() }
        return pipe.fileHandleForReading.readDataToEndOfFile()
    }

    @Test("libyaml reads both forms back")
    func yaml() throws {
        for text in texts {
            for quoted in [text.yamlQuoted, text.doubleQuoted] {
                let document = try readYAMLDocuments("a: \(quoted)\nb: c\n", file: "f").first
                #expect(document?["a"]?.content == .text(text), "\(quoted.debugDescription)")
            }
        }
    }

    @Test("A JSON parser reads the double-quoted form back")
    func json() throws {
        let list = "[\(texts.map(\.doubleQuoted).joined(separator: ","))]"
        #expect(try JSONDecoder().decode([String].self, from: Data(list.utf8)) == texts)
    }

    @Test("The shell reads each word back")
    func shell() throws {
        let script = #"printf '%s\0' "# + texts.map(\.shellQuoted).joined(separator: " ")
        #expect(
            Array(try output(of: ["sh", "-c", script])) == texts.flatMap { Array($0.utf8) + [0] })
    }

    @Test(
        "systemd reads a quoted word as it reads the same bytes in hexadecimal",
        .needs("systemd-analyze"))
    func systemd() throws {
        let path = NSTemporaryDirectory() + "quoting-\(UUID().uuidString).service"
        defer { unlink(path) }
        func parsed(_ words: [String]) throws -> [Data] {
            let unit =
                "[Service]\nType=oneshot\n"
                + words.map { "ExecStart=/bin/true \($0) end\n" }.joined()
            try Data(unit.utf8).write(to: URL(filePath: path))
            return try output(of: ["SYSTEMD_LOG_LEVEL=debug", "systemd-analyze", "verify", path])
                .split(separator: 10).filter { $0.range(of: Data("Command Line:".utf8)) != nil }
        }
        let hexadecimal = texts.map { text in
            let bytes = text.utf8.flatMap { "%$".utf8.contains($0) ? [$0, $0] : [$0] }
            return "\"\(bytes.map { "\\x" + [$0].hex }.joined())\""
        }
        let expected = try parsed(hexadecimal)
        #expect(expected.count == texts.count)
        #expect(try parsed(texts.map(\.unitQuoted)) == expected)
    }

    @Test("A path is split at a slash that a combining mark follows")
    func paths() {
        #expect("/a/\u{301}b".parentPath == "/a" && "/a/\u{301}b".fileName == "\u{301}b")
    }

    @Test("A join grant's initial cluster holds only names, hosts and ports")
    func initialCluster() {
        let valid = "a-1=https://10.1.0.1:2380,=https://b.example:1"
        #expect(InitialCluster(parsing: valid)?.text == valid)
        for text in [
            "", "a'\u{301}=https://b:1", "a=http://b:1", "a=https://b:1/c", valid + ",",
            "a=https://b:1\n",
        ] {
            #expect(InitialCluster(parsing: text) == nil, "\(text)")
        }
    }
}
