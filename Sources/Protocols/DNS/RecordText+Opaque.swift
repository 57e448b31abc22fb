import MeshBase
import NetAddress

/// One parameter of a service binding in its text form (RFC 9460 section 2.1 and appendix A).
enum ServiceParameter {
    /// Parses `key=value`. `mandatory` and `ech` must be written as `keyN=`.
    static func read(_ bytes: [UInt8]) -> (key: UInt16, value: [UInt8])? {
        let parts = bytes.split(
            separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        let name = String(decoding: parts[0], as: UTF8.self).lowercased()
        let value = parts.count == 2 ? String(decoding: parts[1], as: UTF8.self) : nil
        let items = (value ?? "").split(separator: ",", omittingEmptySubsequences: false)
        switch name {
        case "alpn":
            guard parts.count == 2, let protocols = listItems(parts[1]),
                protocols.allSatisfy({ (1...255).contains($0.count) })
            else { return nil }
            return (1, protocols.flatMap { [UInt8($0.count)] + $0 })
        case "no-default-alpn": return value == nil ? (2, []) : nil
        case "port": return UInt16(value ?? "").map { (3, [UInt8($0 >> 8), UInt8($0 & 255)]) }
        case "ipv4hint", "ipv6hint":
            let isIPv4 = name == "ipv4hint"
            let addresses = items.compactMap { IPAddress(String($0)) }
            guard addresses.count == items.count, addresses.allSatisfy({ $0.isIPv4 == isIPv4 })
            else { return nil }
            return (isIPv4 ? 4 : 6, addresses.flatMap(\.bytes))
        default:
            guard name.hasPrefix("key"), let key = UInt16(name.dropFirst(3)) else { return nil }
            return (key, Array(parts.count == 2 ? Array(parts[1]) : []))
        }
    }

    /// Splits a comma-separated list, in which a backslash escapes the next byte. Returns `nil` for
    /// a trailing backslash.
    private static func listItems(_ bytes: ArraySlice<UInt8>) -> [[UInt8]]? {
        var items: [[UInt8]] = [[]]
        var rest = bytes
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: ","): items.append([])
            case UInt8(ascii: "\\"):
                guard let escaped = rest.popFirst() else { return nil }
                items[items.count - 1].append(escaped)
            default: items[items.count - 1].append(byte)
            }
        }
        return items
    }

    /// Formats a list of length-prefixed items. Returns `nil` if it is malformed.
    private static func listText(_ value: ArraySlice<UInt8>) -> String? {
        var list: [UInt8] = []
        var rest = value
        while let length = rest.popFirst() {
            guard length > 0, rest.count >= length else { return nil }
            if !list.isEmpty { list.append(UInt8(ascii: ",")) }
            for byte in rest.prefix(Int(length)) {
                if byte == UInt8(ascii: ",") || byte == UInt8(ascii: "\\") {
                    list.append(UInt8(ascii: "\\"))
                }
                list.append(byte)
            }
            rest = rest.dropFirst(Int(length))
        }
        guard !list.isEmpty else { return nil }
        let isPlain = list.allSatisfy { (0x21...0x7E).contains($0) && $0 != 0x22 && $0 != 0x5C }
        return isPlain ? String(decoding: list, as: UTF8.self) : quotedText(list)
    }

    static func text(_ key: UInt16, _ value: ArraySlice<UInt8>) -> String {
        let generic = "key\(key)=\(quotedText(Array(value)))"
        switch key {
        case 1: return listText(value).map { "alpn=\($0)" } ?? generic
        case 2 where value.isEmpty: return "no-default-alpn"
        case 3 where value.count == 2:
            return
                "port=\(UInt16(value[value.startIndex]) << 8 | UInt16(value[value.startIndex + 1]))"
        case 4 where !value.isEmpty && value.count.isMultiple(of: 4),
            6 where !value.isEmpty && value.count.isMultiple(of: 16):
            let step = key == 4 ? 4 : 16
            let hints = stride(from: value.startIndex, to: value.endIndex, by: step).compactMap {
                IPAddress(bytes: value[$0..<min($0 + step, value.endIndex)]).map { "\($0)" }
            }
            return "ipv\(key)hint=\(hints.joined(separator: ","))"
        default: return generic
        }
    }
}

/// Formats opaque RDATA, using the generic format if it is not valid for its type.
func opaqueText(_ type: RecordType, _ raw: [UInt8]) -> String {
    var reader = DNSReader(raw)
    if let text = try? composedText(type, &reader, raw), reader.offset == raw.count { return text }
    return raw.isEmpty ? "\\# 0" : "\\# \(raw.count) \(raw.hex)"
}

private func composedText(
    _ type: RecordType, _ reader: inout DNSReader, _ raw: [UInt8]
) throws(DecodingFailure) -> String? {
    func characterString() throws(DecodingFailure) -> String {
        let count = Int(try reader.readByte())
        return quotedText(try reader.readBytes(count))
    }
    switch type {
    case .naptr:
        let numbers = "\(try reader.readUInt16()) \(try reader.readUInt16())"
        let texts = [try characterString(), try characterString(), try characterString()]
        let name = try reader.readName().fullyQualifiedText
        return "\(numbers) \(texts.joined(separator: " ")) \(name)"
    case .caa:
        let flags = try reader.readByte()
        let tag = try characterString()
        return "\(flags) \(tag) \(quotedText(try reader.readBytes(raw.count - reader.offset)))"
    case .tlsa:
        let head = "\(try reader.readByte()) \(try reader.readByte()) \(try reader.readByte())"
        let hash = try reader.readBytes(raw.count - reader.offset)
        return "\(head) \(hash.hex)"
    case .svcb, .https:
        var words = ["\(try reader.readUInt16())", try reader.readName().fullyQualifiedText]
        while reader.offset < raw.count {
            let key = try reader.readUInt16()
            let count = Int(try reader.readUInt16())
            words.append(ServiceParameter.text(key, try reader.readBytes(count)[...]))
        }
        return words.joined(separator: " ")
    default: return nil
    }
}

/// Returns `bytes` as a quoted string, with non-printable characters escaped.
func quotedText(_ bytes: [UInt8]) -> String {
    bytes.reduce(into: "\"") { text, byte in
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): text += "\\" + String(UnicodeScalar(byte))
        case 0x20...0x7E: text.unicodeScalars.append(UnicodeScalar(byte))
        default:
            let digits = String(byte)
            text += "\\" + String(repeating: "0", count: 3 - digits.count) + digits
        }
    } + "\""
}
