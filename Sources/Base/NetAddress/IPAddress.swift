import CInet
import MeshBase

/// An IPv4 or IPv6 address without a port.
public enum IPAddress: Hashable, Sendable {
    /// Host-order number: 10.1.2.3 is 0x0A010203.
    case v4(UInt32)
    /// The two halves of the 128-bit number, most significant first.
    case v6(UInt64, UInt64)
}

extension IPAddress: Comparable {
    public static func < (lhs: IPAddress, rhs: IPAddress) -> Bool {
        switch (lhs, rhs) {
        case (.v4(let first), .v4(let second)): first < second
        case (.v6(let high1, let low1), .v6(let high2, let low2)):
            (high1, low1) < (high2, low2)
        case (.v4, .v6): true
        case (.v6, .v4): false
        }
    }
}

extension IPAddress {
    package var isIPv4: Bool {
        if case .v4 = self { true } else { false }
    }

    /// 32 or 128.
    package var bitWidth: Int { isIPv4 ? 32 : 128 }

    /// 4 or 16 bytes in network order.
    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 16)
        switch self {
        case .v4(let value): writer.write(value)
        case .v6(let high, let low):
            writer.write(high)
            writer.write(low)
        }
        return writer.bytes
    }

    /// Creates an address from 4 or 16 bytes in network order. Returns `nil` for any other length.
    @inlinable
    package init?<Bytes: Collection<UInt8>>(bytes: Bytes) {
        var high: UInt64 = 0
        var low: UInt64 = 0
        for byte in bytes {
            high = high << 8 | low >> 56
            low = low << 8 | UInt64(byte)
        }
        switch bytes.count {
        case 4: self = .v4(UInt32(truncatingIfNeeded: low))
        case 16: self = .v6(high, low)
        default: return nil
        }
    }

    package var isUnspecified: Bool {
        self == .v4(0) || self == .v6(0, 0)
    }

    package var isLoopback: Bool {
        switch self {
        case .v4(let value): value >> 24 == 127
        case .v6(let high, let low): high == 0 && low == 1
        }
    }

    /// 169.254.0.0/16 or fe80::/10.
    package var isLinkLocal: Bool {
        switch self {
        case .v4(let value): value >> 16 == 0xA9FE
        case .v6(let high, _): high >> 54 == 0xFE80 >> 6
        }
    }

    /// Whether this is a carrier-grade NAT address (RFC 6598).
    package var isShared: Bool {
        guard case .v4(let bits) = self else { return false }
        return bits >> 22 == 0x6440_0000 >> 22
    }

    /// RFC 1918 and unique local addresses (RFC 4193).
    package var isPrivate: Bool {
        switch self {
        case .v4(let bits):
            bits >> 24 == 10 || bits >> 20 == 0xAC1 || bits >> 16 == 0xC0A8
        case .v6(let high, _):
            high >> 57 == 0xFC >> 1
        }
    }

    /// Whether the address is valid only inside a site, a carrier's network or a VPN.
    package var isInternal: Bool { isPrivate || isShared }

    package var isMulticast: Bool {
        switch self {
        case .v4(let value): value >> 28 == 0xE
        case .v6(let high, _): high >> 56 == 0xFF
        }
    }

    /// An IPv4-mapped IPv6 address (::ffff:a.b.c.d) as IPv4; everything else unchanged.
    package var unmapped: IPAddress {
        if case .v6(0, let low) = self, low >> 32 == 0xFFFF {
            return .v4(UInt32(truncatingIfNeeded: low))
        }
        return self
    }

    /// The 128-bit form in which IPv4 is ::ffff:a.b.c.d, for fixed-size layouts.
    package var mappedBytes: [UInt8] {
        switch self {
        case .v4: [UInt8](repeating: 0, count: 10) + [0xFF, 0xFF] + bytes
        case .v6: bytes
        }
    }
}

// MARK: - Text (RFC 4291 section 2.2, RFC 5952)

extension IPAddress: CustomStringConvertible, LosslessStringConvertible {
    public init?(_ text: String) {
        let isIPv6 = text.utf8.contains(UInt8(ascii: ":"))
        var bytes = [UInt8](repeating: 0, count: isIPv6 ? 16 : 4)
        guard !text.utf8.contains(0), inet_parse(isIPv6, text, &bytes) else { return nil }
        self.init(bytes: bytes)
    }

    public var description: String {
        String(unsafeUninitializedCapacity: inet_text_capacity) {
            Int(inet_format(!isIPv4, bytes, $0.baseAddress))
        }
    }
}

extension IPAddress: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let value = IPAddress(text) else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "not an address")
        }
        self = value
    }

    public func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

extension IPAddress {
    /// Stands for a hostname that only an HTTP proxy can resolve, in the reserved block 240.0.0.0/8.
    package init(placeholderFor host: String) {
        self = .v4(
            0xF000_0000 | host.utf8.reduce(UInt32(0)) { $0 &* 131 &+ UInt32($1) } & 0xFF_FFFF)
    }

    package var isPlaceholder: Bool { isIPv4 && bytes.first == 240 }
}
