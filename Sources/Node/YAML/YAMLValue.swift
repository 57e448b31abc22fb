import Configuration

/// A location in a file.
package struct YAMLPlace: Hashable, Sendable {
    package var file: String
    /// Counted from 1; `nil` where the text is none that a person wrote.
    package var line: Int?

    package init(file: String, line: Int?) {
        self.file = file
        self.line = line
    }

    package func problem(_ message: String, fix: String) -> ConfigProblem {
        ConfigProblem(path: file, line: line, message: message, fix: fix)
    }
}

/// A value of a YAML file. Texts stay as they are written: what they mean is for whoever expects a
/// number or a switch there.
package struct YAMLValue: Hashable, Sendable {
    package indirect enum Content: Hashable, Sendable {
        case null
        case text(String)
        case list([YAMLValue])
        case mapping([YAMLEntry])
    }

    package var content: Content
    package var place: YAMLPlace
    /// Whether a text was written without quotes, so that it may be a number or a Boolean.
    package var isPlain = false

    package init(content: Content, place: YAMLPlace) {
        self.content = content
        self.place = place
    }

    package subscript(_ key: String) -> YAMLValue? {
        guard case .mapping(let entries) = content else { return nil }
        return entries.first { $0.key == key }?.value
    }
}

/// One `key: value`.
package struct YAMLEntry: Hashable, Sendable {
    package var key: String
    /// Of the key.
    package var place: YAMLPlace
    package var value: YAMLValue

    package init(key: String, place: YAMLPlace, value: YAMLValue) {
        self.key = key
        self.place = place
        self.value = value
    }
}

extension YAMLValue {
    /// For people.
    package var kind: String {
        switch content {
        case .null: "empty"
        case .text: "a string"
        case .list: "a list"
        case .mapping: "a mapping"
        }
    }
}
