import MeshBase

/// The options in one configuration file. The YAML module creates it from text.
package struct ConfigFile: Codable, Sendable {
    package let path: String
    package private(set) var settings: [NodeOption: Setting] = [:]
    package var problems: [ConfigError] = []
    private var keys: Set<String> = []

    package init(path: String) {
        self.path = path
    }

    /// Adds `key: value`, or records why it is invalid.
    ///
    /// - Parameter values: empty for a null, which is the same as omitting the key.
    /// - Parameter line: 1-based.
    package mutating func add(key: String, values: [String], isList: Bool, line: Int) {
        func problem(_ message: String, fix: String) -> ConfigError {
            ConfigError(path: path, line: line, message: message, fix: fix)
        }
        guard !key.isEmpty, key.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }), !mayHoldToken(key)
        else {
            return problems.append(problem("the key is missing or invalid", fix: "use KEY: VALUE"))
        }
        guard keys.insert(key).inserted else {
            return problems.append(
                problem("duplicate key \(quoted(key))", fix: "remove one of the two"))
        }
        // A stored file may have the former name.
        guard let option = NodeOption(rawValue: key == "founding-log" ? "bootstrap-log" : key)
        else {
            let fix = suggestion(for: key, among: NodeOption.allCases.map(\.rawValue))
            return problems.append(problem("unknown key \(key)", fix: fix))
        }
        guard option.isList || !isList else {
            return problems.append(
                problem("\(key) does not accept a list", fix: "use \(key): VALUE"))
        }
        guard isList || !values.isEmpty else { return }
        guard settings[option] == nil else {
            return problems.append(
                problem(
                    "bootstrap-log and founding-log are the same option",
                    fix: "remove one of the two"))
        }
        settings[option] = Setting(
            option: option, values: values, source: .file, path: path, line: line)
    }

    /// Returns the drop-in directory of a configuration file: its path with the extension `.d`.
    package static func dropInDirectory(of path: String) -> String {
        let nameStart = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
        let dot = path[nameStart...].dropFirst().lastIndex(of: ".") ?? path.endIndex
        return path[..<dot] + ".d"
    }

    mutating func remove(_ option: NodeOption) { settings[option] = nil }
}
