import Glibc
import WireGuard

// Packets that exceed the path MTU to a peer. None of this runs if the path supports the
// interface's MTU.
extension PacketWorker {
    /// Sends a packet that fits the interface's MTU but exceeds the peer's limit.
    ///
    /// If the peer supports reassembly, the packet is sent as two fragments. Otherwise the sender
    /// gets an ICMP error, or the underlay fragments the datagram.
    @inline(never)
    mutating func transmitLarge(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, to slot: Int32
    ) {
        guard count <= mtu else {
            drop(.malformedFromDevice)
            return
        }
        let entry = view.peers[Int(slot)]
        let isIPv6 = packet[0] >> 4 == 6
        let dontFragment = isIPv6 || packet[6] & 0x40 != 0
        // IPv6 senders need not go below 1,280 bytes (RFC 8200 section 5).
        let reportedMTU = isIPv6 ? max(entry.innerLimit, 1280) : entry.innerLimit
        let canSendError = dontFragment && count > reportedMTU
        if entry.reassemblesFragments {
            // TCP adapts and is faster unfragmented. Other protocols may keep using the interface's
            // MTU.
            if canSendError, packet[isIPv6 ? 6 : 9] == TransportProtocol.tcp {
                sendTooBigError(packet, count: count, limit: reportedMTU)
            }
            transmitFragments(packet, count: count, limit: entry.innerLimit, to: slot)
            return
        }
        if canSendError {
            sendTooBigError(packet, count: count, limit: reportedMTU)
            drop(.tooLarge)
            return
        }
        guard let session = sendingSession(slot), let counter = session.reserve(1) else {
            enqueue(packet, count: count, for: slot)
            return
        }
        let bytes = seal(
            packet, count: count, limit: count, mark: mark(of: packet, to: slot), with: session,
            counter: counter, to: slot)
        recordSent(session, slot, packets: 1, bytes: UInt64(bytes))
    }

    @inline(never)
    private mutating func transmitFragments(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, limit: Int, to slot: Int32
    ) {
        guard let session = sendingSession(slot) else {
            enqueue(packet, count: count, for: slot)
            return
        }
        let first = count / 2
        guard count &- first &+ FragmentHeader.count <= limit, let counter = session.reserve(2)
        else {
            drop(.tooLarge)
            return
        }
        let mark = mark(of: packet, to: slot)
        var bytes = 0
        for index in 0..<2 {
            let length = index == 0 ? first : count &- first
            FragmentHeader.write(scratch, isSecond: index == 1, length: length)
            memcpy(scratch + FragmentHeader.count, index == 0 ? packet : packet + first, length)
            bytes &+= seal(
                scratch, count: length &+ FragmentHeader.count, limit: limit, mark: mark,
                with: session, counter: counter &+ UInt64(index), to: slot)
        }
        recordSent(session, slot, packets: 2, bytes: UInt64(bytes))
    }

    /// Sends the ICMP error that a router on the path would send (RFC 1191 section 4, RFC 4443
    /// section 3.2).
    @inline(never)
    private mutating func sendTooBigError(_ packet: UnsafePointer<UInt8>, count: Int, limit: Int) {
        guard lastTooBigErrorAt == 0 || now &- lastTooBigErrorAt >= PacketWorker.tooBigErrorInterval
        else {
            return
        }
        let length = ICMPError.write(scratch, .tooBig(mtu: limit), about: packet, count: count)
        guard length > 0 else { return }
        lastTooBigErrorAt = now
        writeUncoalesced(scratch, count: length)
    }

    /// Clamps the MSS option of a TCP SYN (RFC 9293 section 3.7.1), so that the connection never
    /// exceeds the path MTU.
    ///
    /// - Parameters:
    ///   - limit: The maximum packet size.
    ///   - hasFullChecksum: Whether the checksum is complete and must be updated.
    @inline(never)
    func clampMSS(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, to limit: Int, hasFullChecksum: Bool
    ) {
        guard limit < mtu else { return }
        let isIPv6 = packet[0] >> 4 == 6
        let transport = isIPv6 ? 40 : Int(packet[0] & 15) &* 4
        let largest = limit &- (isIPv6 ? 60 : 40)
        // A non-initial fragment has no TCP header. IPv6 fragments have another next header.
        guard packet[isIPv6 ? 6 : 9] == TransportProtocol.tcp, transport >= 20,
            isIPv6 || UnsafePointer(packet).network16(6) & 0x1FFF == 0,
            count >= transport &+ 20,
            packet[transport &+ 13] & TransportProtocol.synchronize != 0
        else { return }
        let end = min(transport &+ Int(packet[transport &+ 12] >> 4) &* 4, count)
        var offset = transport &+ 20
        while offset < end {
            // End of Option List and No-Operation are the two options without a length.
            if packet[offset] == 0 { return }
            if packet[offset] == 1 {
                offset &+= 1
                continue
            }
            guard offset &+ 2 <= end else { return }
            let length = Int(packet[offset &+ 1])
            guard length >= 2, offset &+ length <= end else { return }
            if packet[offset] == 2, length == 4 {
                let requestedMSS = UnsafePointer(packet).network16(offset &+ 2)
                guard requestedMSS > largest else { return }
                packet.storeNetwork(UInt16(truncatingIfNeeded: largest), at: offset &+ 2)
                if hasFullChecksum {
                    // At an odd offset, the value straddles two 16-bit words of the checksum.
                    let isOdd = (offset &- transport) & 1 == 1
                    InternetChecksum.replace(
                        isOdd ? swapped(requestedMSS) : requestedMSS,
                        by: isOdd ? swapped(largest) : largest,
                        in: packet + transport + 16)
                }
                return
            }
            offset &+= length
        }
    }

    private func swapped(_ word: Int) -> Int {
        Int(UInt16(truncatingIfNeeded: word).byteSwapped)
    }

    /// A sender needs only one ICMP error to adapt, so 1,000 per second are enough for many
    /// senders.
    private static var tooBigErrorInterval: UInt64 { 1_000_000 }
}
