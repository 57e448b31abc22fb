import NetAddress

/// A packet's way through the packet threads.
package enum PacketDirection: UInt8, Hashable, Sendable, BitwiseCopyable {
    /// From a tunnel to the interface.
    case inbound
    /// From the interface to a tunnel.
    case outbound
    /// From one tunnel to another, for a guest.
    case forwarded
}

package enum PacketVerdict: Hashable, Sendable, BitwiseCopyable {
    case allow
    /// An allowed UDP request whose response needs a record of the flow.
    case udpRequest
    /// A UDP packet that is allowed only as the response to a request.
    case udpResponse
    case deny
    /// Denied, and one of the addresses has no endpoint. This can be temporary, for example until
    /// a restarted node has read its pod ranges.
    case unknownAddress
}

/// Unretained pointers into a ``PacketFilter``, for a packet loop.
package struct PacketClassifier: BitwiseCopyable {
    /// The addresses behind the interface, and those behind the tunnels.
    let local: AddressTable
    let remote: AddressTable
    let portOwners: PortOwners
    /// The first row belongs to the unknown endpoint.
    let rows: UnsafePointer<UInt64>
    let rowLength: Int
    /// Owned by the evaluator.
    let index: RuleIndex

    func deallocate() {
        local.deallocate()
        remote.deallocate()
        portOwners.ranges.deallocate()
        rows.deallocate()
    }

    /// Decides a packet whose source address has been validated.
    ///
    /// For an inbound or forwarded ICMP error, the caller must also check that the quoted
    /// destination belongs to the peer that sent the error.
    package func verdict(for packet: ParsedPacket, _ direction: PacketDirection) -> PacketVerdict {
        // A quoted packet traveled in the opposite direction.
        let isFromLocal = direction == (packet.isQuoted ? .inbound : .outbound)
        let isToLocal = direction == (packet.isQuoted ? .outbound : .inbound)
        let source = row(of: packet.source, isIPv6: packet.isIPv6, isLocal: isFromLocal)
        let destination = row(of: packet.destination, isIPv6: packet.isIPv6, isLocal: isToLocal)
        let isAllowed: Bool
        switch packet.kind {
        case .malformed: isAllowed = false
        case .laterFragment:
            isAllowed =
                index.connects(from: source, to: destination + rowLength)
                || index.connects(from: destination, to: source + rowLength)
        case .request:
            isAllowed = allows(source, destination, packet.transport, packet.destinationPort)
        case .requestOrResponse:
            isAllowed =
                allows(source, destination, packet.transport, packet.destinationPort)
                || allows(destination, source, packet.transport, packet.sourcePort)
        case .datagram:
            let isRequest = allows(source, destination, packet.transport, packet.destinationPort)
            let isResponse = allows(destination, source, packet.transport, packet.sourcePort)
            if isRequest != isResponse { return isRequest ? .udpRequest : .udpResponse }
            isAllowed = isRequest
        }
        if isAllowed { return .allow }
        return source == rows || destination == rows ? .unknownAddress : .deny
    }

    @inline(__always)
    private func row(of address: UInt128, isIPv6: Bool, isLocal: Bool) -> RuleIndex.Row {
        let table = isLocal ? local : remote
        guard isIPv6 else {
            return rows + table.ipv4.value(at: UInt32(truncatingIfNeeded: address))
        }
        return rows + table.ipv6.value(at: address)
    }

    @inline(__always)
    private func allows(
        _ client: RuleIndex.Row, _ server: RuleIndex.Row, _ transport: UInt8, _ port: UInt16
    ) -> Bool {
        let key = AccessService.key(transport, port: port)
        let owner = rows + portOwners.row(for: server - rows, service: key)
        return index.firstRule(from: client, to: owner + rowLength, key: key) != nil
    }
}

/// Maps an address to the offset of its endpoint's rows.
struct AddressTable: BitwiseCopyable {
    let ipv4: RangeTable<UInt32>
    let ipv6: RangeTable<UInt128>

    func deallocate() {
        ipv4.deallocate()
        ipv6.deallocate()
    }
}

/// Maps the rows of an address that Services share to those of the Service that has a port.
struct PortOwners: BitwiseCopyable {
    /// The rows from this offset on do not depend on the port.
    let end: Int
    let ranges: RangeTable<UInt64>

    @inline(__always)
    static func key(row: Int, service: UInt32) -> UInt64 {
        UInt64(truncatingIfNeeded: row) << 32 | UInt64(truncatingIfNeeded: service)
    }

    @inline(__always)
    func row(for offset: Int, service: UInt32) -> Int {
        offset < end ? ranges.value(at: Self.key(row: offset, service: service)) : offset
    }
}

/// A sample of the packets that the policy denied.
package struct AccessDenial: Hashable, Sendable {
    package var direction: PacketDirection
    package var source: IPAddress
    package var destination: IPAddress
    /// What a rule would have to allow. `nil` for what may be a response, an ICMP error, a later
    /// fragment, or a packet with invalid headers.
    package var service: AccessService?

    package init(
        direction: PacketDirection, source: IPAddress, destination: IPAddress,
        service: AccessService?
    ) {
        self.direction = direction
        self.source = source
        self.destination = destination
        self.service = service
    }

    package init(_ packet: ParsedPacket, _ direction: PacketDirection) {
        let from = IPAddress(packet.source, isIPv6: packet.isIPv6)
        let to = IPAddress(packet.destination, isIPv6: packet.isIPv6)
        self.init(
            direction: direction, source: packet.isQuoted ? to : from,
            destination: packet.isQuoted ? from : to, service: nil)
        guard packet.isFromClient else { return }
        let port = packet.destinationPort
        switch packet.transport {
        case IPProtocol.tcp: service = .tcp(port...port)
        case IPProtocol.udp: service = .udp(port...port)
        case IPProtocol.icmp where port == AccessService.echoPort: service = .ping
        default: service = .ipProtocol(packet.transport)
        }
    }
}

extension ParsedPacket {
    /// The start of Linux's range. Other systems start higher.
    private static var firstEphemeralPort: UInt16 { 32_768 }

    /// Whether the destination port is that of a service, as far as one packet shows it.
    fileprivate var isFromClient: Bool {
        guard !isQuoted else { return false }
        let isFromEphemeral = sourcePort >= Self.firstEphemeralPort
        let isToEphemeral = destinationPort >= Self.firstEphemeralPort
        return switch kind {
        case .request: true
        case .requestOrResponse: isFromEphemeral && !isToEphemeral
        case .datagram: isFromEphemeral || !isToEphemeral
        case .malformed, .laterFragment: false
        }
    }
}
