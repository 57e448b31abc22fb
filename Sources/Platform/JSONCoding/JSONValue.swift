import FoundationEssentials

/// A JSON value of any shape. It can be written as a Swift literal.
package enum JSONValue: Hashable, Sendable {
    case null
    case bool(Bool)
    /// A `Decimal` holds every 64-bit integer exactly.
    case number(Decimal)
    case string(String)
    case array([JSONValue])
    case object([String: JSONValue])

    /// Returns `nil` unless `text` is JSON.
    package init?(parsing text: String) {
        guard let value = try? decodeJSON(JSONValue.self, from: Array(text.utf8)) else {
            return nil
        }
        self = value
    }

    package init(encoding value: some Encodable) throws {
        self = try decodeJSON(JSONValue.self, from: encodeJSON(value))
    }

    package static func integer(_ value: Int) -> JSONValue { .number(Decimal(value)) }

    package subscript(_ key: String) -> JSONValue? {
        guard case .object(let members) = self else { return nil }
        return members[key]
    }

    package var string: String? {
        guard case .string(let text) = self else { return nil }
        return text
    }

    /// One line, with sorted keys.
    package var text: String { jsonLine(self) }
}

extension JSONValue: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        self =
            if container.decodeNil() {
                .null
            } else if let text = try? container.decode(String.self) {
                .string(text)
            } else if let flag = try? container.decode(Bool.self) {
                .bool(flag)
            } else if let number = try? container.decode(Decimal.self) {
                .number(number)
            } else if (try? decoder.unkeyedContainer()) != nil {
                .array(try container.decode([JSONValue].self))
            } else {
                .object(try container.decode([String: JSONValue].self))
            }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .bool(let flag): try container.encode(flag)
        case .number(let number): try container.encode(number)
        case .string(let text): try container.encode(text)
        case .array(let items): try container.encode(items)
        case .object(let members): try container.encode(members)
        }
    }
}

extension JSONValue: ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral,
    ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    package init(stringLiteral value: String) { self = .string(value) }
    package init(integerLiteral value: Int) { self = .integer(value) }
    package init(booleanLiteral value: Bool) { self = .bool(value) }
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
        case (_, .null): return self
        default: return later
        }
    }
}
