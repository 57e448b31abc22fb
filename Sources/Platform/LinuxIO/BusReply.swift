/// Reads the body of a D-Bus reply. Values past its end read as zero or empty.
package struct BusReply: Sendable {
    private let body: [UInt8]
    private var offset = 0

    package init(_ body: [UInt8]) {
        self.body = body
    }

    /// Starts at the value of a body that holds one variant.
    package init(variant body: [UInt8]) {
        self.body = body
        offset = Int(body.first ?? 0) + 2
    }

    /// Reads a 32-bit integer or a boolean.
    package mutating func number() -> UInt32 {
        align(4)
        return take(4).reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }

    package mutating func bytes() -> [UInt8] {
        let count = Int(number())
        return Array(take(count))
    }

    /// Reads a string or an object path.
    package mutating func text() -> String {
        defer { offset += 1 }
        return String(decoding: bytes(), as: UTF8.self)
    }

    /// Reads an array of structs; `element` must read all fields of one.
    package mutating func forEachStruct(_ element: (inout BusReply) -> Void) {
        let size = Int(number())
        align(8)
        let end = min(offset + size, body.count)
        while offset < end {
            align(8)
            element(&self)
        }
    }

    private mutating func align(_ alignment: Int) {
        offset = (offset + alignment - 1) / alignment * alignment
    }

    private mutating func take(_ count: Int) -> ArraySlice<UInt8> {
        defer { offset += count }
        return body.dropFirst(offset).prefix(count)
    }
}
