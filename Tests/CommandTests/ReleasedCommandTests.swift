import Foundation
import Testing

/// Compares against the commands, flags and exit codes recorded from release 5bc42f9.
@Suite("Compatibility with the commands of release 5bc42f9")
struct ReleasedCommandTests {
    private static func lines(_ name: String) throws -> [[String]] {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../ReleasedTests/Released/\(name)")
        return try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map {
            $0.split(separator: " ").map(String.init)
        }
    }

    @Test("Every command still accepts its released flags and arguments")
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
            // No new argument is required, and all released arguments are still accepted.
            let given = words.filter { $0.hasPrefix("<") }
            let taken = arguments.filter { $0.kind == "positional" }
            let needed = taken.count { !$0.isOptional }
            #expect(needed <= given.count { !$0.hasSuffix("?") }, "\(line)")
            #expect(
                taken.count >= given.count || taken.contains(where: \.isRepeating), "\(line)")
            #expect(!words.contains { !$0.hasPrefix("-") && !$0.hasPrefix("<") }, "\(line) is gone")
        }
    }

    @Test("Usage errors, failures and refusals keep their released exit codes")
    func exitCodes() throws {
        for line in try Self.lines("exits.txt") {
            let outcome = try Program.run(Array(line.dropFirst()))
            #expect("\(outcome.code)" == line[0], "\(line.dropFirst()): \(outcome.errors)")
        }
    }
}
