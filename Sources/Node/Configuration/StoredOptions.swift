import MeshBase

/// The values that `set` stored, by option name. Names that this release does not know are kept.
package struct StoredOptions: Codable, Hashable, Sendable {
    package private(set) var values: [String: [String]]

    package init(_ values: [String: [String]] = [:]) {
        self.values = values
    }

    var settings: [NodeOption: Setting] {
        var result: [NodeOption: Setting] = [:]
        for option in NodeOption.allCases where option.isSettable {
            result[option] = values[option.rawValue].map {
                Setting(option: option, values: $0, source: .set, path: "set \(option.flag)")
            }
        }
        return result
    }

    /// Stored names that have no effect, sorted. A later release may have stored them.
    var ignoredNames: [String] {
        values.keys.filter { NodeOption(rawValue: $0)?.isSettable != true }.sorted()
    }

    /// Returns the values after a change. Checks names and sizes; resolving checks the values.
    package func applying(_ change: OptionChange) throws(ConfigErrors) -> StoredOptions {
        var result = change.unsetAll == true ? StoredOptions() : self
        var problems: [ConfigError] = []
        for name in change.unset ?? [] {
            let option = NodeOption(rawValue: name)
            if option == nil, values[name] == nil {
                problems.append(Self.unknown(name, command: "unset"))
            }
            result.values[option?.rawValue ?? name] = nil
        }
        for (name, given) in (change.set ?? [:]).sorted(by: { $0.key < $1.key }) {
            guard let option = NodeOption(rawValue: name) else {
                problems.append(Self.unknown(name, command: "set"))
                continue
            }
            if let (message, fix) = Self.problem(storing: given, for: option) {
                problems.append(ConfigError(path: "set \(option.flag)", message: message, fix: fix))
            }
            result.values[option.rawValue] = option.isEmptyList(given) ? [] : given
        }
        guard problems.isEmpty else { throw ConfigErrors(problems) }
        return result
    }

    /// More than any list option can use.
    private static let countLimit: Int = 256
    /// In bytes. The longest valid value has two domain names and an address.
    private static let lengthLimit: Int = 1_024

    private static func problem(
        storing values: [String], for option: NodeOption
    ) -> (message: String, fix: String)? {
        guard option.isSettable else {
            return (
                "this option cannot be changed with `set`, because it applies only at the start",
                "put it in the configuration file or a drop-in file, then restart the node"
            )
        }
        guard option.isList || values.count == 1 else {
            return ("this option takes exactly one value", "pass one value, or use `unset`")
        }
        guard values.count <= countLimit else {
            return ("the list has \(values.count) values", "pass at most \(countLimit)")
        }
        let invalid = values.first { value in
            value.utf8.count > lengthLimit || mayHoldToken(value)
                || value.unicodeScalars.contains { $0.properties.generalCategory == .control }
        }
        return invalid.map {
            (
                "invalid value \(quoted($0)) for \(option.rawValue)",
                "use \(option.acceptedValues ?? "another value")"
            )
        }
    }

    private static func unknown(_ name: String, command: String) -> ConfigError {
        ConfigError(
            path: command, message: "unknown option \(quoted(name))",
            fix: suggestion(
                for: name, among: NodeOption.allCases.map(\.rawValue),
                else: "`edgevpn-swift config show` lists the options"))
    }
}
