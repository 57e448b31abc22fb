import Foundation

/// A command as the program describes it in `--experimental-dump-help`.
struct CommandHelp: Decodable {
    struct Argument: Decodable {
        struct Name: Decodable, Hashable {
            var kind: String
            var name: String
        }

        var kind: String
        var names: [Name]?
        var valueName: String?
        var defaultValue: String?
        var abstract: String?
        var shouldDisplay: Bool
        var isOptional: Bool
        var isRepeating: Bool
        var parsingStrategy: String?
    }

    /// A heading of the top-level help and the subcommands under it.
    struct Group {
        var title: String
        var commands: [String]
    }

    var commandName: String
    var aliases: [String]?
    var abstract: String?
    var discussion: String?
    var defaultSubcommand: String?
    var shouldDisplay: Bool
    var arguments: [Argument]?
    var subcommands: [CommandHelp]?

    private struct Dump: Decodable {
        var command: CommandHelp
    }

    static func root() throws -> CommandHelp {
        let dump = try Program.run(["--experimental-dump-help"])
        return try JSONDecoder().decode(Dump.self, from: Data(dump.output.utf8)).command
    }

    /// Reads the groups from `help`, because the dump omits them.
    static func groups() throws -> [Group] {
        let suffix = " SUBCOMMANDS:"
        var groups: [Group] = []
        for line in try Program.run(["help"]).lines {
            if line.hasSuffix(suffix) {
                let title = line.prefix(1) + line.dropFirst().dropLast(suffix.count).lowercased()
                groups.append(Group(title: String(title), commands: []))
            } else if !groups.isEmpty, line.hasPrefix("  ") {
                let name = line.dropFirst(2).prefix { $0.isLowercase || $0 == "-" }
                if !name.isEmpty { groups[groups.count - 1].commands.append(String(name)) }
            }
        }
        return groups
    }

    /// The visible subcommands, without the parser's own `help`.
    var listedSubcommands: [CommandHelp] {
        (subcommands ?? []).filter { $0.shouldDisplay && $0.commandName != "help" }
    }

    func subcommand(named name: String) -> CommandHelp? {
        subcommands?.first { $0.commandName == name || $0.aliases?.contains(name) == true }
    }

    /// The words that select each command below this one, for example `["dns", "add"]`.
    var paths: [[String]] {
        listedSubcommands.flatMap { command in
            ([[]] + command.paths).map { [command.commandName] + $0 }
        }
    }
}
