import ClusterModel
import DataPlane
import MeshBase
import NetAddress

/// IPv4 packets that open and end a connection without a word: RFC 791, RFC 9293, RFC 768.
struct ProbePacket {
    let source: IPAddress
    let destination: IPAddress
    let sourcePort: UInt16
    let sequence: UInt32

    private static let synchronize: UInt8 = 0x02
    private static let reset: UInt8 = 0x04

    /// The first packet that a client would send.
    func opening(_ port: ServicePort) -> [UInt8] {
        switch port.transport {
        case .tcp: packet(port, tcp(port.number, sequence, ProbePacket.synchronize))
        case .udp: packet(port, udp(port.number))
        }
    }

    /// Makes a listener forget the connection, before its program sees it; `nil` where there is none.
    func closing(_ port: ServicePort) -> [UInt8]? {
        switch port.transport {
        case .tcp: packet(port, tcp(port.number, sequence &+ 1, ProbePacket.reset))
        case .udp: nil
        }
    }

    /// Of an IPv4 packet with a TCP or UDP header.
    static func destinationPort(of packet: [UInt8]) -> UInt16? {
        guard let first = packet.first else { return nil }
        let header = Int(first & 15) * 4
        guard packet.count >= header + 4 else { return nil }
        return UInt16(packet[header + 2]) << 8 | UInt16(packet[header + 3])
    }

    private func tcp(_ port: UInt16, _ sequence: UInt32, _ flags: UInt8) -> [UInt8] {
        var writer = ByteWriter(capacity: 20)
        writer.write(sourcePort)
        writer.write(port)
        writer.write(sequence)
        writer.write(UInt32(0))
        // Five words of header.
        writer.write(UInt8(5 << 4))
        writer.write(flags)
        writer.write(UInt16(1_024))
        writer.write(UInt32(0))
        return filled(writer.bytes, at: 16, transport: .tcp)
    }

    private func udp(_ port: UInt16) -> [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.write(sourcePort)
        writer.write(port)
        writer.write(UInt16(8))
        writer.write(UInt16(0))
        return filled(writer.bytes, at: 6, transport: .udp)
    }

    private func packet(_ port: ServicePort, _ segment: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: 20)
        // Version 4, five words of header; not to be cut, 64 hops.
        writer.write(UInt16(0x4500))
        writer.write(UInt16(20 + segment.count))
        writer.write(UInt32(0x4000))
        writer.write(UInt8(64))
        writer.write(port.transport.rawValue)
        writer.write(UInt16(0))
        writer.write(raw: source.bytes + destination.bytes)
        var header = writer.bytes
        header.replaceSubrange(10..<12, with: checksum(header))
        return header + segment
    }

    /// With the checksum over the segment and its pseudo header.
    private func filled(
        _ segment: [UInt8], at offset: Int, transport: ServicePort.Transport
    ) -> [UInt8] {
        let pseudo =
            source.bytes + destination.bytes
            + [0, transport.rawValue, 0, UInt8(segment.count)]
        var segment = segment
        segment.replaceSubrange(offset..<offset + 2, with: checksum(pseudo + segment))
        return segment
    }

    private func checksum(_ bytes: [UInt8]) -> [UInt8] {
        let sum = bytes.withUnsafeBufferPointer { buffer in
            buffer.baseAddress.map { InternetChecksum.add($0, count: buffer.count, to: 0) } ?? 0
        }
        return withUnsafeBytes(of: ~InternetChecksum.fold(sum)) { Array($0) }
    }
}
