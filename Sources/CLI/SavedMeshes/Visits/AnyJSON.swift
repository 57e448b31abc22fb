import HTTPAPI

/// A JSON value of any shape, which nests one command's output in another's.
package struct AnyJSON: Codable, Sendable {
    private let value: any Encodable & Sendable

    init(wrapping value: any Encodable & Sendable) { self.value = value }

    /// Parses one value, or one value on each line as a list.
    package init?(_ text: String) {
        let forms = text.isEmpty ? [] : [text, "[\(text.nonemptyLines.joined(separator: ","))]"]
        let parsed = forms.compactMap { try? decodeJSON(AnyJSON.self, from: Array($0.utf8)) }
        guard let first = parsed.first else { return nil }
        self = first
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let types: [any (Codable & Sendable).Type] = [
            String?.self, Bool.self, Int64.self, UInt64.self, Double.self, [AnyJSON].self,
        ]
        for type in types {
            guard let decoded = try? type.init(from: decoder) else { continue }
            value = decoded
            return
        }
        value = try container.decode([String: AnyJSON].self)
    }

    package func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}
