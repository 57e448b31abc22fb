import Foundation

/// A JSON object with values of mixed types.
struct JSONObject: Encodable {
    var fields: [String: any Encodable]

    init(_ fields: [String: any Encodable] = [:]) { self.fields = fields }

    private struct Field: Encodable {
        let value: any Encodable

        func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
    }

    func encode(to encoder: any Encoder) throws {
        try fields.mapValues { Field(value: $0) }.encode(to: encoder)
    }
}

/// Derives JSON schemas from `Decodable` types by recording which keys they decode.
final class JSONSchemas {
    /// The schemas of all objects seen so far, by name.
    private(set) var components: [String: JSONObject] = [:]

    func schema<Value: Decodable>(of type: Value.Type) throws -> JSONObject {
        try describe(type).schema
    }

    /// Also returns a placeholder value, so that the enclosing type can continue to decode.
    fileprivate func describe<Value: Decodable>(
        _ type: Value.Type
    ) throws -> (schema: JSONObject, value: Value) {
        func decoded(_ json: String) throws -> Value {
            try JSONDecoder().decode(type, from: Data(json.utf8))
        }
        if let enumeration = type as? any CaseIterable.Type {
            let names = rawValues(of: enumeration)
            return (JSONObject(["type": "string", "enum": names]), try decoded("\"\(names[0])\""))
        }
        if let array = type as? any JSONArray.Type {
            let items = try schema(of: array.elementType)
            return (JSONObject(["type": "array", "items": items]), try decoded("[]"))
        }
        if let map = type as? any JSONMap.Type {
            let values = try schema(of: map.valueType)
            let schema = JSONObject(["type": "object", "additionalProperties": values])
            return (schema, try decoded("{}"))
        }
        let scalars = [
            ("string", "\"\""), ("boolean", "true"), ("number", "0.5"), ("integer", "0"),
        ]
        // A struct without properties decodes from any JSON value.
        for (name, json) in scalars where (try? decoded("{}")) == nil {
            guard let value = try? decoded(json) else { continue }
            var schema = JSONObject(["type": name])
            if value is any UnsignedInteger { schema.fields["minimum"] = 0 }
            if value is UInt16 { schema.fields["maximum"] = UInt16.max }
            return (schema, value)
        }
        let decoder = RecordingDecoder(schemas: self)
        let value = try Value(from: decoder)
        // The name of a private type includes an address in parentheses.
        let name = String(reflecting: type).split(separator: ".").dropFirst()
            .filter { !$0.hasPrefix("(") }.joined()
            .replacing("Model", with: "")
        var object = JSONObject(["type": "object"])
        let required = Set(decoder.properties.keys).subtracting(decoder.optionalKeys).sorted()
        if !decoder.properties.isEmpty { object.fields["properties"] = decoder.properties }
        if !required.isEmpty { object.fields["required"] = required }
        components[name] = object
        return (JSONObject(["$ref": "#/components/schemas/\(name)"]), value)
    }

    private func rawValues<Value: CaseIterable>(of type: Value.Type) -> [String] {
        type.allCases.compactMap { ($0 as? any RawRepresentable)?.rawValue as? String }
    }
}

private protocol JSONArray {
    static var elementType: any Decodable.Type { get }
}

private protocol JSONMap {
    static var valueType: any Decodable.Type { get }
}

extension Array: JSONArray where Element: Decodable {
    fileprivate static var elementType: any Decodable.Type { Element.self }
}

extension Dictionary: JSONMap where Key == String, Value: Decodable {
    fileprivate static var valueType: any Decodable.Type { Value.self }
}

private struct UnsupportedCoding: Error {}

private final class RecordingDecoder: Decoder {
    let schemas: JSONSchemas
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]
    var properties: [String: JSONObject] = [:]
    var optionalKeys: Set<String> = []

    init(schemas: JSONSchemas) { self.schemas = schemas }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(RecordingContainer<Key>(decoder: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw UnsupportedCoding() }

    func singleValueContainer() throws -> any SingleValueDecodingContainer {
        throw UnsupportedCoding()
    }
}

private struct RecordingContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let decoder: RecordingDecoder
    let codingPath: [any CodingKey] = []
    let allKeys: [Key] = []

    func contains(_ key: Key) -> Bool { true }

    /// Only `decodeIfPresent` calls this.
    func decodeNil(forKey key: Key) -> Bool {
        decoder.optionalKeys.insert(key.stringValue)
        return false
    }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        let (schema, value) = try decoder.schemas.describe(type)
        decoder.properties[key.stringValue] = schema
        return value
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> { throw UnsupportedCoding() }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        throw UnsupportedCoding()
    }

    func superDecoder() throws -> any Decoder { throw UnsupportedCoding() }
    func superDecoder(forKey key: Key) throws -> any Decoder { throw UnsupportedCoding() }
}
