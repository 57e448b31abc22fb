/// The IPv6 prefix under which a NAT64 gateway makes IPv4 hosts reachable (RFC 6052).
package struct NAT64Prefix: Hashable, Sendable, CustomStringConvertible {
    private let prefix: IPPrefix

    /// The name whose AAAA records reveal the prefix (RFC 7050 section 2.2).
    package static let discoveryName: String = "ipv4only.arpa"
    /// That name's only IPv4 addresses: 192.0.0.170 and 192.0.0.171.
    private static let discoveryAddresses: [IPAddress] = [.v4(0xC000_00AA), .v4(0xC000_00AB)]
    /// The prefix lengths of RFC 6052 section 2.2, the most common first.
    private static let lengths: [Int] = [96, 64, 56, 48, 40, 32]
    /// The byte of an IPv6 address that never holds a part of the IPv4 address.
    private static let reservedByte: Int = 8

    /// 64:ff9b::/96 (RFC 6052 section 2.1).
    package static let wellKnown: NAT64Prefix? = NAT64Prefix(.v6(0x0064_FF9B << 32, 0), length: 96)

    private init?(_ address: IPAddress, length: Int) {
        guard !address.isIPv4, address == address.unmapped,
            let prefix = IPPrefix(address, length: length)
        else { return nil }
        self.prefix = prefix
    }

    /// Finds the prefix in the addresses of ``discoveryName``.
    package init?(discoveredIn addresses: [IPAddress]) {
        let found = addresses.lazy.flatMap { address in
            Self.lengths.compactMap { NAT64Prefix(address, length: $0) }.filter {
                $0.extract(address).map(Self.discoveryAddresses.contains) == true
            }
        }
        guard let first = found.first else { return nil }
        self = first
    }

    package var description: String { "\(prefix)" }

    /// Where the four bytes of the IPv4 address are.
    private var positions: [Int] {
        Array((Int(prefix.length) / 8..<16).filter { $0 != Self.reservedByte }.prefix(4))
    }

    /// Returns the IPv6 address of an IPv4 host, or `nil` for an IPv6 address.
    package func embed(_ address: IPAddress) -> IPAddress? {
        guard address.isIPv4 else { return nil }
        var bytes = prefix.address.bytes
        for (position, byte) in zip(positions, address.bytes) { bytes[position] = byte }
        return IPAddress(bytes: bytes)
    }

    /// Returns the IPv4 host that an address represents, or `nil` if it represents none.
    package func extract(_ address: IPAddress) -> IPAddress? {
        guard prefix.contains(address) else { return nil }
        let bytes = address.bytes
        return IPAddress(bytes: positions.map { bytes[$0] }).flatMap {
            embed($0) == address ? $0 : nil
        }
    }
}
