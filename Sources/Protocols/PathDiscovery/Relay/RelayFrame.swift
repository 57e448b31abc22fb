import MeshBase
import NetAddress

/// A relayed datagram: an 8-byte header followed by a payload that is opaque to the relay.
///
///     offset  size  field
///     0       4     EB 56, version 1, kind 4
///     4       4     channel, chosen by the relay at random
///
/// The relay accepts a frame only from one of the channel's two addresses and forwards it to the
/// other. The payload is encrypted end to end.
package enum RelayFrame {
    static let headerCount = 8
    private static let kind: UInt8 = 4

    package static func encapsulate(_ datagram: [UInt8], channel: UInt32) -> [UInt8] {
        var writer = ByteWriter(capacity: datagram.count + headerCount)
        writer.write(raw: EnvelopeFormat.magic)
        writer.write(EnvelopeFormat.version)
        writer.write(kind)
        writer.write(channel)
        writer.write(raw: datagram)
        return writer.bytes
    }

    /// Returns the channel number, if the datagram is a relay frame with a payload.
    package static func channel(of datagram: [UInt8]) -> UInt32? {
        guard datagram.count > headerCount, Array(datagram[..<2]) == EnvelopeFormat.magic,
            datagram[2] == EnvelopeFormat.version, datagram[3] == kind
        else { return nil }
        return datagram[4..<headerCount].reduce(0) { $0 << 8 | UInt32($1) }
    }
}

/// What to do with a received relay frame.
package enum RelayedDatagram: Hashable, Sendable {
    case forward(to: SocketAddress)
    /// Deliver the payload locally, from the sender's virtual address.
    case arrived([UInt8], from: SocketAddress)
}
