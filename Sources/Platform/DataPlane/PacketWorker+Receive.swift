import CLinux
import LinuxIO
import WireGuard

// Inbound path, first half: receive, classify, decrypt, reject replays, validate the source and
// apply the access policy.
extension PacketWorker {
    /// Receives one batch. Returns whether anything arrived.
    @inline(never)
    mutating func receive() -> Bool {
        incoming.removeAll()
        var count = incoming.read(from: socket)
        if count == 0 { return false }
        pieces.batch &+= 1
        while count > 0 {
            for index in 0..<count { receiveMessage(incoming.messages + index) }
            // A longer batch helps only a flow that waits to be coalesced.
            guard count == ReceiveBuffer.messagesPerRead, flows.count > 0 else { break }
            count = incoming.read(from: socket)
        }
        writeFlows()
        if outgoing.messageCount > 0 { flushOutgoing() }
        return true
    }

    /// Splits one GRO message into its datagrams, which have equal sizes except for the last.
    @inline(__always)
    private mutating func receiveMessage(_ message: UnsafeMutablePointer<clinux_incoming>) {
        guard let base = message.pointee.bytes else { return }
        let total = Int(message.pointee.count)
        let segment = max(Int(message.pointee.segment), 1)
        moderation.count(received: 1, bytes: total)
        if message.pointee.is_truncated != 0 {
            drop(.unrecognized)
            return
        }
        if RelayHeader.matches(base, count: total), forward(message) { return }
        var offset = 0
        while offset < total {
            let count = min(segment, total &- offset)
            let datagram = base + offset
            if SessionHandle.isTransport(datagram, count: count) {
                receivePacket(datagram, count: count, from: message)
            } else if !RelayHeader.matches(datagram, count: count)
                || !decapsulate(datagram, count: count, from: message)
            {
                receiveUnauthenticated(datagram, count: count, from: message)
            }
            offset &+= count
        }
        // The next message may have a different source.
        endRun()
    }

    @inline(__always)
    mutating func receivePacket(
        _ datagram: UnsafeMutablePointer<UInt8>, count: Int,
        from message: UnsafePointer<clinux_incoming>
    ) {
        let localIndex = SessionHandle.receiverIndex(datagram)
        if current.session == nil || current.localIndex != localIndex {
            guard beginRun(localIndex) else { return }
        }
        guard let session = current.session else { return }
        let output = datagram + SessionHandle.headerCount
        guard session.open(datagram, count: count, to: output) else {
            drop(.notAuthentic)
            return
        }
        guard session.accept(SessionHandle.counter(datagram)) else {
            drop(.replayed)
            return
        }
        // The packet is now authenticated and not a replay, so count it.
        let length = count &- SessionHandle.overhead
        current.packets &+= 1
        current.bytes &+= UInt64(truncatingIfNeeded: count)
        if !current.isSourceKnown { noteSource(message) }
        guard length > 0 else { return }
        current.hasData = true
        deliver(
            output, count: length, counter: SessionHandle.counter(datagram),
            mark: message.pointee.ecn)
    }

    /// - Parameters:
    ///   - counter: The nonce counter of the outer datagram.
    ///   - mark: The ECN field of the outer datagram.
    @inline(__always)
    private mutating func deliver(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, counter: UInt64, mark: UInt8
    ) {
        let bytes = UnsafePointer(packet)
        let length: Int
        let source: Int32
        switch packet[0] >> 4 {
        case 4:
            length = count >= 20 ? bytes.network16(2) : 0
            guard length >= 20, length <= count else {
                drop(.malformedPayload)
                return
            }
            source = view.matches.slot4(bytes.network32(12))
        case 6:
            length = count >= 40 ? bytes.network16(4) &+ 40 : 0
            guard length >= 40, length <= count else {
                drop(.malformedPayload)
                return
            }
            source = view.matches.slot6(bytes.network128(8))
        default:
            deliverNonIP(packet, count: count, counter: counter, mark: mark)
            return
        }
        guard source == current.slot || acceptsSource(of: packet, count: length, match: source)
        else {
            drop(.wrongSource)
            return
        }
        if ECNField.matters(mark), !ECNField.decapsulate(packet, from: mark) {
            drop(.congested)
            return
        }
        if view.hasGuests, forwardGuestTraffic(packet, count: length) { return }
        if view.access != nil,
            !isAllowed(packet, count: length, from: current.slot, to: RouteTable.none)
        {
            return
        }
        guard hasDevice else {
            drop(.deviceRefused)
            return
        }
        gather(packet, count: length)
    }

    /// Whether the sender is a standby router for the packet's source subnet.
    @inline(never)
    func isFromStandby(_ packet: UnsafePointer<UInt8>) -> Bool {
        view.standbys?.admits(packet, from: current.slot) ?? false
    }

