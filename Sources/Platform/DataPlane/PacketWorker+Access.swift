import AccessPolicy
import Glibc

/// The access policy, as a ``ForwardingTable`` publishes it.
struct AccessView: BitwiseCopyable {
    let classifier: PacketClassifier
    let flows: UDPFlowTable
}

/// One worker's state for the access policy.
struct AccessState: BitwiseCopyable {
    /// The last packet that was allowed. Its verdict holds for the rest of its round, so that a
    /// run of segments costs one lookup.
    var allowed = ParsedPacket()
    var allowedPath: (sender: Int32, receiver: Int32) = (0, 0)
    /// The time of that round, or 0 after a change of the table.
    var allowedAt: UInt64 = 0
    /// The last denial that was reported, and when.
    var reported = ParsedPacket()
    var reportedAt: UInt64 = 0
    /// Ten samples per second cannot crowd control frames out of the event ring.
    var samples = BurstLimit(interval: 100_000_000, burst: 20)
    /// The same rate as the kernel's limit for its own ICMP errors.
    var rejections = BurstLimit(interval: 1_000_000, burst: 50)
}

/// A leaky bucket on the packet threads' clock, in nanoseconds.
struct BurstLimit: BitwiseCopyable {
    let interval: UInt64
    let burst: UInt64
    var emptyAt: UInt64 = 0

    @inline(__always)
    mutating func admit(at now: UInt64) -> Bool {
        guard emptyAt < now &+ interval &* burst else { return false }
        emptyAt = max(emptyAt, now) &+ interval
        return true
    }
}

// Enforcement of the access policy. None of this runs without a policy.
extension PacketWorker {
    /// Applies the policy to a routed packet or a whole GSO packet, and counts a denial.
    ///
    /// - Parameters:
    ///   - packet: Must have a complete IP header and a validated source address.
    ///   - sender: The slot of the peer that sent it, or ``RouteTable/none`` for the interface.
    ///   - receiver: The slot of the peer that it goes to, or ``RouteTable/none``.
    @inline(never)
    mutating func isAllowed(
        _ packet: UnsafePointer<UInt8>, count: Int, from sender: Int32, to receiver: Int32
    ) -> Bool {
        guard let policy = view.access else { return true }
        let direction: PacketDirection =
            sender < 0 ? .outbound : receiver < 0 ? .inbound : .forwarded
        let parsed = ParsedPacket(packet, count: count)
        if access.allowedAt == now, access.allowedPath == (sender, receiver),
            access.allowed == parsed
        {
            return true
        }
        var passes = true
        let verdict = policy.pointee.classifier.verdict(for: parsed, direction)
        switch verdict {
        case .allow:
            if parsed.isQuoted, sender >= 0 { passes = mayReport(parsed, in: packet, from: sender) }
        case .udpRequest:
            if isProtectedHere(sender) { policy.pointee.flows.record(parsed, at: now) }
        case .udpResponse:
            if isProtectedHere(receiver) { passes = policy.pointee.flows.admits(parsed, at: now) }
        case .deny, .unknownAddress: passes = false
        }
        if !passes {
            deny(packet, count: count, parsed, direction, verdict)
        } else if !parsed.isQuoted {
            (access.allowed, access.allowedAt) = (parsed, now)
            access.allowedPath = (sender, receiver)
        }
        return passes
    }

    /// Applies the policy again to a packet that waited for a session, perhaps under another policy.
    @inline(never)
    mutating func isStillAllowed(_ packet: UnsafePointer<UInt8>, count: Int, to slot: Int32) -> Bool
    {
        let routes = view.routesWithoutExit ?? view.routes
        let sender = view.hasGuests ? slots(of: packet, in: routes).source : RouteTable.none
        return isAllowed(packet, count: count, from: sender, to: slot)
    }

    /// Whether this node keeps the UDP records for one end. Every other member keeps its own.
    @inline(__always)
    private func isProtectedHere(_ slot: Int32) -> Bool {
        slot < 0 || view.peers[Int(slot)].isGuest
    }

