import AdminLog
import Cryptography
import Membership
import MeshBase
import PathDiscovery
import WireGuard

/// Tunnels to peers that this node does not accept yet. They only pull the peer's admin log.
struct RestrictedSessions: Sendable {
    struct Tunnel: Sendable {
        let certificate: MembershipCertificate
        let welcome: RejectedContact
        let endsAt: BootInstant
        var sending: TransportSession?
        var sessions: [TransportSession] = []
    }

    var tunnels: [StaticPublicKey: Tunnel] = [:]
    var openings = RateLimit()

    /// One honest peer is enough. The others keep slow peers from blocking it.
    static let limit = 4
    /// A longer pull continues in the next session, because its batches are stored.
    static let lifetime = Duration.seconds(30)
    static let openingInterval = Duration.seconds(1)
    static let openingBurst = 8

    var deadline: BootInstant? { tunnels.values.map(\.endsAt).min() }

    func key(of node: NodeID) -> StaticPublicKey? {
        tunnels.first { $0.value.certificate.nodeID == node }?.key
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for (_, tunnel) in tunnels.sorted(by: { $0.key < $1.key }) {
            fingerprint.mix(tunnel.certificate.nodeID)
            fingerprint.mix(tunnel.endsAt)
            fingerprint.mix(tunnel.sessions.count)
        }
    }
}

// A restricted session starts with a welcome that this node cannot accept, because it has not
// pulled its own join yet or lacks the peer's. The peer sees an ordinary session. This node routes
// no packets through it, serves no entries, and drops all frames but the admin log's. If the pull
// makes both nodes members, the session becomes an ordinary one. Otherwise it is closed.
extension Node {
    /// Whether entries that this node lacks could let it accept the holder of `certificate`.
    func mayPullLog(from certificate: MembershipCertificate) -> Bool {
        let (rules, delegation) = (trust.rules, certificate.delegation)
        guard rules.status(of: certificate) != .revoked, !membership.isLeaving else { return false }
        if rules.isJoining { return true }
        // Any token holder can invent an invitation, so an established member ignores them.
        let isNewOrReturning =
            reachability.connected.isEmpty
            || context.now.boot - joins.startedAt < Members.discoveryTimeout
        return isNewOrReturning && rules.isInvitation(delegation)
            && rules.state.closings[.invitation(issuer: delegation.issuer)] == nil
    }

    /// Handles the response to this node's hello from a node that it does not accept.
    mutating func welcomeRejected(_ welcome: RejectedContact) {
        let (key, now) = (welcome.peer.staticKey, context.now.boot)
        guard let certificate = try? MembershipCertificate(decoding: welcome.credential),
            mayPullLog(from: certificate), !welcome.address.isRelayed,
            members[certificate.nodeID] == nil, restricted.key(of: certificate.nodeID) == nil,
            !membership.tunnels.contains(peer: key)
        else { return }
        guard restricted.tunnels.count < RestrictedSessions.limit,
            restricted.openings.spend(
                at: now, interval: RestrictedSessions.openingInterval,
                burst: RestrictedSessions.openingBurst)
        else { return context.drop("too many restricted sessions") }
        restricted.tunnels[key] = RestrictedSessions.Tunnel(
            certificate: certificate, welcome: welcome, endsAt: now + RestrictedSessions.lifetime)
        membership.configureTunnel(with: key, supporting: PacketSuites(rawValue: welcome.suites))
        membership.tunnels.setEndpoint(key, welcome.address)
        var results: [TunnelAction] = []
        membership.tunnels.connect(
            key, isPathVerified: true, at: context.now, random: &context.random, into: &results)
        membership.apply(results, &context)
    }

    /// Applies a change to a restricted tunnel. Ignores changes to other tunnels.
    mutating func followRestrictedTunnel(_ change: TunnelAction) {
        switch change {
        case .installSession(let key, let session) where restricted.tunnels[key] != nil:
            restricted.tunnels[key]?.sessions.append(session)
        case .useSession(let key, let session):
            guard let peer = restricted.tunnels[key]?.certificate.nodeID else { return }
            restricted.tunnels[key]?.sending = session
            trust.update(&context) { $0.connect(peer, isForced: true, at: $1.boot, into: &$2) }
        case .removeSession(let key, let index) where restricted.tunnels[key] != nil:
            restricted.tunnels[key]?.sessions.removeAll { $0.localIndex == index }
            if restricted.tunnels[key]?.sending?.localIndex == index {
                restricted.tunnels[key]?.sending = nil
            }
        default:
            return
        }
        context.act(.forwardingChanged)
    }

