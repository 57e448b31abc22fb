import FoundationEssentials

/// Encodes JSON with sorted keys, so that the output is deterministic. It is safe for a terminal.
package func encodeJSON(_ value: some Encodable, pretty: Bool = false) throws -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting =
        pretty
        ? [.sortedKeys, .withoutEscapingSlashes, .prettyPrinted]
        : [.sortedKeys, .withoutEscapingSlashes]
    return escapingUnprintableCharacters(inJSON: Array(try encoder.encode(value)))
}

/// The same as text, for a value without floating-point numbers, which alone can fail to encode.
package func jsonLine(_ value: some Encodable) -> String {
    String(decoding: (try? encodeJSON(value)) ?? [], as: UTF8.self)
}

package func decodeJSON<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
    try JSONDecoder().decode(type, from: Data(bytes))
}
