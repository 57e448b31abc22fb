import ArgumentParser
import ClusterHost
import Configuration
import Daemon
import FoundationEssentials
import ProcessSupport
import YAML

/// Generates the service's configuration file, which lists every option of `up` with its help.
enum ServiceConfigFile {
    /// - Parameter given: the options to set; the others are commented out.
    static func text(_ given: [NodeOption: [String]]) -> String {
        let header = """
            # Configuration of the edgevpn-swift node. The token is stored in a separate file.
            # To change an option, run `edgevpn-swift set`, or copy its line to a file such as
            # \(ConfigFiles.installedDropIns)/local.yaml and run `edgevpn-swift reload`. Both override
            # this file. If you edit this file, a package upgrade may ask which version to keep.
            # `edgevpn-swift config show` prints the effective values.

            """
        return header
            + explanations().map { option, help in
                "\n# \(help.abstract)\n" + line(option, given[option] ?? [], help)
            }.joined()
    }

    /// Parses a configuration file. Returns `nil` if it is invalid.
    static func parsedConfig(_ text: String, path: String) -> DaemonOptions? {
        resolve([ConfigFile(parsing: text, path: path)])
    }

    /// Returns `nil` if the files are invalid.
    static func resolve(_ files: [ConfigFile]) -> DaemonOptions? {
        try? DaemonOptions.resolve(
            ConfigSources(files: files), machineHostname: "", datastores: Datastore.kinds)
    }

    private static func line(_ option: NodeOption, _ values: [String], _ help: Help) -> String {
        if values.isEmpty {
            let example = help.kind == "flag" ? "true" : (help.valueName ?? "value").uppercased()
            return "#\(option.rawValue): \(option.isList ? "[\(example)]" : example)\n"
        }
        guard option.isList else { return "\(option.rawValue): \(quoted(values[0]))\n" }
        return "\(option.rawValue):\n" + values.map { "  - \(quoted($0))\n" }.joined()
    }

    private static func quoted(_ text: String) -> String {
        "\"\(text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\""
    }

    /// Returns each option's help, in the order of `up --help`.
    private static func explanations() -> [(option: NodeOption, help: Help)] {
        let dump = Data(UpCommand._dumpHelp().utf8)
        guard let tool = try? JSONDecoder().decode(Tool.self, from: dump) else { return [] }
        return tool.command.arguments.compactMap { help in
            guard help.shouldDisplay, let name = help.preferredName?.name,
                let option = NodeOption(rawValue: name), ![.token, .tokenFile].contains(option)
            else { return nil }
            return (option, help)
        }
    }

    private struct Tool: Decodable {
        var command: Command
    }

    private struct Command: Decodable {
        var arguments: [Help]
    }

    private struct Help: Decodable {
        struct Name: Decodable {
            var name: String
        }

        var abstract: String
        var kind: String
        var preferredName: Name?
        var shouldDisplay: Bool
        var valueName: String?

        private enum CodingKeys: CodingKey {
            case abstract, kind, preferredName, shouldDisplay, valueName
        }

        init(from decoder: any Decoder) throws {
            let values = try decoder.container(keyedBy: CodingKeys.self)
            abstract = try values.decodeIfPresent(String.self, forKey: .abstract) ?? ""
            kind = try values.decode(String.self, forKey: .kind)
            preferredName = try values.decodeIfPresent(Name.self, forKey: .preferredName)
            shouldDisplay = try values.decode(Bool.self, forKey: .shouldDisplay)
            valueName = try values.decodeIfPresent(String.self, forKey: .valueName)
        }
    }
}
