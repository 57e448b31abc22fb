import AccessPolicy

/// A packet as part of a flow on an anycast route.
struct FlowPacket: BitwiseCopyable {
    let parsed: ParsedPacket
    /// The same hash in both directions, and for an ICMP error about the flow. Fragments without
    /// ports share one for their two addresses. `nil` for protocols other than TCP and UDP.
    private(set) var flow: UInt64?
    /// For a first fragment, the ``flow`` of the others.
    private(set) var laterFragments: UInt64?
    private var flags: UInt8 = 0

    /// - Parameter packet: Must have a complete IP header.
    @inline(__always)
    init(_ packet: UnsafePointer<UInt8>, count: Int, isOutbound: Bool, _ hasher: FlowHash) {
        parsed = ParsedPacket(packet, count: count)
        guard parsed.kind != .malformed else { return }
        let isFromHere = isOutbound != parsed.isQuoted
        guard !parsed.isQuoted else {
            let source = parsed.isIPv6 ? packet.network128(8) : UInt128(packet.network32(12))
            // A machine that has one flow must not send errors from other addresses.
            if isOutbound || source == parsed.destination {
                flow = Self.flow(of: parsed, isFromHere: isFromHere, hasher)
            }
            return
        }
        let isLater = parsed.kind == .laterFragment
        if isLater || (parsed.isIPv6 ? parsed.transportOffset > 40 : packet[6] & 0x20 != 0) {
            let (here, there) =
                isFromHere
                ? (parsed.source, parsed.destination) : (parsed.destination, parsed.source)
            let fragments = hasher.hash((here, 0), (there, 0), transport: 0, isIPv6: parsed.isIPv6)
            guard !isLater else {
                flow = fragments
                return
            }
            laterFragments = fragments
        }
        flow = Self.flow(of: parsed, isFromHere: isFromHere, hasher)
        if isTCP { flags = packet[Int(parsed.transportOffset) &+ 13] }
    }

    @inline(__always)
    var isTCP: Bool { parsed.transport == TransportProtocol.tcp && parsed.kind != .laterFragment }
    @inline(__always)
    var opensConnection: Bool { isTCP && parsed.kind == .request }
    @inline(__always)
    var isReset: Bool { flags & TransportProtocol.reset != 0 }

    /// The flow's state once this machine has sent the packet.
    @inline(__always)
    func state(after former: PinnedFlowTable.State?) -> PinnedFlowTable.State {
        guard isTCP, flags & TransportProtocol.synchronize == 0, let former else {
            return .transient
        }
        return isReset || flags & TransportProtocol.finish != 0 || former == .closing
            ? .closing : .established
    }

    /// - Parameter isFromHere: Whether the source is this machine, a guest or a host behind it.
    @inline(__always)
    static func flow(of parsed: ParsedPacket, isFromHere: Bool, _ hasher: FlowHash) -> UInt64? {
        guard parsed.transport == TransportProtocol.tcp || parsed.transport == TransportProtocol.udp
        else { return nil }
        let source: FlowHash.End = (parsed.source, parsed.sourcePort)
        let destination: FlowHash.End = (parsed.destination, parsed.destinationPort)
        return hasher.hash(
            isFromHere ? source : destination, isFromHere ? destination : source,
            transport: parsed.transport, isIPv6: parsed.isIPv6)
    }

    /// Whether the packet is TCP without SYN or RST, as far as a glance at fixed offsets shows.
    @inline(__always)
    static func isPlainSegment(_ packet: UnsafePointer<UInt8>, count: Int) -> Bool {
        let isIPv6 = packet[0] >> 4 == 6
        let start = isIPv6 ? 40 : 20
        return count >= start &+ 20 && (isIPv6 || packet[0] == 0x45)
            && packet[isIPv6 ? 6 : 9] == TransportProtocol.tcp
            && packet[start &+ 13] & (TransportProtocol.synchronize | TransportProtocol.reset) == 0
    }
}
