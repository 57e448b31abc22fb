import MeshBase

/// A location in a file.
package struct YAMLLocation: Hashable, Sendable {
    package var file: String
    /// The 1-based line number, or `nil` for generated text.
    package var line: Int?

    package init(file: String, line: Int?) {
        self.file = file
        self.line = line
    }

    package func problem(_ message: String, fix: String) -> ConfigError {
        ConfigError(path: file, line: line, message: message, fix: fix)
    }
}

/// A YAML value. Scalars are kept as strings, and the caller parses numbers and Booleans.
package struct YAMLValue: Hashable, Sendable {
    package indirect enum Content: Hashable, Sendable {
        case null
        case text(String)
        case list([YAMLValue])
        case mapping([YAMLEntry])
    }

    package var content: Content
    package var location: YAMLLocation
    /// Whether a scalar is unquoted, so that it may be a number or a Boolean.
    package var isPlain = false

    package init(content: Content, location: YAMLLocation) {
        self.content = content
        self.location = location
    }

    package subscript(_ key: String) -> YAMLValue? {
        guard case .mapping(let entries) = content else { return nil }
        return entries.first { $0.key == key }?.value
    }
}

/// One `key: value`.
package struct YAMLEntry: Hashable, Sendable {
    package var key: String
    /// The location of the key.
    package var location: YAMLLocation
    package var value: YAMLValue

    package init(key: String, location: YAMLLocation, value: YAMLValue) {
        self.key = key
        self.location = location
        self.value = value
    }
}

extension YAMLValue {
    /// The value's type, for error messages.
    package var kind: String {
        switch content {
        case .null: "empty"
        case .text: "a string"
        case .list: "a list"
        case .mapping: "a mapping"
        }
    }
}
