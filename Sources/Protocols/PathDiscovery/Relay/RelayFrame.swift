import MeshBase
import NetAddress

/// A datagram that a relay forwards: 8 bytes, then the datagram, opaque to the relay.
///
///     offset  size  field
///     0       4     EB 56, version 1, kind 4
///     4       4     channel, chosen by the relay at random
///
/// The relay accepts it only from one of the two addresses between which the channel was opened, and
/// forwards it to the other. What a channel carries is sealed end to end.
package enum RelayFrame {
    static let headerCount = 8
    private static let kind: UInt8 = 4

    static func encapsulate(_ datagram: [UInt8], channel: UInt32) -> [UInt8] {
        var writer = ByteWriter(capacity: datagram.count + headerCount)
        writer.write(raw: EnvelopeFormat.magic)
        writer.write(EnvelopeFormat.version)
        writer.write(kind)
        writer.write(channel)
        writer.write(raw: datagram)
        return writer.bytes
    }

    /// The channel, if the datagram is a relayed one with something in it.
    package static func channel(of datagram: [UInt8]) -> UInt32? {
        guard datagram.count > headerCount, Array(datagram[..<2]) == EnvelopeFormat.magic,
            datagram[2] == EnvelopeFormat.version, datagram[3] == kind
        else { return nil }
        return datagram[4..<headerCount].reduce(0) { $0 << 8 | UInt32($1) }
    }
}

/// What a relayed datagram means at this node.
package enum RelayedDatagram: Hashable, Sendable {
    case forward(to: SocketAddress)
    /// The datagram that it carries, and the virtual address of its sender.
    case arrived([UInt8], from: SocketAddress)
}
