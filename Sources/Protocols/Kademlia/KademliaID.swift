import Cryptography
import MeshBase
import NetAddress

/// A 160-bit ID of a DHT node or value (BEP 5). The distance between two IDs is their XOR.
package struct KademliaID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// Big-endian words, so that comparing words compares bytes.
    private let high, middle: UInt64
    private let low: UInt32

    package static let count = 20

    private init(high: UInt64, middle: UInt64, low: UInt32) {
        (self.high, self.middle, self.low) = (high, middle, low)
    }

    /// Returns `nil` unless there are exactly 20 bytes.
    package init?(_ bytes: some Collection<UInt8>) {
        guard bytes.count == Self.count else { return nil }
        var reader = ByteReader(Array(bytes))
        guard let high = try? reader.readUInt64(), let middle = try? reader.readUInt64(),
            let low = try? reader.readUInt32()
        else { return nil }
        self.init(high: high, middle: middle, low: low)
    }

    /// Creates the ID of a value, which is its SHA-1 hash.
    package init(hashing bytes: [UInt8]) {
        var reader = ByteReader(sha1(bytes))
        high = (try? reader.readUInt64()) ?? 0
        middle = (try? reader.readUInt64()) ?? 0
        low = (try? reader.readUInt32()) ?? 0
    }

    package init(random: inout SeededGenerator) {
        high = random.next()
        middle = random.next()
        low = UInt32(truncatingIfNeeded: random.next())
    }

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: Self.count)
        writer.write(high)
        writer.write(middle)
        writer.write(low)
        return writer.bytes
    }

    package var description: String { bytes.hex }

    package static func < (lhs: KademliaID, rhs: KademliaID) -> Bool {
        (lhs.high, lhs.middle, lhs.low) < (rhs.high, rhs.middle, rhs.low)
    }

    package static func ^ (lhs: KademliaID, rhs: KademliaID) -> KademliaID {
        KademliaID(
            high: lhs.high ^ rhs.high, middle: lhs.middle ^ rhs.middle, low: lhs.low ^ rhs.low)
    }

    /// This ID or distance as a fraction of the key space.
    var fraction: Double { Double(high) / 0x1p64 }

    /// Returns the length of the common prefix of two IDs: 0 to 160 bits.
    package func sharedBits(with other: KademliaID) -> Int {
        let distance = self ^ other
        if distance.high != 0 { return distance.high.leadingZeroBitCount }
        if distance.middle != 0 { return 64 + distance.middle.leadingZeroBitCount }
        return 128 + distance.low.leadingZeroBitCount
    }

    /// Returns a random ID that shares exactly `bits` leading bits with this one.
    func randomID(sharing bits: Int, random: inout SeededGenerator) -> KademliaID {
        var result = bytes
        let noise = random.bytes(Self.count)
        for bit in bits..<160 {
            let mask = UInt8(0x80) >> UInt8(bit % 8)
            let source = bit == bits ? ~result[bit / 8] : noise[bit / 8]
            result[bit / 8] = result[bit / 8] & ~mask | source & mask
        }
        return KademliaID(result) ?? self
    }
}

// MARK: - Secure node IDs (BEP 42)

extension KademliaID {
    /// Creates an ID that is valid for `address`: the first 21 bits come from a CRC of the masked
    /// address.
    ///
    /// - Parameter seed: the last byte of the ID. Its low three bits are part of the CRC input.
    package init(for address: IPAddress, seed: UInt8, random: inout SeededGenerator) {
        let checksum = KademliaID.checksum(of: address, seed: seed)
        var bytes = random.bytes(Self.count)
        bytes[0] = UInt8(truncatingIfNeeded: checksum >> 24)
        bytes[1] = UInt8(truncatingIfNeeded: checksum >> 16)
        bytes[2] = UInt8(truncatingIfNeeded: checksum >> 8) & 0xF8 | bytes[2] & 7
        bytes[19] = seed
        self = KademliaID(bytes) ?? KademliaID(random: &random)
    }

    /// Whether this ID is valid for `address`. Any ID is valid for a local address.
    package func isSecured(by address: IPAddress) -> Bool {
        if address.isExemptFromSecureIDs { return true }
        let checksum = KademliaID.checksum(of: address, seed: UInt8(truncatingIfNeeded: low))
        return (UInt32(truncatingIfNeeded: high >> 32) ^ checksum) >> 11 == 0
    }

    private static func checksum(of address: IPAddress, seed: UInt8) -> UInt32 {
        let mask: [UInt8] =
            address.isIPv4
            ? [0x03, 0x0F, 0x3F, 0xFF] : [0x01, 0x03, 0x07, 0x0F, 0x1F, 0x3F, 0x7F, 0xFF]
        var masked = zip(address.bytes, mask).map { $0 & $1 }
        masked[0] |= (seed & 7) << 5
        return crc32c(masked)
    }
}

extension IPAddress {
    /// Whether this is in one of the local ranges that BEP 42 exempts, or in an IPv6 equivalent.
    package var isExemptFromSecureIDs: Bool { isLoopback || isLinkLocal || isPrivate }

    /// Whether the address is globally routable.
    var isPublic: Bool { !isExemptFromSecureIDs && !isUnspecified && !isMulticast && !isShared }

    /// The subnet whose addresses count as one source: the IPv4 /24 or the IPv6 /64.
    package var sourceSubnet: IPAddress { masked(to: isIPv4 ? 24 : 64) }
}

/// Computes CRC-32C (RFC 3720 appendix B.4) bit by bit, which is fast enough for a few bytes a few
/// times per second.
package func crc32c(_ bytes: [UInt8]) -> UInt32 {
    var remainder = ~UInt32(0)
    for byte in bytes {
        remainder ^= UInt32(byte)
        for _ in 0..<8 {
            remainder = remainder & 1 == 1 ? remainder >> 1 ^ 0x82F6_3B78 : remainder >> 1
        }
    }
    return ~remainder
}
