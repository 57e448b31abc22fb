import AccessPolicy
import NetAddress

/// Builds IP packets without checksums.
package struct TestPacket: Sendable {
    package enum Content: Sendable {
        case tcp(UInt16, UInt16, flags: UInt8)
        case udp(UInt16, UInt16)
        case echo(isReply: Bool)
        /// An ICMP type with its body, which follows the first eight bytes.
        case icmp(type: UInt8, body: [UInt8])
        case raw(UInt8, [UInt8])
    }

    package var source: IPAddress
    package var destination: IPAddress
    package var content: Content
    /// IPv4 options, padded to a multiple of four bytes.
    package var options: [UInt8] = []
    /// IPv6 extension headers, each without its first byte. They precede the fragment header.
    package var extensions: [(type: UInt8, rest: [UInt8])] = []
    package var fragment: (offset: Int, hasMore: Bool)?

    package static let syn: UInt8 = 0x02
    package static let ack: UInt8 = 0x10
    package static let clientPort: UInt16 = 40_000

    package init(_ source: IPAddress, _ destination: IPAddress, _ content: Content) {
        (self.source, self.destination, self.content) = (source, destination, content)
    }

    /// Creates the first packet of a request for the service's first port.
    package init(_ source: IPAddress, _ destination: IPAddress, request service: AccessService) {
        let content: Content =
            switch service {
            case .tcp(let ports): .tcp(Self.clientPort, ports.lowerBound, flags: Self.syn)
            case .udp(let ports): .udp(Self.clientPort, ports.lowerBound)
            case .ping, .all: .echo(isReply: false)
            case .ipProtocol(let number): .raw(number, [UInt8](repeating: 13, count: 20))
            }
        self.init(source, destination, content)
    }

    package var response: TestPacket {
        let reversed: Content =
            switch content {
            case .tcp(let from, let to, _): .tcp(to, from, flags: Self.syn | Self.ack)
            case .udp(let from, let to): .udp(to, from)
            case .echo: .echo(isReply: true)
            case .icmp, .raw: content
            }
        return TestPacket(destination, source, reversed)
    }

    /// Returns the "packet too big" error that `router` or the destination sends for this packet.
    package func error(from router: IPAddress? = nil) -> TestPacket {
        let type: UInt8 = source.isIPv4 ? 3 : 2
        return TestPacket(router ?? destination, source, .icmp(type: type, body: bytes))
    }

    package func with(_ change: (inout TestPacket) -> Void) -> TestPacket {
        var copy = self
        change(&copy)
        return copy
    }

    package var bytes: [UInt8] {
        var (next, body) = transport
        let addresses: [UInt8] = source.bytes + destination.bytes
        let (offset, hasMore) = fragment ?? (0, false)
        if source.isIPv4 {
            var header: [UInt8] = [0x45 + UInt8(options.count / 4), 0]
            header += big(20 + options.count + body.count) + big(1)
            header += big(offset / 8 | (hasMore ? 0x2000 : 0)) + [64, next, 0, 0]
            return header + addresses + options + body
        }
        var chain = extensions
        if fragment != nil {
            chain.append((44, [0] + big(offset | (hasMore ? 1 : 0)) + [0, 0, 0, 1]))
        }
        for (type, rest) in chain.reversed() { (next, body) = (type, [next] + rest + body) }
        let header: [UInt8] = [0x60, 0, 0, 0] + big(body.count) + [next, 64]
        return header + addresses + body
    }

    private var transport: (UInt8, [UInt8]) {
        let icmp: UInt8 = source.isIPv4 ? 1 : 58
        switch content {
        case .tcp(let from, let to, let flags):
            let rest: [UInt8] = [0, 0, 0, 7, 0, 0, 0, 9, 0x50, flags, 1, 0, 0, 0, 0, 0]
            return (6, big(Int(from)) + big(Int(to)) + rest)
        case .udp(let from, let to):
            return (17, big(Int(from)) + big(Int(to)) + [0, 8, 0, 0])
        case .echo(let isReply):
            let type: UInt8 = source.isIPv4 ? (isReply ? 0 : 8) : (isReply ? 129 : 128)
            return (icmp, [type, 0, 0, 0, 0, 1, 0, 1])
        case .icmp(let type, let body): return (icmp, [type, 0, 0, 0, 0, 0, 0, 0] + body)
        case .raw(let number, let body): return (number, body)
        }
    }

    private func big(_ value: Int) -> [UInt8] { [UInt8(value >> 8 & 255), UInt8(value & 255)] }
}

extension PacketFilter {
    package func verdict(_ bytes: [UInt8], _ direction: PacketDirection) -> PacketVerdict {
        withExtendedLifetime(self) {
            classifier.verdict(for: ParsedPacket(bytes, count: bytes.count), direction)
        }
    }
}

extension PacketVerdict {
    package var isDenied: Bool { self == .deny || self == .unknownAddress }
}
