import CLinux
import LinuxIO
import WireGuard

// Unauthenticated datagrams, which are rate-limited and passed to the control thread.
extension PacketWorker {
    @inline(never)
    mutating func receiveUnauthenticated(
        _ datagram: UnsafePointer<UInt8>, count: Int, from message: UnsafePointer<clinux_incoming>
    ) {
        guard DatagramFilter.isControlCandidate(datagram, count: count) else {
            drop(.unrecognized)
            gate.count(isRefused: true, at: now)
            return
        }
        guard isAdmitted(message.pointee.from, isHandshake: DatagramFilter.isHandshake(datagram))
        else {
            drop(.controlRingFull)
            return
        }
        let header = EventHeader(
            .datagram, address: message.pointee.from, count: count, arrival: now)
        if shared.outside.push(header, datagram) {
            hasEvents = true
        } else {
            drop(.controlRingFull)
        }
    }

    private mutating func isAdmitted(_ source: clinux_address, isHandshake: Bool) -> Bool {
        let isAdmitted: Bool
        if gate.shift > 0 {
            if sources.contains(source) { return fromPeers.admits(source, at: now) }
            isAdmitted = nonMembers.admits(source, at: now)
        } else if isHandshake {
            isAdmitted = handshakes.admits(source, at: now)
        } else {
            isAdmitted = envelopes.admits(source, at: now)
        }
        gate.count(isRefused: !isAdmitted, at: now)
        return isAdmitted
    }

    /// Ends a flood detection window. During a flood, reloads the kernel filter with the current
    /// peer endpoints.
    @inline(never)
    mutating func updateFloodFilter() {
        let hasChanged = gate.closeWindow(at: now, greatest: DatagramSamplingFilter.maximumShift)
        guard gate.shift > 0 else {
            if hasChanged { DatagramSamplingFilter.detach(from: socket) }
            return
        }
        sources.removeAll()
        sampling.removeKnownSources()
        for index in 0..<min(view.peerCount, peerCapacity) where peers[index].hasEndpoint {
            sources.insert(endpoints[index])
            sampling.addKnownSource(endpoints[index])
        }
        // If attaching fails, the rate limits still apply, at a higher CPU cost.
        _ = sampling.attach(
            to: socket, shift: gate.shift, wanted: (SessionHandle.typeWord, RelayHeader.magic))
    }
}
