import ArgumentParser
import Configuration
import ProcessSupport

/// Returns the command that the arguments select, and its depth below the root command. Rejects a
/// mistyped subcommand at any level, and suggests the closest one.
///
/// Runs before the parser, which would pass the word to a default subcommand, or ignore it and exit
/// with status 0 if help is requested.
func findSubcommand(
    in arguments: [String]
) throws(CommandFailure) -> (type: any ParsableCommand.Type, depth: Int) {
    var command: any ParsableCommand.Type = EdgeVPNCommand.self
    var path: [String] = command.names
    for word in arguments.dropFirst(arguments.first == "help" ? 1 : 0) {
        let subcommands = command.configuration.subcommands
        if let next = subcommands.first(where: { $0.names.contains(word) }) {
            command = next
            path.append(word)
            continue
        }
        guard !subcommands.isEmpty, looksLikeSubcommand(word) else { break }
        let isRoot = path.count == 1
        guard !isRoot || word != "help" else { break }
        let names = subcommands.flatMap { $0.names } + (isRoot ? ["help"] : [])
        let parent = path.joined(separator: " ")
        let intended = isRoot ? otherProgramsNames[word.lowercased()] : nil
        throw .usageError(
            parent, "unknown subcommand \(quoted(word))",
            fix: suggestion(
                for: intended ?? word.lowercased(), among: names,
                else: "run `\(parent) --help` to list the subcommands"))
    }
    return (command, path.count - 1)
}

/// The closest spelling of these is a command that does something else.
private let otherProgramsNames: [String: String] = [
    "join": "install", "login": "install", "remove": "forget", "delete": "forget",
]

/// Options and values such as `tcp/80` are left to the parser.
private func looksLikeSubcommand(_ word: String) -> Bool {
    word.count <= 32 && word.first?.isLetter == true
        && word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
}

extension ParsableCommand {
    /// The command's name, followed by its aliases.
    fileprivate static var names: [String] {
        [configuration.commandName ?? ""] + configuration.aliases
    }
}
