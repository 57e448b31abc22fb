import MeshBase

/// A TAI64N label: 64-bit TAI seconds and nanoseconds, twelve big-endian bytes on the wire.
///
/// A responder accepts an initiation only if its timestamp is greater than all previous ones from
/// that peer.
package struct TAI64N: Hashable, Comparable, Sendable {
    package let seconds: UInt64
    package let nanoseconds: UInt32
    package static let byteCount = 12

    package init(seconds: UInt64, nanoseconds: UInt32) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
    }

    /// Converts a wall-clock time. The low 24 bits of the nanoseconds are cleared, so that the
    /// timestamp does not reveal the sender's exact time.
    package init(_ wall: WallTime) {
        let base: UInt64 = 0x4000_0000_0000_000A
        seconds = base &+ UInt64(bitPattern: wall.seconds)
        nanoseconds = wall.nanoseconds & ~TAI64N.granularityMask
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        seconds = try reader.readUInt64()
        nanoseconds = try reader.readUInt32()
    }

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: TAI64N.byteCount)
        writer.write(seconds)
        writer.write(nanoseconds)
        return writer.bytes
    }

    package static func < (lhs: TAI64N, rhs: TAI64N) -> Bool {
        (lhs.seconds, lhs.nanoseconds) < (rhs.seconds, rhs.nanoseconds)
    }

    /// The next timestamp at the whitened granularity.
    var successor: TAI64N {
        let next = (nanoseconds & ~TAI64N.granularityMask) + TAI64N.granularityMask + 1
        if next < 1_000_000_000 { return TAI64N(seconds: seconds, nanoseconds: next) }
        return TAI64N(seconds: seconds &+ 1, nanoseconds: 0)
    }

    private static let granularityMask: UInt32 = 0x00FF_FFFF
}

/// Issues strictly increasing timestamps regardless of the wall clock, and reserves them in
/// advance.
///
/// The interpreter persists each reservation before it sends. After a restart, every timestamp is
/// greater than the reservation, and so greater than any sent before.
struct TimestampSource: Sendable {
    private var last: TAI64N?
    private(set) var reserved: TAI64N?

    init(reserved: TAI64N?) {
        last = reserved
        self.reserved = reserved
    }

    /// Returns the timestamp for an initiation at `wall`, and the reservation to persist first, if
    /// any.
    mutating func next(at wall: WallTime) -> (stamp: TAI64N, reservation: TAI64N?) {
        var stamp = TAI64N(wall)
        if let last, stamp <= last { stamp = last.successor }
        last = stamp
        if let reserved, stamp <= reserved { return (stamp, nil) }
        let ahead = stamp.seconds &+ HandshakePolicy.timestampReservation
        let reservation = TAI64N(seconds: ahead, nanoseconds: 0)
        reserved = reservation
        return (stamp, reservation)
    }
}
