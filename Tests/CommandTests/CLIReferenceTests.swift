import Foundation
import Testing

@Suite("CLI reference")
struct CLIReferenceTests {
    @Test("docs/reference/cli.md matches the program's help")
    func pageIsCurrent() throws {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../../docs/reference/cli.md").standardized
        let page = try CLIReference(root: .root(), groups: CommandHelp.groups()).page()
        if ProcessInfo.processInfo.environment["UPDATE_DOCS"] == "1" {
            try Data(page.utf8).write(to: file)
        }
        // Comparing inside #expect would print both pages.
        let isCurrent = try String(contentsOf: file, encoding: .utf8) == page
        #expect(isCurrent, "run CLIReferenceTests with UPDATE_DOCS=1 to regenerate the page")
    }
}

/// Renders the program's help as Markdown.
private struct CLIReference {
    let root: CommandHelp
    let groups: [CommandHelp.Group]

    private static let introduction: String = """
        # CLI reference

        <!-- Generated from the help texts. To update it, run CLIReferenceTests with UPDATE_DOCS=1. -->

        This page lists every command of `edgevpn-swift`. For the same text in a terminal, run
        `edgevpn-swift help COMMAND` or `man edgevpn-swift`. Every command also accepts `--help` and
        `--version`. See also [Configuration](configuration.md) and [Exit codes](exit-codes.md).
        """

    /// An option that this many commands have, with the same help, is described only once.
    private static let commonThreshold: Int = 7

    /// The commands that accept the node's options, which configuration.md describes.
    private static let nodeCommands: Set<String> = ["up", "install", "set"]

    func page() throws -> String {
        let common = commonOptions()
        var index: [String] = ["| Group | Commands |", "|---|---|"]
        var sections: [String] = ["## Common options", list(of: common)]
        for group in groups {
            let links = group.commands.map { "[`\($0)`](#\($0))" }
            index.append("| \(group.title) | \(links.joined(separator: ", ")) |")
            sections.append("## \(group.title) commands")
            for name in group.commands {
                let command = try #require(root.subcommand(named: name))
                sections += blocks(of: command, path: [name], common: common)
            }
        }
        return ([Self.introduction, index.joined(separator: "\n")] + sections)
            .joined(separator: "\n\n") + "\n"
    }

    private func commonOptions() -> [CommandHelp.Argument] {
        func all(below command: CommandHelp) -> [CommandHelp.Argument] {
            command.listedSubcommands.flatMap { listedArguments(of: $0) + all(below: $0) }
        }
        let options = all(below: root).filter { $0.kind != "positional" }
        return Dictionary(grouping: options, by: item)
            .filter { $0.value.count >= Self.commonThreshold }
            .sorted { $0.key < $1.key }.compactMap(\.value.first)
    }

    private func blocks(
        of command: CommandHelp, path: [String], common: [CommandHelp.Argument]
    ) -> [String] {
        let name = path.joined(separator: " ")
        let takesNodeOptions = Self.nodeCommands.contains(name)
        let nodeOptions = takesNodeOptions ? root.subcommand(named: "up")?.arguments : nil
        let nodeItems = Set((nodeOptions ?? []).map(item))
        let commonItems = Set(common.map(item))
        let arguments = listedArguments(of: command)
        let own = arguments.filter {
            !commonItems.contains(item($0)) && !nodeItems.contains(item($0))
        }
        let shared = arguments.filter { commonItems.contains(item($0)) }

        var result: [String] = [
            "\(path.count == 1 ? "###" : "####") \(name)", escaped(command.abstract ?? ""),
        ]
        // Otherwise the usage would only repeat the heading.
        if arguments.contains(where: { $0.kind == "positional" || !$0.isOptional }) {
            result.append("    " + usage(of: name, arguments: arguments))
        }
        result += (command.aliases ?? []).map { "Alias: `\($0)`." }
        if let usual = command.defaultSubcommand {
            result.append("Default subcommand: `\(usual)`.")
        }
        result += (command.discussion ?? "").components(separatedBy: "\n\n").map(paragraph)
        if !own.isEmpty { result.append(list(of: own)) }
        if takesNodeOptions {
            result.append("For the node's options, see [Configuration](configuration.md).")
        }
        if !shared.isEmpty {
            let names = shared.map { "`\(shortLabel($0, among: common))`" }
            result.append("[Common options](#common-options): \(names.joined(separator: ", ")).")
        }
        return result.filter { !$0.isEmpty }
            + command.listedSubcommands.flatMap {
                blocks(of: $0, path: path + [$0.commandName], common: common)
            }
    }

    private func usage(of name: String, arguments: [CommandHelp.Argument]) -> String {
        let options = arguments.filter { $0.kind != "positional" }
        var words: [String] = [root.commandName, name]
        words += options.filter { !$0.isOptional }.map(label)
        if options.contains(where: \.isOptional) { words.append("[options]") }
        words += arguments.filter { $0.kind == "positional" }.map(positionalUsage)
        return words.joined(separator: " ")
    }

    /// Omits the options of the top-level command, which every command has.
    private func listedArguments(of command: CommandHelp) -> [CommandHelp.Argument] {
        let omitted = Set((root.arguments ?? []).flatMap { $0.names ?? [] })
        return (command.arguments ?? []).filter {
            $0.shouldDisplay && omitted.isDisjoint(with: $0.names ?? [])
        }
    }

    private func list(of arguments: [CommandHelp.Argument]) -> String {
        arguments.map(item).joined(separator: "\n")
    }

    /// The option's name, with its placeholder only if another option has the same name.
    private func shortLabel(
        _ option: CommandHelp.Argument, among options: [CommandHelp.Argument]
    ) -> String {
        let isAmbiguous = options.count { $0.names == option.names } > 1
        return isAmbiguous ? label(option) : String(label(option).prefix { $0 != " " })
    }

    private func label(_ argument: CommandHelp.Argument) -> String {
        let names = (argument.names ?? []).map { ($0.kind == "long" ? "--" : "-") + $0.name }
        let value = argument.kind == "flag" ? "" : "<\(argument.valueName ?? "")>"
        return [names.joined(separator: ", "), value].filter { !$0.isEmpty }.joined(separator: " ")
    }

    private func positionalUsage(_ argument: CommandHelp.Argument) -> String {
        let terminator = argument.parsingStrategy == "postTerminator" ? "-- " : ""
        let text = terminator + label(argument) + (argument.isRepeating ? " ..." : "")
        return argument.isOptional ? "[\(text)]" : text
    }

    private func item(_ argument: CommandHelp.Argument) -> String {
        var text = escaped(argument.abstract ?? "").replacing("\n", with: " ")
        if argument.kind != "flag", let value = argument.defaultValue, !value.isEmpty {
            text += " (default: \(value))"
        }
        return "- `\(label(argument))`: \(text)"
    }

    /// Help texts indent examples and tables by two spaces, and Markdown by four.
    private func paragraph(_ text: String) -> String {
        guard let indent = text.firstRange(of: #/(?m)^  /#) else { return escaped(text) }
        let heading = text[..<indent.lowerBound]
        let code = text[indent.lowerBound...].split(separator: "\n").map { "  " + $0 }
        return (heading.isEmpty ? "" : escaped(String(heading)) + "\n")
            + code.joined(separator: "\n")
    }

    /// Escapes Markdown syntax outside of code spans.
    private func escaped(_ text: String) -> String {
        var isCode = false
        return text.reduce(into: "") { result, character in
            if character == "`" { isCode.toggle() }
            if !isCode, "*<".contains(character) { result.append("\\") }
            result.append(character)
        }
    }
}
