import ClusterHost
import Configuration
import Daemon
import MeshBase

/// Generates the service's configuration file, which lists every option of `up` with its help.
package enum ServiceConfigFile {
    /// - Parameter given: the options to set; the others are commented out.
    package static func text(_ given: [NodeOption: [String]]) -> String {
        let header = """
            # Configuration of the edgevpn-swift node. The token is stored in a separate file.
            # To change an option, run `edgevpn-swift set`, or copy its line to a file such as
            # \(ConfigFiles.installedDropIns)/local.yaml and run `edgevpn-swift reload`. Both override
            # this file. A package upgrade keeps your edits.
            # `edgevpn-swift config show` prints the effective values.

            """
        return header
            + listed.map { option in
                "\n# \(help(of: option))\n" + line(option, given[option] ?? [])
            }.joined()
    }

    /// Returns the text of a drop-in file with the given options added.
    package static func appending(_ given: [NodeOption: [String]], to text: String) -> String {
        let lines = listed.compactMap { option in
            given[option].flatMap { $0.isEmpty ? nil : line(option, $0) }
        }
        return text + (text.hasSuffix("\n") ? "" : "\n") + lines.joined()
    }

    /// Parses a configuration file. Returns `nil` if it is invalid.
    package static func parsedConfig(_ text: String, path: String) -> DaemonOptions? {
        resolve([ConfigFile(parsing: text, path: path)])
    }

    /// Returns `nil` if the files are invalid.
    package static func resolve(_ files: [ConfigFile]) -> DaemonOptions? {
        try? DaemonOptions.resolve(
            ConfigSources(files: files), machineHostname: "", datastores: Datastore.kinds)
    }

    private static func line(_ option: NodeOption, _ values: [String]) -> String {
        if values.isEmpty {
            let example =
                option.isFlag ? "true" : (option.valueName ?? option.rawValue).uppercased()
            return "#\(option.rawValue): \(option.isList ? "[\(example)]" : example)\n"
        }
        guard option.isList else { return "\(option.rawValue): \(values[0].doubleQuoted)\n" }
        return "\(option.rawValue):\n" + values.map { "  - \($0.doubleQuoted)\n" }.joined()
    }

    /// The options that the file lists, in the order of `help up`.
    private static var listed: [NodeOption] {
        NodeOption.allCases.filter { !$0.help.isEmpty && ![.token, .tokenFile].contains($0) }
    }

    private static func help(of option: NodeOption) -> String {
        option.description(listing: option == .cluster ? Datastore.choices : nil)
    }
}
