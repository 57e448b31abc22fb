import Foundation
import Testing

/// A trap terminates the node, so no untrusted value may cause one, whether it comes from a
/// datagram, a frame, a ledger entry, a name, a gateway, a resolver, a file or a request.
///
/// These tests check the functions that parse such input. The fuzzers cover what the rest of the
/// code does with the parsed values.
@Suite("Untrusted input cannot cause a trap")
struct TrapTests {
    private static let sources = SourceTree.files(in: "Sources", suffixes: [".swift"])
        .filter { !$0.hasPrefix("Sources/Simulation/Simulator/") }

    @Test("Product code has no force unwraps, try! or as!")
    func noForceUnwrapsOrCasts() throws {
        let forced = try Regex(#"\b(try|as)!|[\w\)\]]!([\s\.,:\)\]\[\?]|$)"#)
        for path in TrapTests.sources {
            for (index, line) in try SourceTree.code(path).enumerated()
            where strstr(line, "!") != nil {
                #expect(!line.contains(forced), "\(path):\(index + 1) can trap: use a guard")
            }
        }
    }

    @Test("Parsers have no preconditions, and compare a number before they compute with it")
    func parsersCannotTrap() throws {
        let search = try TrapSearch()
        var parserCount = 0
        for path in TrapTests.sources {
            let lines = try SourceTree.lines(path)
            let parsers = search.parsers(in: try SourceTree.code(path), at: path)
            parserCount += parsers.count
            for (index, cause) in parsers.flatMap(search.traps) {
                #expect(
                    lines[..<index].last?.contains("// No trap: ") == true,
                    """
                    \(path):\(index + 1) \(cause). Reject the input in a guard or, if no input can \
                    trap here, put `// No trap: REASON` above the line.
                    """)
            }
        }
        #expect(parserCount > 100, "the search no longer recognizes the parsers")
    }

    @Test(
        "The search finds a trap in a parser, and accepts the guarded form",
        arguments: [
            ("precondition(reader.isAtEnd)", 1),
            ("let size = try reader.readUInt64()\nreturn size + 1", 1),
            ("let size = try reader.readUInt64()\nreturn Int(size)", 1),
            ("let size = try reader.readUInt32()\nreturn table[size]", 1),
            ("guard let days = Int(text) else { return 0 }\nreturn days * 24", 1),
            ("return bytes.prefix(length - 4)", 1),
            ("return Array(repeating: 0, count: 8 - known)", 1),
            ("let size = try reader.readUInt64()\nguard size < 9 else { return 0 }\nsize + 1", 0),
            ("guard length >= 4 else { return [] }\nreturn bytes.prefix(length - 4)", 0),
        ])
    func searchFindsTraps(body: String, count: Int) throws {
        let search = try TrapSearch()
        let lines = ["func decode() {"] + body.split(separator: "\n").map { "    \($0)" } + ["}"]
        #expect(search.parsers(in: lines, at: "Example.swift").flatMap(search.traps).count == count)
    }
}
