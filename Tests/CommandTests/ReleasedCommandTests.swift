import Foundation
import Testing

/// Commands, flags and exit codes of the release 5bc42f9, as the program itself told them.
@Suite("Commands of the release 5bc42f9")
struct ReleasedCommandTests {
    private static func lines(_ name: String) throws -> [[String]] {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../ReleasedTests/Released/\(name)")
        return try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map {
            $0.split(separator: " ").map(String.init)
        }
    }

    @Test("Every command takes the flags and the arguments that it took")
    func flags() throws {
        let root = try CommandHelp.root()
        for line in try Self.lines("commands.txt") {
            var command = root
            var words = line[...]
            while let next = words.first.flatMap(command.subcommand(named:)) {
                command = next
                words.removeFirst()
            }
            let arguments = command.arguments ?? []
            let flags = Set(
                arguments.flatMap { argument in
                    (argument.names ?? []).map {
                        "--\($0.name)" + (argument.kind == "option" ? "=" : "")
                    }
                })
            for flag in words where flag.hasPrefix("--") {
                #expect(flags.contains(flag), "\(line[0]) \(command.commandName) lost \(flag)")
            }
            // What was enough still is, and what was taken still fits.
            let given = words.filter { $0.hasPrefix("<") }
            let taken = arguments.filter { $0.kind == "positional" }
            let needed = taken.count { !$0.isOptional }
            #expect(needed <= given.count { !$0.hasSuffix("?") }, "\(line)")
            #expect(
                taken.count >= given.count || taken.contains(where: \.isRepeating), "\(line)")
            #expect(!words.contains { !$0.hasPrefix("-") && !$0.hasPrefix("<") }, "\(line) is gone")
        }
    }

    @Test("Mistakes, failures and refusals end with the codes that they had")
    func exitCodes() throws {
        for line in try Self.lines("exits.txt") {
            let outcome = try Program.run(Array(line.dropFirst()))
            #expect("\(outcome.code)" == line[0], "\(line.dropFirst()): \(outcome.errors)")
        }
    }
}
