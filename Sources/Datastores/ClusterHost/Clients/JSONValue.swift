import MeshBase
import YAML

/// A JSON document that can be written as a Swift literal.
package indirect enum JSONValue: Hashable, Sendable {
    case string(String)
    /// A number, a Boolean or `null`, as JSON writes it.
    case literal(String)
    case array([JSONValue])
    case object([String: JSONValue])

    /// Converts a YAML value. Unquoted numbers, `true` and `false` keep their types.
    package init(_ value: YAMLValue) {
        switch value.content {
        case .null: self = .literal("null")
        case .text(let text):
            self = value.isPlain && Self.isLiteral(text) ? .literal(text) : .string(text)
        case .list(let items): self = .array(items.map(JSONValue.init))
        case .mapping(let entries):
            let pairs = entries.map { ($0.key, JSONValue($0.value)) }
            self = .object(Dictionary(pairs, uniquingKeysWith: { first, _ in first }))
        }
    }

    private static func isLiteral(_ text: String) -> Bool {
        ["true", "false"].contains(text) || Int(text).map { "\($0)" } == text
            || Double(text).map { $0.isFinite && "\($0)" == text } == true
    }

    package subscript(_ key: String) -> JSONValue? {
        guard case .object(let members) = self else { return nil }
        return members[key]
    }

    package var string: String? {
        guard case .string(let text) = self else { return nil }
        return text
    }

    /// One line, with sorted keys.
    package var text: String {
        switch self {
        case .literal(let text): text
        case .string(let text): text.doubleQuoted
        case .array(let items): "[" + items.map(\.text).joined(separator: ", ") + "]"
        case .object(let members):
            "{"
                + members.sorted { $0.key < $1.key }
                .map { "\($0.key.doubleQuoted): \($0.value.text)" }.joined(separator: ", ") + "}"
        }
    }
}

extension JSONValue: ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral,
    ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    package init(stringLiteral value: String) { self = .string(value) }
    package init(integerLiteral value: Int) { self = .literal("\(value)") }
    package init(booleanLiteral value: Bool) { self = .literal("\(value)") }
    package init(arrayLiteral elements: JSONValue...) { self = .array(elements) }

    package init(dictionaryLiteral elements: (String, JSONValue)...) {
        self = .object(Dictionary(elements, uniquingKeysWith: { _, last in last }))
    }
}

extension JSONValue {
    /// Merges objects key by key. Lists are appended, and an item replaces one of the same `name`.
    package func merging(_ later: JSONValue) -> JSONValue {
        switch (self, later) {
        case (.object(let members), .object(let others)):
            return .object(members.merging(others) { $0.merging($1) })
        case (.array(let items), .array(let others)):
            let names = Set(others.compactMap { $0["name"] })
            return .array(items.filter { !($0["name"].map(names.contains) ?? false) } + others)
        // A key with nothing under it, as when its lines are commented out.
        case (_, .literal("null")): return self
        default: return later
        }
    }
}
