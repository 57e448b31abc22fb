/// How an init system or a shell starts K3s. The arguments may contain a token.
package struct K3sLaunch: Sendable {
    /// The service's name; `nil` for a process that was found running.
    package var unit: String?
    package var isRunning: Bool
    package let arguments: [String]
    private let environment: [String: String]

    /// K3s' flags have these aliases (pkg/cli/cmds).
    private static let shortFlags: [String: String] = [
        "c": "config", "d": "data-dir", "s": "server", "t": "token", "i": "node-ip",
    ]

    package init(
        unit: String?, isRunning: Bool, arguments: [String], environment: [String: String] = [:]
    ) {
        self.unit = unit
        self.isRunning = isRunning
        self.arguments = arguments
        self.environment = environment
    }

    /// The main configuration file, if the launch selects one. Only here does the variable override
    /// the flag (pkg/configfilearg/parser.go).
    package var configFile: String? {
        environment["K3S_CONFIG_FILE"].flatMap { $0.isEmpty ? nil : $0 } ?? flags["config"]?.last
    }

    /// Returns the configuration that K3s runs with. K3s inserts its files' keys before the arguments,
    /// and reads a variable only for a flag that is missing. The last item of a scalar counts.
    package func configuration(files: K3sConfig) -> K3sConfig {
        let variables = K3sConfig(
            key: "data-dir", items: [environment["K3S_DATA_DIR"]].compactMap(\.self))
        return K3sConfig(merging: [variables, files, flags])
    }

    /// K3s has no positional arguments after its role, so a value extends to the next flag. That
    /// restores a path with spaces, which `systemctl show` does not quote.
    private var flags: K3sConfig {
        var found: [(name: String, words: [String])] = []
        for word in arguments {
            if word.hasPrefix("-") {
                let parts = word.drop { $0 == "-" }.split(separator: "=", maxSplits: 1)
                found.append((String(parts.first ?? ""), parts.dropFirst().map(String.init)))
            } else if let last = found.indices.last {
                found[last].words.append(word)
            }
        }
        return K3sConfig(
            merging: found.map { name, words in
                K3sConfig(
                    key: (Self.shortFlags[name] ?? name) + "+",
                    items: [words.isEmpty ? "true" : words.joined(separator: " ")])
            })
    }
}

extension K3sLaunch {
    /// Parses the properties `ExecStart`, `Environment`, `EnvironmentFiles` and `ActiveState`.
    ///
    /// - Parameter read: returns the text of an environment file.
    /// - Returns: `nil` if the unit does not exist.
    package init?(unit: String, systemdProperties text: String, read: (String) -> String?) {
        func values(_ name: String) -> [Substring] {
            text.split(separator: "\n").filter { $0.hasPrefix(name + "=") }
                .map { $0.dropFirst(name.count + 1) }
        }
        guard let start = values("ExecStart").last, let mark = start.firstRange(of: "argv[]=")
        else { return nil }
        var variables = ShellVariables()
        for line in values("Environment") { variables.assign(shellWords(line)) }
        for file in values("EnvironmentFiles") {
            let path = file.split(separator: " (ignore_errors=").first ?? ""
            variables.assign(environmentFile: read(String(path)) ?? "")
        }
        let command = start[mark.upperBound...].split(separator: " ; ").first ?? ""
        // The start gate runs while the unit is activating.
        self.init(
            unit: unit, isRunning: values("ActiveState").last == "active",
            arguments: variables.expand(command).split(separator: " ").map(String.init),
            environment: variables.values)
    }

    /// - Parameter scripts: the service's shell files, in the order in which OpenRC sources them.
    package init(unit: String, openRCScripts scripts: [String]) {
        var variables = ShellVariables()
        for script in scripts { variables.assign(shellWords(script[...])) }
        let words = shellWords(variables.expand(variables.values["command_args"]?[...] ?? "")[...])
        self.init(
            unit: unit, isRunning: false, arguments: Array(words.prefix { !$0.contains(">") }),
            environment: variables.values)
    }
}
