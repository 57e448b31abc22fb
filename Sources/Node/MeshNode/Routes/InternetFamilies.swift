import NetAddress

/// The address families in which a machine has Internet access.
package struct InternetFamilies: OptionSet, Codable, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    package static let ipv4 = InternetFamilies(rawValue: 1)
    package static let ipv6 = InternetFamilies(rawValue: 2)

    /// `IPv4`, `IPv6` or both.
    package var names: [String] {
        [(Self.ipv4, "IPv4"), (.ipv6, "IPv6")].filter { contains($0.0) }.map(\.1)
    }

    /// The default-route prefix of each family.
    var blocks: [IPPrefix] {
        [(Self.ipv4, IPAddress.v4(0)), (.ipv6, .v6(0, 0))].filter { contains($0.0) }
            .compactMap { IPPrefix($0.1, length: 0) }
    }
}

extension MachineFacts {
    /// The families that this machine forwards as an exit node; `nil` if it is not one.
    ///
    ///     families (1): 1 for IPv4, 2 for IPv6, 3 for both; other bits and bytes are ignored
    package var offeredExit: InternetFamilies? {
        get { self[.offeredExit].map { InternetFamilies(rawValue: ($0.first ?? 0) & 3) } }
        set { self[.offeredExit] = newValue.map { [$0.rawValue] } }
    }
}

extension IPPrefix {
    /// Returns the fewest prefixes that cover this prefix except for `hole`.
    package func without(_ hole: IPPrefix) -> [IPPrefix] {
        guard overlaps(hole) else { return [self] }
        guard length < hole.length else { return [] }
        return (length..<hole.length).compactMap { bit in
            IPPrefix(hole.address.flipping(bit: bit), length: bit + 1)
        }
    }
}

extension IPAddress {
    /// - Parameter bit: the bit index, where 0 is the most significant.
    fileprivate func flipping(bit: Int) -> IPAddress {
        switch self {
        case .v4(let bits): .v4(bits ^ 1 << UInt32(31 - bit))
        case .v6(let high, let low):
            bit < 64
                ? .v6(high ^ 1 << UInt64(63 - bit), low) : .v6(high, low ^ 1 << UInt64(127 - bit))
        }
    }
}
