/// Explicit Congestion Notification in a tunnel (RFC 6040). The ECN field is the low two bits of
/// the IPv4 TOS or the IPv6 traffic class (RFC 3168 section 5).
package enum ECNField {
    package static let notCapable: UInt8 = 0
    package static let experienced: UInt8 = 3

    /// Returns the ECN field of an IP packet.
    @inline(__always)
    package static func of(_ packet: UnsafePointer<UInt8>) -> UInt8 {
        (packet[0] >> 4 == 6 ? packet[1] >> 4 : packet[1]) & 3
    }

    /// Whether the outer ECN field can change the inner packet's field.
    @inline(__always)
    static func matters(_ outer: UInt8) -> Bool { outer & 1 == 1 }

    /// Applies the outer ECN field to the inner packet (RFC 6040 section 4.2, figure 4).
    ///
    /// - Returns: `false` if the packet must be dropped: the outer field is CE, and the inner
    ///   packet is not ECN-capable.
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

    /// Returns the ECN field of a packet reassembled from two fragments (RFC 3168 section 5.3).
    static func joined(_ first: UInt8, _ second: UInt8) -> UInt8 {
        first == experienced || second == experienced ? experienced : first
    }
}
