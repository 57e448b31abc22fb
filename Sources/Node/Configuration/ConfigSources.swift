/// The sources of settings, in increasing order of precedence: presets, the configuration file, the
/// environment and the flags.
package struct ConfigSources: Sendable {
    /// Settings derived from other software's configuration files.
    package var presets: [NodeOption: Setting] = [:]
    /// The file's name and its text.
    package var file: (path: String, text: String)?
    package var environment: [String: String]
    /// The command-line flags. A flag without a value is omitted.
    package var flags: [NodeOption: [String]]

    package init(
        file: (path: String, text: String)? = nil, environment: [String: String] = [:],
        flags: [NodeOption: [String]] = [:]
    ) {
        self.file = file
        self.environment = environment
        self.flags = flags
    }
}

/// The raw values of an option, from the source with the highest precedence.
package struct Setting: Sendable {
    package var option: NodeOption
    package var values: [String]
    /// The flag, variable or file that set the option.
    package var path: String
    package var line: Int?

    package init(option: NodeOption, values: [String], path: String, line: Int? = nil) {
        self.option = option
        self.values = values
        self.path = path
        self.line = line
    }

    package func problem(_ message: String, fix: String) -> ConfigError {
        ConfigError(path: path, line: line, message: message, fix: fix)
    }
}

extension ConfigSources {
    /// Returns the highest-precedence setting of each option, and appends errors to `problems`.
    func settings(_ problems: inout [ConfigError]) -> [NodeOption: Setting] {
        var levels = [presets]
        levels.append(fileSettings(&problems))
        levels.append(environmentSettings(&problems))
        var given: [NodeOption: Setting] = [:]
        for option in NodeOption.allCases {
            guard let values = flags[option], !values.isEmpty else { continue }
            given[option] = Setting(option: option, values: values, path: option.flag)
        }
        levels.append(given)

        var result: [NodeOption: Setting] = [:]
        for level in levels {
            if level[.token] != nil, let file = level[.tokenFile] {
                problems.append(
                    file.problem("both a token and a token file are set", fix: "set only one")
                )
            }
            // A token file overrides a token from a lower-precedence source, and vice versa.
            if level[.token] != nil { result[.tokenFile] = nil }
            if level[.tokenFile] != nil { result[.token] = nil }
            result.merge(level) { _, stronger in stronger }
        }
        return result.mapValues { setting in
            var setting = setting
            setting.values = setting.values.map(setting.option.normalized)
            return setting
        }
    }

    private func fileSettings(_ problems: inout [ConfigError]) -> [NodeOption: Setting] {
        guard let file else { return [:] }
        var result: [NodeOption: Setting] = [:]
        for entry in parseConfigFile(file.text, path: file.path, problems: &problems) {
            guard let option = NodeOption(rawValue: entry.key) else {
                problems.append(
                    ConfigError(
                        path: file.path, line: entry.line, message: "unknown key \(entry.key)",
                        fix: suggestion(for: entry.key, among: NodeOption.allCases.map(\.rawValue))
                    ))
                continue
            }
            if entry.isList, !option.isList {
                problems.append(
                    ConfigError(
                        path: file.path, line: entry.line,
                        message: "\(entry.key) does not accept a list",
                        fix: "use \(entry.key): VALUE"))
                continue
            }
            // A key without a value is null, which is the same as omitting the key.
            guard entry.isList || !entry.values.isEmpty else { continue }
            guard result[option] == nil else {
                problems.append(
                    ConfigError(
                        path: file.path, line: entry.line,
                        message: "\(option.names.joined(separator: " and ")) are the same option",
                        fix: "remove one of the two"))
                continue
            }
            result[option] = Setting(
                option: option, values: entry.values, path: file.path, line: entry.line)
        }
        return result
    }

    private func environmentSettings(_ problems: inout [ConfigError]) -> [NodeOption: Setting] {
        let found = EnvironmentSettings(environment)
        for name in found.unknown {
            problems.append(
                ConfigError(
                    path: name, message: "unknown environment variable",
                    fix: suggestion(for: name, among: EnvironmentSettings.known.sorted())))
        }
        return found.settings
    }

    /// The directories that contain cloud-config files, or `nil` if none are set.
    package var cloudConfig: Setting? {
        var ignored: [ConfigError] = []
        return settings(&ignored)[.cloudConfig]
    }
}

/// Suggests the closest known word, or returns `advice` if none is close.
package func suggestion(
    for word: String, among known: [String],
    else advice: String = "remove it; `edgevpn-swift up --help` lists the valid options"
) -> String {
    let ranked = known.map { (distance(word, $0), $0) }.min { $0 < $1 }
    if let (distance, name) = ranked, distance <= max(2, word.count / 4) {
        return "did you mean \(name)?"
    }
    return advice
}

/// Returns the Levenshtein distance in bytes.
private func distance(_ first: String, _ second: String) -> Int {
    let first = Array(first.utf8.prefix(64))
    let second = Array(second.utf8.prefix(64))
    var row = Array(0...second.count)
    for (index, byte) in first.enumerated() {
        var diagonal = row[0]
        row[0] = index + 1
        for (column, other) in second.enumerated() {
            let substituted = diagonal + (byte == other ? 0 : 1)
            diagonal = row[column + 1]
            row[column + 1] = min(substituted, diagonal + 1, row[column] + 1)
        }
    }
    return row[second.count]
}
