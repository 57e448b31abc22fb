import Cryptography
import MeshBase
import NetAddress
import WireGuard

/// Sends and receives control frames inside the tunnels for all components.
extension Peering {
    /// Sends a frame now, or as soon as a session exists.
    mutating func send(
        _ frame: ControlFrame, to member: NodeID, _ context: inout StepContext
    ) {
        guard let found = known[member] else { return }
        let payload = frame.encode()
        if found.sending != nil {
            sendSealed(payload, to: member, &context)
        } else {
            if [.ping, .call].contains(frame.kind) { context.emit(.dataQueued(for: member)) }
            known[member]?.queuedAt = context.now.boot
            // A queued call could run long after its caller has given up.
            if frame.kind == .call {
                known[member]?.hasQueuedPackets = true
            } else if known[member]?.waiting.append(payload) != nil {
                context.drop("frame queue full")
            }
            requestSession(with: member, &context)
        }
    }

    /// Sends frames of one size in one batch, once UDP GSO is known to work for the member.
    mutating func send(_ frames: [ControlFrame], to member: NodeID, _ context: inout StepContext) {
        segmentationProber.bulkSent(to: member, in: &known, &context)
        guard let found = known[member], found.segmentation.verdict == .usable,
            let batch = found.sealBatch(frames, &context)
        else { return frames.forEach { send($0, to: member, &context) } }
        known[member]?.requestSentAt = context.now.boot
        context.emit(batch)
    }

    /// - Parameter path: `nil` for the selected path.
    mutating func sendSealed(
        _ payload: [UInt8], to member: NodeID, on path: SocketAddress? = nil,
        _ context: inout StepContext
    ) {
        let now = context.now.boot
        guard let found = known[member], let endpoint = path ?? found.endpoint,
            let datagrams = found.seal(payload, at: now)
        else {
            context.drop("frame without session")
            return
        }
        if !ControlFrame.isBackground(payload) { known[member]?.requestSentAt = now }
        for datagram in datagrams {
            context.countSent(datagram.count, as: ControlFrame.name(of: payload))
            context.emit(.send(datagram, to: endpoint))
        }
    }

    /// Responds on the probe's own path, so that the response proves both of its directions.
    mutating func respond(
        toProbe probe: ControlFrame, of member: NodeID, on path: SocketAddress?,
        _ context: inout StepContext
    ) {
        let response = probe.response(.pathAnswer)
        guard known[member]?.sending != nil else { return send(response, to: member, &context) }
        sendSealed(response.encode(), to: member, on: path, &context)
    }

    mutating func receive(
        _ payload: [UInt8], from key: StaticPublicKey, on path: SocketAddress?,
        _ context: inout StepContext
    ) {
        guard let member = keys.holder(of: key) else { return context.drop("malformed frame") }
        let frame: ControlFrame
        do throws(DecodingFailure) {
            frame = try ControlFrame(decoding: payload)
        } catch {
            // Packet threads pass only control frames, so an unknown kind is from a later release.
            let isNew = error == .field("frame kind")
            return context.drop(isNew ? "unknown frame kind" : "malformed frame")
        }
        heard(member, &context)
        context.emit(.frameReceived(frame, from: member, on: path))
    }

    // MARK: - Pings

    /// Probes a member through its tunnel.
    mutating func ping(_ member: NodeID, id: UInt32, _ context: inout StepContext) {
        pings.begin(id, at: context.now.boot)
        send(ControlFrame(kind: .ping, requestID: id, body: []), to: member, &context)
    }

    mutating func receivePong(_ id: UInt32, from member: NodeID, _ context: inout StepContext) {
        if id == PeerLinks.pingID { peerLinks.endCheck(of: member) }
        guard let roundTrip = pings.finish(id, at: context.now.boot) else { return }
        context.act(.pong(id: id, roundTrip: roundTrip))
    }

    // MARK: - Path probes

    mutating func searchPathMTU(of member: NodeID, _ context: inout StepContext) {
        mtuProber.search(for: member, in: &known, load, &context)
    }

    /// Handles a report of bulk traffic to a member or a guest.
    mutating func bulkSent(to key: StaticPublicKey, _ context: inout StepContext) {
        guard let member = keys.holder(of: key) ?? known.all.segmentationWitness else { return }
        segmentationProber.bulkSent(to: member, in: &known, &context)
    }

    mutating func applicationPacketSent(to key: StaticPublicKey, at now: BootInstant) {
        guard let member = keys.holder(of: key) else { return }
        known[member]?.applicationPacketAt = now
    }

    mutating func receivePathAnswer(
        _ number: UInt32, from member: NodeID, _ context: inout StepContext
    ) {
        mtuProber.receive(answerTo: number, from: member, in: &known, load, &context)
        segmentationProber.receive(answerTo: number, from: member, in: &known, &context)
    }

    mutating func runPathMTUTimers(_ context: inout StepContext) {
        mtuProber.runTimers(in: &known, load, &context)
    }

    mutating func runSegmentationTimers(_ context: inout StepContext) {
        segmentationProber.runTimers(in: &known, &context)
    }

    /// Discards the GSO check results after the default route changed.
    mutating func defaultRouteChanged() {
        for member in known.all.keys { known[member]?.segmentation.pathChanged() }
    }

    /// Sends a probe of the smallest useful size inside the tunnel, on a path that is not in use.
    mutating func probeTunnel(
        to member: NodeID, at address: SocketAddress, id: UInt32, _ context: inout StepContext
    ) {
        guard let found = known[member], found.isPresent else { return }
        // A path that drops only handshakes would pass, before the rekey has taken another.
        let rekeyStart = tunnels.connectingSince(found.certificate.staticKey)
        if let rekeyStart, rekeyStart < found.rekeyFailedAt { return }
        let size = found.pathMTU?.minimum ?? PathMTUSearch.smallest
        if let probe = known.pathProbe(to: member, size: size, number: id, &context) {
            context.emit(.send(probe.datagram, to: address))
        } else if found.endpoint == address, found.suites != nil {
            requestSession(with: member, &context)
        }
    }
}

extension Member {
    /// Returns `nil` without a session, or if a frame needs two datagrams.
    fileprivate func sealBatch(_ frames: [ControlFrame], _ context: inout StepContext) -> NodeEvent?
    {
        let payloads = frames.map { $0.encode() }
        guard let endpoint, let first = payloads.first,
            first.count + SessionHandle.overhead <= pathMTU?.limit ?? .max
        else { return nil }
        let datagrams = payloads.flatMap { seal($0, at: context.now.boot) ?? [] }
        guard datagrams.count == frames.count else { return nil }
        for datagram in datagrams {
            context.countSent(datagram.count, as: ControlFrame.name(of: first))
        }
        return .sendSegmented(datagrams, to: endpoint)
    }

    /// Returns one datagram, or two if the payload exceeds the path MTU.
    fileprivate func seal(_ payload: [UInt8], at now: BootInstant) -> [[UInt8]]? {
        guard let room = pathMTU.map({ $0.limit - SessionHandle.overhead }) else {
            return sending?.seal(payload, at: now).map { [$0] }
        }
        guard payload.count <= room else { return sending?.sealFragments(of: payload, at: now) }
        return sending?.seal(payload, paddedTo: room, at: now).map { [$0] }
    }
}
