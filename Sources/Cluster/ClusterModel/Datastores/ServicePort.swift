import MeshBase

/// A port on which a machine serves other members.
package struct ServicePort: Hashable, Sendable {
    /// The raw values are IANA protocol numbers.
    package enum Transport: UInt8, Hashable, Sendable {
        case tcp = 6
        case udp = 17
    }

    package var transport: Transport
    package var number: UInt16

    package init(transport: Transport, number: UInt16) {
        self.transport = transport
        self.number = number
    }

    package static func tcp(_ number: UInt16) -> ServicePort {
        ServicePort(transport: .tcp, number: number)
    }

    package static func udp(_ number: UInt16) -> ServicePort {
        ServicePort(transport: .udp, number: number)
    }
}

extension [ServicePort] {
    /// `TCP 2379, 2380 and UDP 8472`.
    package var words: String {
        let groups: [(String, ServicePort.Transport)] = [("TCP", .tcp), ("UDP", .udp)]
        return groups.compactMap { name, transport in
            let numbers = filter { $0.transport == transport }.map { "\($0.number)" }
            return numbers.isEmpty ? nil : "\(name) \(numbers.joined(separator: ", "))"
        }.joined(separator: " and ")
    }
}

/// The datastore ports that a machine's own firewall blocks for all members. It is published so
/// that peers can explain why the machine is unreachable.
///
///     1   layout version, 1
///     1   number of ports
///     3   each: transport protocol, port
///     n   fields of later releases; ignored
package struct FirewallReport: Hashable, Sendable {
    /// The key in the ledger bucket `cluster`.
    package static let key = "firewall"
    /// No datastore uses more ports.
    private static let portLimit = 16

    package var dropped: [ServicePort]

    package init(dropped: [ServicePort]) {
        self.dropped = Array(dropped.prefix(FirewallReport.portLimit))
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(UInt8(dropped.count))
        for port in dropped {
            writer.write(port.transport.rawValue)
            writer.write(port.number)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        var ports: [ServicePort] = []
        for _ in 0..<(try reader.readByte()) {
            let transport = ServicePort.Transport(rawValue: try reader.readByte())
            let number = try reader.readUInt16()
            // A later release may know more protocols.
            if let transport { ports.append(ServicePort(transport: transport, number: number)) }
        }
        self.init(dropped: ports)
    }
}