    /// The forwarding entries, which have no addresses and therefore carry no packets.
    var restrictedForwarding: [ForwardingPeer] {
        restricted.tunnels.sorted { $0.key < $1.key }.compactMap { key, tunnel in
            guard guests.book.guests[key] == nil else { return nil }
            return ForwardingPeer(
                key: key, endpoint: tunnel.welcome.address, prefixes: [], sending: tunnel.sending,
                receiving: tunnel.sessions, usesSegmentation: false)
        }
    }

    // MARK: - Frames

    mutating func sendRestricted(_ frame: ControlFrame, to peer: NodeID) {
        guard frame.kind == .adminLog, let key = restricted.key(of: peer),
            let tunnel = restricted.tunnels[key],
            let datagram = tunnel.sending?.seal(frame.encode(), at: context.now.boot)
        else { return }
        context.countSent(datagram.count, as: frame.kind.name)
        context.emit(.send(datagram, to: tunnel.welcome.address))
    }

    mutating func receiveRestricted(_ payload: [UInt8], from key: StaticPublicKey) {
        guard let peer = restricted.tunnels[key]?.certificate.nodeID,
            let frame = try? ControlFrame(decoding: payload), frame.kind == .adminLog,
            let message = try? AdminLogMessage(decoding: frame.body)
        else { return context.drop("restricted session") }
        if case .request = message { return context.drop("restricted session") }
        trust.update(&context) {
            $0.receive(frame.body, from: peer, isMember: false, at: $1.boot, into: &$2)
        }
    }

    // MARK: - The end of a session

    /// Admits the peers that this node accepts now.
    mutating func admitRestrictedPeers() {
        for (_, tunnel) in restricted.tunnels.sorted(by: { $0.key < $1.key })
        where trust.rules.accepts(tunnel.certificate) {
            context.emit(.certificateFound(tunnel.certificate, isHeard: true))
        }
    }

    /// Passes a new member's restricted session to `Members`.
    mutating func liftRestriction(for certificate: MembershipCertificate) {
        let (member, key) = (certificate.nodeID, certificate.staticKey)
        if let other = restricted.key(of: member), other != key { closeRestricted(other) }
        guard let tunnel = restricted.tunnels.removeValue(forKey: key) else { return }
        guard tunnel.certificate.nodeID == member else {
            // The peer had claimed this member's tunnel key.
            trust.disconnect(tunnel.certificate.nodeID, &context)
            return membership.resetTunnel(with: member, &context)
        }
        var results: [PathAction] = []
        reachability.paths.accept(
            tunnel.welcome, at: context.now.boot, random: &context.random, into: &results)
        reachability.apply(results, &context)
        for session in tunnel.sessions {
            context.emit(.tunnelChanged(.installSession(key, session)))
        }
        if let session = tunnel.sending { context.emit(.tunnelChanged(.useSession(key, session))) }
    }

    /// Closes the sessions that have expired or have nothing left to pull.
    mutating func closeFinishedRestrictedSessions() {
        for (key, tunnel) in restricted.tunnels.sorted(by: { $0.key < $1.key })
        where tunnel.endsAt <= context.now.boot || !mayPullLog(from: tunnel.certificate)
            || adminLog.isSynchronized(with: tunnel.certificate.nodeID)
        {
            closeRestricted(key)
        }
    }

    private mutating func closeRestricted(_ key: StaticPublicKey) {
        guard let tunnel = restricted.tunnels.removeValue(forKey: key) else { return }
        trust.disconnect(tunnel.certificate.nodeID, &context)
        // Omitting the sessions from the forwarding table makes these actions unnecessary.
        var unused: [TunnelAction] = []
        if guests.book.guests[key] == nil { membership.tunnels.removePeer(key, into: &unused) }
        context.act(.forwardingChanged)
    }
}
