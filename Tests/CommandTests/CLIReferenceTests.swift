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

    func page() throws -> String {
        var index: [String] = ["| Group | Commands |", "|---|---|"]
        var sections: [String] = []
        for group in groups {
            let links = group.commands.map { "[`\($0)`](#\($0))" }
            index.append("| \(group.title) | \(links.joined(separator: ", ")) |")
            sections.append("## \(group.title) commands")
            for name in group.commands {
                sections += blocks(of: try #require(root.subcommand(named: name)), path: [name])
            }
        }
        return ([Self.introduction, index.joined(separator: "\n")] + sections)
            .joined(separator: "\n\n") + "\n"
    }

    private func blocks(of command: CommandHelp, path: [String]) -> [String] {
        let name = path.joined(separator: " ")
        let runsNode = name == "up" || name == "install"
        let arguments = listedArguments(of: command, withoutNodeOptions: runsNode)
        var usage: [String] = [root.commandName, name]
        if !command.listedSubcommands.isEmpty { usage.append("<subcommand>") }
        usage += arguments.filter { $0.kind != "positional" && !$0.isOptional }.map(label)
        if runsNode || arguments.contains(where: { $0.kind != "positional" && $0.isOptional }) {
            usage.append("[options]")
        }
        usage += arguments.filter { $0.kind == "positional" }.map(positionalUsage)

        var result: [String] = [
            "\(path.count == 1 ? "###" : "####") \(name)", escaped(command.abstract ?? ""),
            "```text\n\(usage.joined(separator: " "))\n```",
        ]
        result += (command.aliases ?? []).map { "Alias: `\($0)`." }
        if let usual = command.defaultSubcommand {
            result.append("Default subcommand: `\(usual)`.")
        }
        result += (command.discussion ?? "").components(separatedBy: "\n\n").map(paragraph)
        if !arguments.isEmpty {
            let header: [String] = ["| Argument | Description |", "|---|---|"]
            result.append((header + arguments.map(row)).joined(separator: "\n"))
        }
        if runsNode {
            result.append("For the node's options, see [Configuration](configuration.md).")
        }
        return result.filter { !$0.isEmpty }
            + command.listedSubcommands.flatMap { blocks(of: $0, path: path + [$0.commandName]) }
    }

    private func listedArguments(
        of command: CommandHelp, withoutNodeOptions: Bool
    ) -> [CommandHelp.Argument] {
        // The top-level command has the options that all commands share.
        let source = withoutNodeOptions ? root.subcommand(named: "up") : root
        let omitted = Set((source?.arguments ?? []).flatMap { $0.names ?? [] })
        return (command.arguments ?? []).filter {
            $0.shouldDisplay && omitted.isDisjoint(with: $0.names ?? [])
        }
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

    private func row(_ argument: CommandHelp.Argument) -> String {
        var text = escaped(argument.abstract ?? "").replacing("\n", with: " ")
        if argument.kind != "flag", let value = argument.defaultValue, !value.isEmpty {
            text += " (default: \(value))"
        }
        let cells: [String] = ["`\(label(argument))`", text]
        return "| \(cells.map { $0.replacing("|", with: "\\|") }.joined(separator: " | ")) |"
    }

    /// Help texts indent examples and tables by two spaces.
    private func paragraph(_ text: String) -> String {
        guard text.hasPrefix("  ") else { return escaped(text) }
        let lines = text.split(separator: "\n").map { $0.trimmingPrefix("  ") }
        return "```text\n\(lines.joined(separator: "\n"))\n```"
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
