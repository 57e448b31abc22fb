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
            if parsed.isQuoted, sender >= 0 {
                passes =
                    mayReport(parsed, in: packet, from: sender)
                    || isAboutPinnedFlow(parsed, of: sender)
            }
        case .udpRequest:
            if isProtectedHere(sender) { policy.pointee.flows.record(parsed, at: now) }
        case .udpResponse:
            if isProtectedHere(receiver) { passes = policy.pointee.flows.admits(parsed, at: now) }
        case .deny:
            // It must not become the cached verdict for the other segments of its connection.
            if isBareReset(packet, count: count, parsed) { return true }
            passes = false
        case .unknownAddress: passes = false
        }
        if !passes {
            deny(packet, count: count, parsed, direction, verdict, to: receiver)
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

    /// Whether a packet is a TCP reset without options or data, which can only end a connection with
    /// its sender. It passes, so that both ends learn that the policy has cut their connection.
    @inline(never)
    private func isBareReset(_ packet: UnsafePointer<UInt8>, count: Int, _ parsed: ParsedPacket)
        -> Bool
    {
        let start = parsed.isIPv6 ? 40 : 20
        return parsed.transport == TransportProtocol.tcp && parsed.kind == .requestOrResponse
            && !parsed.isQuoted
            && Int(parsed.transportOffset) == start && count == start &+ 20
            && packet[start &+ 13] == TransportProtocol.reset
            && (parsed.isIPv6 || packet.network16(6) & 0x2000 == 0)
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
        _ direction: PacketDirection, _ verdict: PacketVerdict, to receiver: Int32
    ) {
        recordDenial(parsed, direction)
        // An established connection must survive a temporarily unknown address.
        if direction == .outbound, verdict == .deny || parsed.kind != .requestOrResponse {
            reject(packet, count: count, parsed, to: receiver)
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
    /// ICMP error. So does the other end of a connection, which may only be reading.
    @inline(never)
    private mutating func reject(
        _ packet: UnsafePointer<UInt8>, count: Int, _ parsed: ParsedPacket, to receiver: Int32
    ) {
        guard !parsed.isQuoted, parsed.kind != .malformed, parsed.kind != .laterFragment,
            access.rejections.admit(at: now)
        else { return }
        let isTCP = parsed.transport == TransportProtocol.tcp
        if !isTCP || parsed.kind == .request {
            let length = ICMPError.write(scratch, .prohibited, about: packet, count: count)
            if length > 0 { writeUncoalesced(scratch, count: length) }
        }
        let segment = packet + Int(parsed.transportOffset)
        guard isTCP, segment[13] & TransportProtocol.reset == 0 else { return }
        writeUncoalesced(scratch, count: TCPReset.write(scratch, toSenderOf: packet, parsed))
        guard parsed.kind == .requestOrResponse else { return }
        // The receiver accepts only the next sequence number (RFC 5961 section 3.2), and it may
        // have this segment already.
        let length = count &- Int(parsed.transportOffset) &- Int(segment[12] >> 4) &* 4
        sendReset(for: packet, parsed, skipping: 0, to: receiver)
        if length > 0 { sendReset(for: packet, parsed, skipping: length, to: receiver) }
    }

    @inline(never)
    private mutating func sendReset(
        for packet: UnsafePointer<UInt8>, _ parsed: ParsedPacket, skipping offset: Int,
        to slot: Int32
    ) {
        let count = TCPReset.write(scratch, toReceiverOf: packet, parsed, skipping: offset)
        transmitComplete(scratch, count: count, limit: view.peers[Int(slot)].innerLimit, to: slot)
    }
}
