/// HTTP/2 header compression (RFC 7541), without its tables.
///
/// gRPC's trailers are not in the static table, so they are literals if the dynamic table's size is 0.
package enum HPACK {
    /// The symbols of each code length, in order. The code is canonical, so this determines it
    /// (appendix B). gRPC escapes the bytes that have longer codes.
    private static let huffmanSymbols: [Int: [UInt8]] = [
        5: "012aceiost", 6: " %-./3456789=A_bdfghlmnpru", 7: ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
        8: "&*,;XZ", 10: "!\"()?", 11: "'+|", 12: "#>", 13: "\0$@[]~", 14: "^}", 15: "<`{",
        19: "\\",
    ].mapValues { (symbols: String) in Array(symbols.utf8) }
    private static let longestCode: Int = 19

    static func encode(_ fields: [(name: String, value: String)]) -> [UInt8] {
        fields.flatMap { [0] + encode($0.name) + encode($0.value) }
    }

    private static func encode(_ text: String) -> [UInt8] {
        let size = UInt64(text.utf8.count)
        let header: [UInt8] = size < 0x7F ? [UInt8(size)] : [0x7F] + Varint.encode(size - 0x7F)
        return header + text.utf8
    }

    /// Returns the fields whose names are literals, or `nil` if the block is malformed.
    package static func literalFields(in block: [UInt8]) -> [String: String]? {
        var rest = block[...]
        var fields: [String: String] = [:]
        while let first = rest.first {
            let (mask, hasValue): (UInt8, Bool) =
                switch first {
                case 0x80...: (0x7F, false)  // indexed field
                case 0x40...: (0x3F, true)  // literal with indexing
                case 0x20...: (0x1F, false)  // table size update
                default: (0x0F, true)
                }
            guard let index = integer(&rest, mask: mask) else { return nil }
            guard hasValue else { continue }
            guard let name = index == 0 ? string(&rest) : "", let value = string(&rest) else {
                return nil
            }
            if index == 0 { fields[name] = value }
        }
        return fields
    }

    private static func integer(_ rest: inout ArraySlice<UInt8>, mask: UInt8) -> Int? {
        guard let first = rest.popFirst() else { return nil }
        guard first & mask == mask else { return Int(first & mask) }
        return Varint.decode(&rest).flatMap { Int32(exactly: $0) }.map { Int($0) + Int(mask) }
    }

    private static func string(_ rest: inout ArraySlice<UInt8>) -> String? {
        guard let first = rest.first, let size = integer(&rest, mask: 0x7F), size <= rest.count
        else { return nil }
        let bytes = Array(rest.prefix(size))
        rest = rest.dropFirst(size)
        return (first < 0x80 ? bytes : expand(bytes)).map { String(decoding: $0, as: UTF8.self) }
    }

    private static func expand(_ bytes: [UInt8]) -> [UInt8]? {
        var text: [UInt8] = []
        // `rank` is the distance of the bits so far from the first code of their length.
        var (rank, bits) = (0, 0)
        for byte in bytes {
            for shift in (0..<8).reversed() {
                rank = rank << 1 | Int(byte >> shift & 1)
                bits += 1
                guard bits <= longestCode else { return nil }
                let symbols = huffmanSymbols[bits] ?? []
                if rank < symbols.count {
                    text.append(symbols[rank])
                    (rank, bits) = (0, 0)
                } else {
                    rank -= symbols.count
                }
            }
        }
        return bits < 8 ? text : nil
    }
}
