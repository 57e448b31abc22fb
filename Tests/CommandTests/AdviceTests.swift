import Foundation
import Prerequisites
import Testing

@Suite("Commands that messages suggest", .needsReleaseBuild)
struct AdviceTests {
    @Test("Every backticked command in a message has valid subcommands and options")
    func commandsParse() throws {
        let root = try CommandHelp.root()
        let commands = try suggestedCommands()
        #expect(commands.count > 80)
        for (file, command) in commands {
            // edgevpn's flags for creating a token are translated before parsing, so no help has them.
            guard command != "-g -b" else {
                #expect(try Program.run(["-g", "-b"]).code == 0)
                continue
            }
            #expect(error(in: command, root) == nil, "\(file): `edgevpn-swift \(command)`")
        }
    }

    @Test(
        "The check rejects a command that does not parse",
        arguments: [
            "stauts", "cluster explian", "up --accept-route X", "up --hostname", "status X",
            "set --role auto",
        ])
    func rejectsUnparsableCommand(command: String) throws {
        #expect(error(in: command, try CommandHelp.root()) != nil)
    }

    @Test("A command that some cluster types reject is suggested only where the type is known")
    func clusterTypes() throws {
        let restricted: [String: Set<String>] = [
            // HealthTests covers the findings, and BootstrapAdvice checks the type. The others run only during a restore.
            "cluster restore": [
                "Remedy+Text", "RestoreCoordinator", "RestoreCoordinator+Requests", "RestoreRun",
                "DatastoreHost+Rebuilding",
                "BootstrapAdvice", "UpgradeCoordinator",
            ],
            // Only K3s reports a version.
            "cluster upgrade": ["MaintenanceReport", "UpgradeCoordinator"],
            "cluster env": ["KubectlCredentials"], "cluster kubeconfig": [],
            // Every server that can be upgraded or restored can save a snapshot.
            "cluster snapshot": ["UpgradeCoordinator", "RecoveryPlan+InPlace"],
        ]
        for (file, command) in try suggestedCommands() {
            let name = URL(fileURLWithPath: file).deletingPathExtension().lastPathComponent
            for (start, files) in restricted where command.hasPrefix(start) {
                #expect(files.contains(name), "\(file) suggests `\(command)`")
            }
        }
    }

    /// Stands for an interpolated value, which may be any number of words.
    private static let interpolation: String = "…"

    /// Returns what follows `edgevpn-swift` between backticks in the string literals of Sources.
    private func suggestedCommands() throws -> [(file: String, command: String)] {
        let sources = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../../Sources").standardized.path
        return try FileManager.default.subpathsOfDirectory(atPath: sources)
            .filter { $0.hasSuffix(".swift") }.flatMap { file in
                let text = try String(contentsOfFile: "\(sources)/\(file)", encoding: .utf8)
                guard text.contains("edgevpn-swift ") else { return [(String, String)]() }
                let code = text.split(separator: "\n").map { $0.drop { $0 == " " } }
                    .filter { !$0.hasPrefix("//") }.joined(separator: "\n")
                    .replacing("\"\n+ \"", with: "")
                    .replacing(/\\\((?:[^()]|\([^()]*\))*\)/, with: " \(Self.interpolation) ")
                return code.matches(of: /`(?:sudo )?edgevpn-swift ([^`">|]*)/)
                    .map { (file, String($0.1)) }
            }
    }

    /// Returns why the help does not allow `text`. Values are not checked, because many are
    /// placeholders.
    private func error(in text: String, _ root: CommandHelp) -> String? {
        var words = text.split(whereSeparator: \.isWhitespace).map(String.init)[...]
        var command = root
        while let next = words.first.flatMap(command.subcommand) {
            command = next
            words.removeFirst()
        }
        command = command.defaultSubcommand.flatMap(command.subcommand) ?? command
        let arguments = command.arguments ?? []
        let positionals = arguments.filter { $0.kind == "positional" }
        var remaining = positionals.contains(where: \.isRepeating) ? Int.max : positionals.count
        while let word = words.popFirst(), word != "--" {
            if word == Self.interpolation {
                remaining = .max
            } else if word.hasPrefix("--") {
                let name = String(word.dropFirst(2))
                let argument = arguments.first { ($0.names ?? []).contains { $0.name == name } }
                // `set` hides the options that it parses only to reject them.
                guard let argument, argument.shouldDisplay else { return "unknown option \(word)" }
                if argument.kind == "option" {
                    guard let value = words.popFirst() else { return "\(word) needs a value" }
                    if value == Self.interpolation { remaining = .max }
                }
            } else {
                guard remaining > 0 else { return "unexpected argument \(word)" }
                remaining -= 1
            }
        }
        return nil
    }
}
