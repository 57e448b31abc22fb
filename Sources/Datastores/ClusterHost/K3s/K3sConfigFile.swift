import ClusterModel
import Configuration
import MeshBase
import YAML

/// A K3s configuration file, parsed as K3s parses it (pkg/configfilearg/parser.go).
package struct K3sConfigFile {
    let path: String
    private let text: String
    let entries: [YAMLEntry]

    /// - Throws: a syntax error with its line. It quotes no value, because values may be secret.
    package init(parsing text: String, path: String) throws(HostFailure) {
        (self.path, self.text) = (path, text)
        do throws(ConfigError) {
            // K3s decodes into go-yaml v2's `MapSlice`, which discards merged keys.
            entries = try readYAMLEntries(text, file: path).filter { $0.key != "<<" }
        } catch {
            throw HostFailure(error.description)
        }
    }

    init(path: String) throws(HostFailure) {
        try self.init(parsing: try readYAMLText(path), path: path)
    }

    package var config: K3sConfig {
        K3sConfig(
            merging: entries.map {
                K3sConfig(key: $0.key, items: $0.value.items.compactMap(\.flagValue))
            })
    }

    /// The file without the keys that conflict with `--cluster-reset`.
    package var textWithoutServer: String {
        entries.filter { !["server", "cluster-init"].contains($0.flagName) }.blockText
    }

    /// The keys that are not written as an unindented `KEY: VALUE` or as a list of `- ITEM` lines.
    /// Earlier releases left such keys out of the certified settings, although K3s applied them.
    var irregularKeys: [String] {
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        func line(at location: YAMLLocation) -> Substring {
            lines.prefix(location.line ?? 0).last ?? ""
        }
        return entries.filter { entry in
            let first = line(at: entry.location)
            guard first.drop(while: { "'\"".contains($0) }).hasPrefix(entry.key) else {
                return true
            }
            return entry.value.items.contains { item in
                guard case .text(let value) = item.content, !value.isEmpty else { return false }
                return !first.contains(value)
                    && !line(at: item.location).drop(while: \.isWhitespace).hasPrefix("- ")
            }
        }.map(\.flagName)
    }
}

extension K3sConfig {
    init(files: [K3sConfigFile]) {
        self.init(merging: files.map(\.config))
    }

    /// Skips the files that are missing or invalid.
    init(readableAmong paths: [String]) {
        self.init(files: paths.compactMap { try? K3sConfigFile(path: $0) })
    }
}

extension YAMLEntry {
    fileprivate var flagName: String { String(key.prefix { $0 != "+" }) }
}

extension YAMLValue {
    fileprivate var items: [YAMLValue] {
        if case .list(let items) = content { items } else { [self] }
    }

    /// The text that K3s passes to a flag. Unquoted Booleans follow YAML 1.1.
    fileprivate var flagValue: String? {
        guard case .text(let text) = content else { return nil }
        guard isPlain else { return text }
        return switch text {
        case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "True", "TRUE": "true"
        case "n", "N", "no", "No", "NO", "off", "Off", "OFF", "False", "FALSE": "false"
        default: text
        }
    }
}
