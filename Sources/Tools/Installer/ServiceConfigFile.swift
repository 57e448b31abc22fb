import ClusterHost
import Configuration

/// Generates the service's configuration file, which lists every option of `up` with its help.
package enum ServiceConfigFile {
    /// - Parameter given: the options to set; the others are commented out.
    package static func text(_ given: [NodeOption: [String]]) -> String {
        let header = """
            # Configuration of the edgevpn-swift node. The token is stored in a separate file.
            # To set an option, uncomment its line and edit the value, then restart the service.
            # `edgevpn-swift up --help` lists the same options.

            """
        return header
            + listed.map { option in
                "\n# \(help(of: option))\n" + line(option, given[option] ?? [])
            }.joined()
    }

    /// Parses a configuration file. Returns `nil` if it is invalid.
    package static func parsedConfig(_ text: String, path: String) -> DaemonOptions? {
        try? DaemonOptions.resolve(
            ConfigSources(file: (path, text)), machineHostname: "",
            datastores: Datastore.kinds)
    }

    private static func line(_ option: NodeOption, _ values: [String]) -> String {
        if values.isEmpty {
            let example =
                option.isFlag ? "true" : (option.valueName ?? option.rawValue).uppercased()
            return "#\(option.rawValue): \(option.isList ? "[\(example)]" : example)\n"
        }
        guard option.isList else { return "\(option.rawValue): \(quoted(values[0]))\n" }
        return "\(option.rawValue):\n" + values.map { "  - \(quoted($0))\n" }.joined()
    }

    private static func quoted(_ text: String) -> String {
        "\"\(text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\""
    }

    /// The options that the file lists, in the order of `up --help`.
    private static var listed: [NodeOption] {
        NodeOption.allCases.filter { !$0.help.isEmpty && ![.token, .tokenFile].contains($0) }
    }

    private static func help(of option: NodeOption) -> String {
        option == .cluster ? option.help(listing: Datastore.choices) : option.help
    }
}
