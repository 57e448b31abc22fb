/// The header fields of an IP packet that the policy decides on. For an ICMP error, they are the
/// fields of the quoted packet.
package struct ParsedPacket: Equatable, Sendable, BitwiseCopyable {
    package enum Kind: UInt8, Sendable, BitwiseCopyable {
        /// The headers are truncated, or could mean something else to the receiver.
        case malformed
        /// A TCP SYN without ACK, an echo request, or a protocol without ports.
        case request
        /// Any other TCP segment, an echo reply, or a quoted TCP or UDP packet.
        case requestOrResponse
        /// UDP.
        case datagram
        /// A fragment without the transport header.
        case laterFragment
    }

    /// Host-order numbers, with IPv4 in the low 32 bits.
    package private(set) var source: UInt128 = 0
    package private(set) var destination: UInt128 = 0
    package private(set) var sourcePort: UInt16 = 0
    package private(set) var destinationPort: UInt16 = 0
    /// The offset of the transport header, if the packet has one.
    package private(set) var transportOffset: UInt16 = 0
    /// The IP protocol, with ICMPv6 mapped to ICMP.
    package private(set) var transport: UInt8 = 0
    package private(set) var kind = Kind.malformed
    package private(set) var isIPv6 = false
    /// Whether the fields come from the packet that an ICMP error quotes.
    package private(set) var isQuoted = false

    /// More than the five that RFC 8200 section 4.1 provides for.
    private static var extensionHeaderLimit: Int { 8 }
    /// The first possible offset after a TCP header without options (RFC 1858 section 4).
    private static var minimumFragmentOffset: Int { 24 }

    /// A malformed packet.
    package init() {}

    /// Parses `count` bytes. Ignores the length fields, which GSO packets do not fill in.
    package init(_ bytes: UnsafePointer<UInt8>, count: Int) {
        guard let quoteOffset = parse(bytes, count: count) else { return }
        var quoted = ParsedPacket()
        quoted.isQuoted = true
        // An error goes to the sender of the quoted packet, and never quotes another error.
        guard quoted.parse(bytes + quoteOffset, count: count &- quoteOffset) == nil,
            quoted.kind != .malformed, quoted.isIPv6 == isIPv6, quoted.source == destination
        else { return }
        self = quoted
    }

    /// Another module would reach a synthesized `==` through a witness table.
    package static func == (first: ParsedPacket, second: ParsedPacket) -> Bool {
        first.source == second.source && first.destination == second.destination
            && first.sourcePort == second.sourcePort
            && first.destinationPort == second.destinationPort
            && first.transportOffset == second.transportOffset
            && first.transport == second.transport && first.kind == second.kind
            && first.isIPv6 == second.isIPv6 && first.isQuoted == second.isQuoted
    }

    /// Leaves ``kind`` malformed unless the headers are valid.
    ///
    /// - Returns: The offset of the quoted packet, if this is an ICMP error.
    @inline(__always)
    private mutating func parse(_ bytes: UnsafePointer<UInt8>, count: Int) -> Int? {
        guard count >= 20 else { return nil }
        var offset: Int
        var fragmentOffset = 0
        var hasMoreFragments = false
        switch bytes[0] >> 4 {
        case 4:
            source = UInt128(bytes.number(at: 12) as UInt32)
            destination = UInt128(bytes.number(at: 16) as UInt32)
            transport = bytes[9]
            offset = Int(bytes[0] & 15) &* 4
            guard offset >= 20, offset <= count, transport != IPProtocol.icmp6,
                offset == 20 || Self.hasHarmlessOptions(bytes, end: offset)
            else { return nil }
            let field: UInt16 = bytes.number(at: 6)
            fragmentOffset = Int(field & 0x1FFF) &* 8
            hasMoreFragments = field & 0x2000 != 0
        case 6 where count >= 40:
            isIPv6 = true
            source = UInt128(high: bytes.number(at: 8), low: bytes.number(at: 16))
            destination = UInt128(high: bytes.number(at: 24), low: bytes.number(at: 32))
            transport = bytes[6]
            offset = 40
            var remaining = Self.extensionHeaderLimit
            while Self.isExtensionHeader(transport), fragmentOffset == 0 {
                guard remaining > 0, offset &+ 8 <= count else { return nil }
                remaining &-= 1
                var length = (Int(bytes[offset &+ 1]) &+ 1) &* 8
                if transport == IPProtocol.fragment {
                    let field: UInt16 = bytes.number(at: offset &+ 2)
                    fragmentOffset = Int(field & 0xFFF8)
                    hasMoreFragments = field & 1 != 0
                    length = 8
                    // A further header would move the transport header into a later fragment's
                    // reach.
                    remaining = 0
                } else if transport == IPProtocol.routing, bytes[offset &+ 3] != 0 {
                    // With segments left, the destination address is not the final one.
                    return nil
                }
                transport = bytes[offset]
                offset &+= length
            }
            guard offset <= count, transport != IPProtocol.icmp else { return nil }
            if transport == IPProtocol.icmp6 { transport = IPProtocol.icmp }
        default: return nil
        }
        guard fragmentOffset == 0 else {
            if fragmentOffset >= Self.minimumFragmentOffset { kind = .laterFragment }
            return nil
        }
        transportOffset = UInt16(truncatingIfNeeded: offset)
        let isError = parseTransport(bytes + offset, count: count &- offset)
        // A later fragment could overwrite the quoted headers.
        return isError && !hasMoreFragments ? offset &+ 8 : nil
    }

    /// - Returns: Whether the packet is an ICMP error.
    @inline(__always)
    private mutating func parseTransport(_ header: UnsafePointer<UInt8>, count: Int) -> Bool {
        switch transport {
        case IPProtocol.tcp, IPProtocol.udp:
            // An error may quote as little as eight bytes (RFC 792), which excludes TCP's flags.
            guard count >= (transport == IPProtocol.tcp && !isQuoted ? 20 : 8) else { return false }
            sourcePort = header.number(at: 0)
            destinationPort = header.number(at: 2)
            if isQuoted {
                kind = .requestOrResponse
            } else if transport == IPProtocol.udp {
                kind = .datagram
            } else {
                kind = header[13] & 0x12 == 0x02 ? .request : .requestOrResponse
            }
        case IPProtocol.icmp:
            guard count >= 8 else { return false }
            switch (isIPv6, header[0]) {
            // Unreachable, packet too big, time exceeded and parameter problem.
            case (false, 3), (false, 11), (false, 12), (true, 1), (true, 2), (true, 3), (true, 4):
                return true
            case (false, 8), (true, 128), (false, 0), (true, 129):
                (sourcePort, destinationPort) = (AccessService.echoPort, AccessService.echoPort)
                kind = header[0] == 8 || header[0] == 128 ? .request : .requestOrResponse
            default: kind = .request
            }
        default: kind = .request
        }
        return false
    }

    @inline(__always)
    private static func isExtensionHeader(_ number: UInt8) -> Bool {
        number == IPProtocol.hopByHop || number == IPProtocol.routing
            || number == IPProtocol.fragment || number == IPProtocol.destinationOptions
    }

    /// Whether the IPv4 options are well formed and include no source route (RFC 791 section 3.1).
    private static func hasHarmlessOptions(_ bytes: UnsafePointer<UInt8>, end: Int) -> Bool {
        var offset = 20
        while offset < end, bytes[offset] != 0 {
            if bytes[offset] == 1 {
                offset &+= 1
                continue
            }
            guard bytes[offset] != 131, bytes[offset] != 137, offset &+ 2 <= end,
                bytes[offset &+ 1] >= 2
            else { return false }
            offset &+= Int(bytes[offset &+ 1])
        }
        return offset <= end
    }
}

extension UnsafePointer<UInt8> {
    /// Loads a number in network byte order.
    @inline(__always)
    fileprivate func number<Number: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Number {
        Number(bigEndian: UnsafeRawPointer(self + offset).loadUnaligned(as: Number.self))
    }
}
