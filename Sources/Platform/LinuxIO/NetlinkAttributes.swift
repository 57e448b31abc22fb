/// The attributes of a netlink message (netlink(7)): each has a length and a type of 16 bits in host
/// order, its value, and padding to four bytes.
package struct NetlinkAttributes: Sequence, IteratorProtocol {
    private var rest: ArraySlice<UInt8>

    package init(_ bytes: ArraySlice<UInt8>) {
        rest = bytes
    }

    package mutating func next() -> (type: UInt16, value: ArraySlice<UInt8>)? {
        guard let length = rest.hostOrderInteger(at: 0, UInt16.self).map({ Int($0) }),
            let type = rest.hostOrderInteger(at: 2, UInt16.self), length >= 4, length <= rest.count
        else { return nil }
        let value = rest.dropFirst(4).prefix(length - 4)
        rest = rest.dropFirst((length + 3) / 4 * 4)
        // The top two bits are the nested and byte order flags.
        return (type & 0x3FFF, value)
    }

    /// Encodes one attribute, including its padding.
    static func encode(_ type: UInt16, _ value: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        withUnsafeBytes(of: UInt16(truncatingIfNeeded: value.count + 4)) { bytes += $0 }
        withUnsafeBytes(of: type) { bytes += $0 }
        return bytes + value + [UInt8](repeating: 0, count: (4 - value.count % 4) % 4)
    }
}

extension ArraySlice<UInt8> {
    /// Reads a host-order integer at `offset`. Returns `nil` if it is out of bounds.
    func hostOrderInteger<Number: FixedWidthInteger>(at offset: Int, _: Number.Type) -> Number? {
        guard count >= offset + MemoryLayout<Number>.size else { return nil }
        return withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Number.self) }
    }
}
