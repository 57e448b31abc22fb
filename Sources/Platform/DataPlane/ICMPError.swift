import Glibc

/// An ICMP or ICMPv6 error for the sender of an inner packet.
enum ICMPError: BitwiseCopyable {
    /// "Fragmentation needed" or "packet too big".
    case tooBig(mtu: Int)
    /// "Communication administratively prohibited" (RFC 1812 section 5.2.7.1, RFC 4443 section
    /// 3.1).
    case prohibited
    case portUnreachable

    /// The maximum size of an error. ICMPv6 quotes as much as fits the minimum MTU.
    static let capacity = 1280

    /// - Returns: The number of bytes written to `output`, or 0 if no error may be sent.
    static func write(
        _ output: UnsafeMutablePointer<UInt8>, _ error: ICMPError,
        about packet: UnsafePointer<UInt8>, count: Int
    ) -> Int {
        guard mayRespond(to: packet, count: count) else { return 0 }
        let isIPv6 = packet[0] >> 4 == 6
        // IPv4 quotes as much as fits in 576 bytes (RFC 1812 section 4.3.2.3).
        let length = 8 + min(count, isIPv6 ? capacity - 48 : 576 - 28)
        let transport = isIPv6 ? TransportProtocol.icmp6 : TransportProtocol.icmp
        let start = ReplyHeader.write(
            output, to: packet, transport: transport, payloadCount: length)
        let message = output + start
        memset(message, 0, 8)
        switch error {
        case .tooBig(let mtu):
            (message[0], message[1]) = isIPv6 ? (2, 0) : (3, 4)
            message.storeNetwork(UInt16(truncatingIfNeeded: mtu), at: 6)
        case .prohibited: (message[0], message[1]) = isIPv6 ? (1, 1) : (3, 13)
        case .portUnreachable: (message[0], message[1]) = isIPv6 ? (1, 4) : (3, 3)
        }
        memcpy(message + 8, packet, length - 8)
        let pseudo =
            isIPv6
            ? InternetChecksum.pseudoHeader(
                output, isIPv6: true, transport: transport, count: length)
            : 0
        let sum = InternetChecksum.fold(InternetChecksum.add(message, count: length, to: pseudo))
        UnsafeMutableRawPointer(message).storeBytes(of: ~sum, toByteOffset: 2, as: UInt16.self)
        return start + length
    }

    private static func mayRespond(to packet: UnsafePointer<UInt8>, count: Int) -> Bool {
        guard packet[0] >> 4 == 4 else {
            // Never respond to ICMPv6 errors. Multicast is allowed (RFC 4443 section 2.4).
            return count >= 48 && (packet[6] != TransportProtocol.icmp6 || packet[40] >= 128)
        }
        let header = Int(packet[0] & 15) * 4
        // Never respond to non-initial fragments, multicast or ICMP errors (RFC 1122 section
        // 3.2.2).
        return count >= header + 8 && packet.network16(6) & 0x1FFF == 0 && packet[16] < 224
            && (packet[9] != TransportProtocol.icmp || packet[header] == 8 || packet[header] == 0)
    }
}

/// The IP header of a locally generated reply.
enum ReplyHeader {
    /// Uses the packet's destination, which is routed through the tunnel, as the source. The kernel
    /// would drop an inbound packet with a local source address.
    ///
    /// - Returns: The header's length.
    @inline(__always)
    static func write(
        _ output: UnsafeMutablePointer<UInt8>, to packet: UnsafePointer<UInt8>, transport: UInt8,
        payloadCount: Int
    ) -> Int {
        memset(output, 0, 12)
        guard packet[0] >> 4 == 4 else {
            output[0] = 0x60
            output.storeNetwork(UInt16(truncatingIfNeeded: payloadCount), at: 4)
            (output[6], output[7]) = (transport, 64)
            memcpy(output + 8, packet + 24, 16)
            memcpy(output + 24, packet + 8, 16)
            return 40
        }
        output[0] = 0x45
        output.storeNetwork(UInt16(truncatingIfNeeded: 20 &+ payloadCount), at: 2)
        (output[8], output[9]) = (64, transport)
        memcpy(output + 12, packet + 16, 4)
        memcpy(output + 16, packet + 12, 4)
        InternetChecksum.writeIPv4Header(output, count: 20)
        return 20
    }
}