    /// Handles a non-IP payload: a control frame or a fragment.
    @inline(never)
    private mutating func deliverNonIP(
        _ payload: UnsafeMutablePointer<UInt8>, count: Int, counter: UInt64, mark: UInt8
    ) {
        guard payload[0] & FragmentHeader.mask == FragmentHeader.marker else {
            deliverControl(payload, count: count)
            return
        }
        // A pending flow may still point into the next reassembly buffer.
        if pieces.nextIsInUse { writeFlows() }
        let outcome = pieces.take(
            payload, count: count, session: current.localIndex, counter: counter, mark: mark)
        switch outcome {
        case .joined(let packet, let length, let mark):
            deliverReassembled(packet, count: length, mark: mark)
        case .waits(let hasReplaced): if hasReplaced { drop(.pieceWithoutOther) }
        case .malformed: drop(.malformedPayload)
        }
    }

    /// Delivers a reassembled packet, which must not itself be a fragment.
    @inline(never)
    private mutating func deliverReassembled(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, mark: UInt8
    ) {
        guard packet[0] & FragmentHeader.mask != FragmentHeader.marker else {
            drop(.malformedPayload)
            return
        }
        deliver(packet, count: count, counter: 0, mark: mark)
    }

    @inline(never)
    private mutating func deliverControl(_ frame: UnsafePointer<UInt8>, count: Int) {
        let peer = PeerSlot(
            index: current.slot, generation: peers[Int(current.slot)].generation)
        let header = EventHeader(.controlFrame, peer: peer, address: currentSource, count: count)
        if !report(header, frame) { drop(.controlRingFull) }
    }

    /// Looks up the session for the following packets. Returns `false` if it is unknown or expired.
    @inline(never)
    private mutating func beginRun(_ localIndex: UInt32) -> Bool {
        endRun()
        let position = view.sessions.find(localIndex)
        guard position >= 0, let session = view.sessions.entries[position].session else {
            drop(.unknownSession)
            return false
        }
        guard session.isUsable(at: now) else {
            drop(.expiredSession)
            return false
        }
        current.localIndex = localIndex
        current.slot = view.sessions.entries[position].slot
        current.session = session
        return true
    }

    /// Adds the current run to the counters and resets it.
    @inline(__always)
    private mutating func endRun() {
        if let session = current.session, current.packets > 0 {
            session.noteReceived(
                packets: current.packets, bytes: current.bytes, hasData: current.hasData, at: now)
            counters[Int(current.slot)].receivedPackets.add(current.packets)
            counters[Int(current.slot)].receivedBytes.add(current.bytes)
        }
        current = ReceiveRun()
    }

    /// Handles the first authenticated packet of a run: reports a new session or a new source
    /// address.
    @inline(never)
    private mutating func noteSource(_ message: UnsafePointer<clinux_incoming>) {
        current.isSourceKnown = true
        let state = peers + Int(current.slot)
        let peer = PeerSlot(index: current.slot, generation: state.pointee.generation)
        let position = view.sessions.find(current.localIndex)
        if position >= 0, view.sessions.entries[position].awaitsConfirmation {
            let isRepeated =
                state.pointee.confirmedIndex == current.localIndex
                && now &- state.pointee.confirmedAt < PacketWorker.confirmationInterval
            if !isRepeated,
                report(EventHeader(.sessionConfirmed, peer: peer, localIndex: current.localIndex))
            {
                state.pointee.confirmedIndex = current.localIndex
                state.pointee.confirmedAt = now
            }
        }
        // A peer that sets the outer ECN field also decapsulates it. Other implementations do
        // neither.
        if message.pointee.ecn != ECNField.notCapable { state.pointee.peerSendsECN = true }
        let source = message.pointee.from
        currentSource = source
        if state.pointee.hasEndpoint, sameAddress(state.pointee.address, source) { return }
        if roamsEndpoints {
            endpoints[Int(current.slot)] = source
            state.pointee.address = source
            state.pointee.channel = 0
            state.pointee.hasEndpoint = true
        } else {
            let wasReported =
                sameAddress(state.pointee.reported, source)
                && now &- state.pointee.reportedAt < PacketWorker.sourceInterval
            if wasReported { return }
            state.pointee.reported = source
            state.pointee.reportedAt = now
        }
        if !report(EventHeader(.endpointMoved, peer: peer, address: source)) {
            drop(.controlRingFull)
        }
    }

    /// How often an event is repeated if the control thread has not reacted with a new table.
    private static var sourceInterval: UInt64 { 1_000_000_000 }
    private static var confirmationInterval: UInt64 { 100_000_000 }
}
