import Cryptography
import MeshBase

/// Sends and receives control frames inside the tunnels for all components.
extension Members {
    /// Sends a frame now, or as soon as a session exists.
    mutating func send(
        _ frame: ControlFrame, to member: NodeID, _ context: inout StepContext
    ) {
        guard let found = known[member] else { return }
        let payload = frame.encode()
        if found.sending != nil {
            sendSealed(payload, to: member, &context)
        } else {
            // A queued call could run long after its caller has given up.
            if frame.kind == .call {
                known[member]?.hasQueuedPackets = true
            } else if known[member]?.waiting.append(payload) != nil {
                context.drop("frame queue full")
            }
            requestSession(with: member, &context)
        }
    }

    mutating func sendSealed(_ payload: [UInt8], to member: NodeID, _ context: inout StepContext) {
        known[member]?.noteFrame(
            isBackground: ControlFrame.isBackground(payload), at: context.now.boot)
        guard let found = known[member], let endpoint = found.endpoint,
            let datagram = found.sending?.seal(payload, at: context.now.boot)
        else {
            context.drop("frame without session")
            return
        }
        context.countSent(datagram.count, as: ControlFrame.name(of: payload))
        context.emit(.send(datagram, to: endpoint))
    }

    mutating func receive(
        _ payload: [UInt8], from key: StaticPublicKey, _ context: inout StepContext
    ) {
        guard let member = nodesByKey[key] else { return context.drop("malformed frame") }
        let frame: ControlFrame
        do throws(DecodingFailure) {
            frame = try ControlFrame(decoding: payload)
        } catch {
            // Packet threads pass only control frames, so an unknown kind is from a later release.
            let isNew = error == .field("frame kind")
            return context.drop(isNew ? "unknown frame kind" : "malformed frame")
        }
        heard(member, &context)
        context.emit(.frameReceived(frame, from: member))
    }

    // MARK: - Pings

    /// Probes a member through its tunnel.
    mutating func ping(_ member: NodeID, id: UInt32, _ context: inout StepContext) {
        let now = context.now.boot
        pings[id] = PendingPing(sentAt: now, deadline: now + .seconds(60))
        send(ControlFrame(kind: .ping, requestID: id, body: []), to: member, &context)
    }

    mutating func receivePong(_ id: UInt32, _ context: inout StepContext) {
        guard let ping = pings.removeValue(forKey: id) else { return }
        context.act(.pong(id: id, roundTrip: context.now.boot - ping.sentAt))
    }

    mutating func expirePings(_ context: inout StepContext) {
        for (id, ping) in pings where ping.deadline <= context.now.boot { pings[id] = nil }
    }
}

struct PendingPing: Sendable {
    var sentAt: BootInstant
    var deadline: BootInstant
}
