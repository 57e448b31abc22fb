import AccessPolicy

// Keeps each flow on an anycast route with its machine. Other packets do not get here. See
// docs/development/decisions/0034-pinned-flows.md.
extension PacketWorker {
    enum Steering: BitwiseCopyable {
        /// To this slot, which is ``RouteTable/none`` for this machine.
        case pinned(Int32)
        /// By the ordinary routes.
        case unpinned
        /// The packet was dropped or refused.
        case consumed
    }

    /// UDP has no way to report that a machine no longer serves a flow, so a flow without replies
    /// moves to the next hop.
    private static var unansweredSeconds: UInt64 { 5 }

    /// Selects the machine for a packet or a whole GSO packet.
    ///
    /// - Parameters:
    ///   - match: The value of the packet's destination in ``ForwardingView/matches``.
    ///   - sender: The slot of a guest, or ``RouteTable/none`` for the interface.
    @inline(never)
    mutating func steer(
        _ packet: UnsafePointer<UInt8>, count: Int, match: Int32, from sender: Int32
    ) -> Steering {
        guard let table = view.anycast, let route = table.pointee.route(match) else {
            return .unpinned
        }
        let flows = table.pointee.flows
        let segment = FlowPacket(packet, count: count, isOutbound: true, flows.hasher)
        var record: PinnedFlowTable.Record?
        if let flow = segment.flow, !segment.opensConnection {
            record = flows.find(flow, isTCP: segment.isTCP, at: now)
        }
        var state = segment.state(after: record?.state)
        if let record, record.tag != route.nextHop?.tag {
            let keeper = route.keeper(tagged: record.tag)
            let needsReply =
                segment.parsed.kind == .datagram
                && (route.nextHop != nil || route.refuses(segment.parsed)
                    || slots(of: packet, in: view.routes).target >= 0)
            let isWaiting = needsReply && record.state == .unanswered
            let isAbandoned = isWaiting && record.age > Self.unansweredSeconds
            if !isAbandoned, keeper != nil || !route.movesFlows {
                if needsReply { state = .unanswered }
                if !isWaiting { note(segment, from: record, tag: record.tag, state, in: flows) }
                guard let keeper else {
                    drop(.noRoute)
                    return .consumed
                }
                noteFragments(of: segment, tag: keeper.tag, in: flows)
                return .pinned(keeper.slot)
            }
        }
        if route.refuses(segment.parsed) {
            refuse(packet, count: count, segment.parsed, from: sender)
            return .consumed
        }
        guard let machine = route.nextHop else { return .unpinned }
        note(segment, from: record, tag: machine.tag, state, in: flows)
        noteFragments(of: segment, tag: machine.tag, in: flows)
        return .pinned(machine.slot)
    }

    /// Whether the current peer may send a packet whose source is not simply routed to it. A flow
    /// that starts on the other side is pinned to that peer.
    ///
    /// - Parameter match: The value of the packet's source in ``ForwardingView/matches``.
    @inline(never)
    func acceptsSource(of packet: UnsafePointer<UInt8>, count: Int, match: Int32) -> Bool {
        guard let table = view.anycast, let route = table.pointee.route(match) else {
            return isFromStandby(packet)
        }
        let isNextHop = route.nextHop?.slot == current.slot
        // The acknowledgments of a bulk transfer keep its record fresh.
        if isNextHop, FlowPacket.isPlainSegment(packet, count: count) { return true }
        let isRouter =
            isNextHop || slots(of: packet, in: view.routes).source == current.slot
            || isFromStandby(packet)
        let flows = table.pointee.flows
        let segment = FlowPacket(packet, count: count, isOutbound: false, flows.hasher)
        guard let sender = route.keeper(in: current.slot), let flow = segment.flow else {
            return isRouter
        }
        let record = flows.find(flow, isTCP: segment.isTCP, at: now)
        if isRouter, record == nil || segment.opensConnection {
            note(segment, from: record, tag: sender.tag, .transient, in: flows)
            return true
        }
        guard let record, record.tag == sender.tag else { return isRouter }
        // Only this side can establish a connection, so that a peer cannot fill the table with them.
        let state: PinnedFlowTable.State =
            segment.isReset ? .closing : segment.isTCP ? record.state : .transient
        note(segment, from: record, tag: sender.tag, state, in: flows)
        noteFragments(of: segment, tag: sender.tag, in: flows)
        return true
    }

    /// Whether an inbound ICMP error quotes a flow that is pinned to its sender.
    @inline(never)
    func isAboutPinnedFlow(_ quoted: ParsedPacket, of sender: Int32) -> Bool {
        guard let table = view.anycast else { return false }
        let match =
            quoted.isIPv6
            ? view.matches.slot6(quoted.destination)
            : view.matches.slot4(UInt32(truncatingIfNeeded: quoted.destination))
        let flows = table.pointee.flows
        guard let keeper = table.pointee.route(match)?.keeper(in: sender),
            let flow = FlowPacket.flow(of: quoted, isFromHere: true, flows.hasher)
        else { return false }
        let isTCP = quoted.transport == TransportProtocol.tcp
        return flows.find(flow, isTCP: isTCP, at: now)?.tag == keeper.tag
    }

    @inline(__always)
    private func note(
        _ segment: FlowPacket, from record: PinnedFlowTable.Record?, tag: UInt16,
        _ state: PinnedFlowTable.State, in flows: PinnedFlowTable
    ) {
        guard let flow = segment.flow, !segment.parsed.isQuoted else { return }
        flows.update(flow, from: record, tag: tag, state, at: now)
    }

    @inline(__always)
    private func noteFragments(of segment: FlowPacket, tag: UInt16, in flows: PinnedFlowTable) {
        guard let fragments = segment.laterFragments else { return }
        flows.update(fragments, from: nil, tag: tag, .transient, at: now)
    }

    /// Responds as a host without a listener does.
    @inline(never)
    private mutating func refuse(
        _ packet: UnsafePointer<UInt8>, count: Int, _ parsed: ParsedPacket, from sender: Int32
    ) {
        // The response must not reveal a Service that the policy hides.
        guard isAllowed(packet, count: count, from: sender, to: sender) else { return }
        drop(.noRoute)
        guard access.rejections.admit(at: now) else { return }
        let length =
            parsed.transport == TransportProtocol.tcp
            ? TCPReset.write(scratch, toSenderOf: packet, parsed)
            : ICMPError.write(scratch, .portUnreachable, about: packet, count: count)
        guard length > 0 else { return }
        guard sender >= 0 else { return writeUncoalesced(scratch, count: length) }
        let limit = view.peers[Int(sender)].innerLimit
        transmitComplete(scratch, count: length, limit: limit, to: sender)
    }
}
