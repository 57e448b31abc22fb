/// Explicit Congestion Notification through a tunnel (RFC 6040): the last two bits of IPv4's type of
/// service and of IPv6's traffic class (RFC 3168 section 5).
package enum CongestionMark {
    package static let notCapable: UInt8 = 0
    package static let experienced: UInt8 = 3

    /// What the IP packet is marked with.
    @inline(__always)
    package static func of(_ packet: UnsafePointer<UInt8>) -> UInt8 {
        (packet[0] >> 4 == 6 ? packet[1] >> 4 : packet[1]) & 3
    }

    /// Whether a datagram's mark can change anything about the packet inside.
    @inline(__always)
    static func matters(_ outer: UInt8) -> Bool { outer & 1 == 1 }

    /// Gives a packet the mark of the datagram that it came in (RFC 6040 section 4.2, figure 4).
    ///
    /// - Returns: `false` for a packet to drop: it met congestion, and its sender would not
    ///   understand a mark.
    @inline(never)
    package static func decapsulate(
        _ packet: UnsafeMutablePointer<UInt8>, from outer: UInt8
    ) -> Bool {
        let inner = of(packet)
        if inner == notCapable { return outer != experienced }
        guard matters(outer), inner != experienced, inner != outer else { return true }
        if packet[0] >> 4 == 6 {
            packet[1] = packet[1] & 0xCF | outer << 4
        } else {
            let before = UnsafePointer(packet).network16(0)
            packet[1] = packet[1] & 0xFC | outer
            InternetChecksum.replace(
                before, by: UnsafePointer(packet).network16(0), in: packet + 10)
        }
        return true
    }

    /// Of a packet that came in two datagrams (RFC 3168 section 5.3).
    static func joined(_ first: UInt8, _ second: UInt8) -> UInt8 {
        first == experienced || second == experienced ? experienced : first
    }
}