    /// Whether the packet that an ICMP error quotes could have been sent to the error's sender.
    @inline(__always)
    private func mayReport(
        _ quoted: ParsedPacket, in error: UnsafePointer<UInt8>, from sender: Int32
    ) -> Bool {
        // The first condition covers a host that responds through a standby router.
        guard quoted.isIPv6 else {
            let address = UInt32(truncatingIfNeeded: quoted.destination)
            return address == error.network32(12) || view.routes.slot4(address) == sender
        }
        return quoted.destination == error.network128(8)
            || view.routes.slot6(quoted.destination) == sender
    }

    @inline(never)
    private mutating func deny(
        _ packet: UnsafePointer<UInt8>, count: Int, _ parsed: ParsedPacket,
        _ direction: PacketDirection, _ verdict: PacketVerdict
    ) {
        recordDenial(parsed, direction)
        // An established connection must survive a temporarily unknown address.
        if direction == .outbound, verdict == .deny || parsed.kind != .requestOrResponse {
            reject(packet, count: count, parsed)
        }
    }

    private mutating func recordDenial(_ parsed: ParsedPacket, _ direction: PacketDirection) {
        drop(direction == .outbound ? .deniedOutbound : .deniedInbound)
        let isRepeated = access.reported == parsed && now &- access.reportedAt < 1_000_000_000
        if !isRepeated, access.samples.admit(at: now) {
            (access.reported, access.reportedAt) = (parsed, now)
            UnsafeMutableRawPointer(scratch).storeBytes(of: parsed, as: ParsedPacket.self)
            let header = EventHeader(
                .denied, localIndex: UInt32(direction.rawValue),
                count: MemoryLayout<ParsedPacket>.size)
            _ = report(header, scratch)
        }
    }

    /// Makes a local sender fail at once instead of timing out.
    ///
    /// TCP also gets a reset, because established connections and the proxy's TCP stack ignore the
    /// ICMP error.
    @inline(never)
    private mutating func reject(_ packet: UnsafePointer<UInt8>, count: Int, _ parsed: ParsedPacket)
    {
        guard !parsed.isQuoted, parsed.kind != .malformed, parsed.kind != .laterFragment,
            access.rejections.admit(at: now)
        else { return }
        let isTCP = parsed.transport == TransportProtocol.tcp
        if !isTCP || parsed.kind == .request {
            let length = ICMPError.write(scratch, .prohibited, about: packet, count: count)
            if length > 0 { writeUncoalesced(scratch, count: length) }
        }
        guard isTCP else { return }
        let length = writeReset(for: packet, parsed)
        if length > 0 { writeUncoalesced(scratch, count: length) }
    }

    /// Writes the reset for a segment to the scratch buffer (RFC 9293 section 3.10.7.1).
    ///
    /// - Returns: Its length, or 0 if the segment is itself a reset.
    @inline(__always)
    private func writeReset(
        for packet: UnsafePointer<UInt8>, _ parsed: ParsedPacket
    ) -> Int {
        let segment = packet + Int(parsed.transportOffset)
        guard segment[13] & TransportProtocol.reset == 0 else { return 0 }
        let start = ReplyHeader.write(
            scratch, to: packet, transport: TransportProtocol.tcp, payloadCount: 20)
        let reset = scratch + start
        memset(reset, 0, 20)
        reset.storeNetwork(parsed.destinationPort, at: 0)
        reset.storeNetwork(parsed.sourcePort, at: 2)
        reset[12] = 5 << 4
        reset[13] = TransportProtocol.reset
        if segment[13] & TransportProtocol.acknowledge != 0 {
            reset.storeNetwork(segment.network32(8), at: 4)
        } else {
            // Acknowledges only the SYN, which is acceptable even if the segment carries data.
            reset.storeNetwork(segment.network32(4) &+ 1, at: 8)
            reset[13] |= TransportProtocol.acknowledge
        }
        let pseudo = InternetChecksum.pseudoHeader(
            scratch, isIPv6: parsed.isIPv6, transport: TransportProtocol.tcp, count: 20)
        let sum = InternetChecksum.fold(InternetChecksum.add(reset, count: 20, to: pseudo))
        UnsafeMutableRawPointer(reset).storeBytes(of: ~sum, toByteOffset: 16, as: UInt16.self)
        return start &+ 20
    }
}
