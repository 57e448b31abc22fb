/// An address of a local interface, with its prefix length.
package struct InterfaceAddress: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var ip: IPAddress
    /// 0...32 for IPv4, 0...128 for IPv6.
    package var prefixLength: Int

    /// Returns `nil` if the length is invalid for the address family.
    package init?(_ ip: IPAddress, prefixLength: Int) {
        guard (0...ip.bitWidth).contains(prefixLength) else { return nil }
        self.ip = ip
        self.prefixLength = prefixLength
    }

    /// The subnet that contains the address.
    package var prefix: IPPrefix { IPPrefix(ip, length: prefixLength) ?? IPPrefix(host: ip) }

    package var description: String { "\(ip)/\(prefixLength)" }

    package static func < (lhs: InterfaceAddress, rhs: InterfaceAddress) -> Bool {
        (lhs.ip, lhs.prefixLength) < (rhs.ip, rhs.prefixLength)
    }
}
