import JSONCoding
import YAML

extension JSONValue {
    /// Converts a YAML value. Unquoted numbers, `true` and `false` keep their types.
    package init(_ value: YAMLValue) {
        switch value.content {
        case .null: self = .null
        case .text(let text):
            let isTyped =
                ["true", "false"].contains(text) || Int(text).map { "\($0)" } == text
                || Double(text).map { "\($0)" } == text
            self = (value.isPlain && isTyped ? JSONValue(parsing: text) : nil) ?? .string(text)
        case .list(let items): self = .array(items.map(JSONValue.init))
        case .mapping(let entries):
            let pairs = entries.map { ($0.key, JSONValue($0.value)) }
            self = .object(Dictionary(pairs, uniquingKeysWith: { first, _ in first }))
        }
    }
}
