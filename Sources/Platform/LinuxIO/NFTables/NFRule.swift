import NetAddress

/// A rule of nftables for the packets of one address family.
package struct NFRule: Hashable, Sendable {
    package enum Side: Hashable, Sendable {
        case source, destination
    }

    /// The raw values are IP protocol numbers.
    package enum Transport: UInt8, CaseIterable, Sendable {
        case tcp = 6
        case udp = 17
    }

    /// What connection tracking reports about a packet.
    package enum Connection: Hashable, Sendable {
        case new, establishedOrRelated, reply, destinationTranslated
    }

    package enum Statement: Hashable, Sendable {
        // Conditions
        /// The incoming interface for `source`, and the outgoing one for `destination`.
        case interface(Side, Set<String>, isNegated: Bool)
        case address(Side, [IPPrefix], isNegated: Bool)
        /// The address belongs to this machine.
        case localAddress(Side, isNegated: Bool = false)
        case port(Transport, Side, Set<UInt16>)
        case neighborDiscovery
        case notUDP
        /// The packet is UDP, and for another port than this one.
        case otherUDPPort(than: UInt16)
        /// The packet is UDP, and has up to 16 bytes of text at this offset from the start of its
        /// header. Letters match in either case.
        case udpText(offset: UInt32, [UInt8])
        case connection(Connection)
        case mark(UInt32, mask: UInt32 = .max)
        case connectionMark(UInt32)

        // Actions
        case accept, drop, masquerade
        /// Replaces the leading bits of an address (NAT).
        case translate(Side, to: IPPrefix)
        /// Lowers the segment size in a TCP handshake to what the route can carry.
        case clampMSS
        case setMark(UInt32)
        /// Copies the packet's mark to its connection, and back.
        case saveMark, restoreMark
    }

    package let family: IPFamily
    /// No list is empty. Prefixes are sorted, disjoint and of ``family``.
    package private(set) var statements: [Statement] = []

    /// Ignores the prefixes of the other family. Returns `nil` if no packet can match.
    package init?(_ family: IPFamily, _ statements: [Statement]) {
        self.family = family
        for var statement in statements {
            if case .address(let side, let networks, let isNegated) = statement {
                statement = .address(side, networks.only(family).compacted, isNegated: isNegated)
            }
            switch statement {
            case .interface(_, [], let isNegated), .address(_, [], let isNegated):
                guard isNegated else { return nil }
            case .port(_, _, []): return nil
            default: self.statements.append(statement)
            }
        }
    }
}

extension NFRule.Statement {
    package static func from(_ names: Set<String>) -> Self {
        .interface(.source, names, isNegated: false)
    }

    package static func from(not names: Set<String>) -> Self {
        .interface(.source, names, isNegated: true)
    }

    package static func to(_ names: Set<String>) -> Self {
        .interface(.destination, names, isNegated: false)
    }

    package static func to(not names: Set<String>) -> Self {
        .interface(.destination, names, isNegated: true)
    }

    package static func source(_ networks: [IPPrefix]) -> Self {
        .address(.source, networks, isNegated: false)
    }

    package static func source(not networks: [IPPrefix]) -> Self {
        .address(.source, networks, isNegated: true)
    }

    package static func destination(_ networks: [IPPrefix]) -> Self {
        .address(.destination, networks, isNegated: false)
    }

    package static func destination(not networks: [IPPrefix]) -> Self {
        .address(.destination, networks, isNegated: true)
    }
}
