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
        let openedAt: BootInstant
        var endsAt: BootInstant
        var sending: TransportSession?
        var sessions: [TransportSession] = []

        /// Reports the sessions again, now that `Peering` knows the peer.
        func handOver(_ context: inout StepContext) {
            let key = certificate.staticKey
            for session in sessions { context.emit(.tunnel(.installSession(key, session))) }
            if let sending { context.emit(.tunnel(.useSession(key, sending))) }
        }
    }

    let startedAt: BootInstant
    var tunnels: [StaticPublicKey: Tunnel] = [:]
    var openings = RateLimit()

    /// One honest peer is enough. The others keep slow peers from blocking it.
    static let limit = 4
    static let lifetime = Duration.seconds(30)
    /// Each chunk extends a session by its time at 20 kbit/s.
    private static let chunkTime: Duration = .milliseconds(500)
    /// Frees the slot of a peer that sends useless chunks. A longer pull continues in the next session.
    private static let longestLifetime: Duration = .seconds(300)
    static let openingInterval = Duration.seconds(1)
    static let openingBurst = 8

    var deadline: BootInstant? { tunnels.values.map(\.endsAt).min() }

    func key(of node: NodeID) -> StaticPublicKey? {
        tunnels.first { $0.value.certificate.nodeID == node }?.key
    }
}

// A restricted session starts with a welcome that this node cannot accept, because it has not
// pulled its own join yet or lacks the peer's. The peer sees an ordinary session. This node routes
// no packets through it, serves no entries, and drops all frames but the admin log's. If the pull
// makes both nodes members, the session becomes an ordinary one. Otherwise it is closed.
extension RestrictedSessions {
    /// Whether entries that this node lacks could let it accept the holder of `certificate`.
    private func mayPullLog(
        from certificate: MembershipCertificate, _ rules: MembershipRules, _ peering: Peering,
        at now: BootInstant
    ) -> Bool {
        let delegation = certificate.delegation
        guard rules.status(of: certificate) != .revoked, !peering.isLeaving else { return false }
        if rules.isJoining { return true }
        // Any token holder can invent an invitation, so an established member ignores them.
        let isNewOrReturning =
            peering.connected.isEmpty || now - startedAt < Peering.discoveryTimeout
        return isNewOrReturning && rules.isInvitation(delegation)
            && rules.state.closings[.invitation(issuer: delegation.issuer)] == nil
    }

    /// Returns the certificate in a rejected hello, if its holder's log may have what this isolated
    /// node lacks.
    func peerToGreet(
        _ hello: RejectedContact, _ rules: MembershipRules, _ peering: Peering,
        at now: BootInstant
    ) -> MembershipCertificate? {
        guard peering.connected.isEmpty,
            let certificate = try? MembershipCertificate(decoding: hello.credential),
            mayPullLog(from: certificate, rules, peering, at: now)
        else { return nil }
        return certificate
    }

    /// Handles the response to this node's hello from a node that it does not accept.
    ///
    /// - Returns: whether a session was added, whose handshake the caller starts.
    mutating func open(
        _ welcome: RejectedContact, _ rules: MembershipRules, _ peering: Peering,
        _ context: inout StepContext
    ) -> Bool {
        let (key, now) = (welcome.peer.staticKey, context.now.boot)
        guard let certificate = try? MembershipCertificate(decoding: welcome.credential),
            mayPullLog(from: certificate, rules, peering, at: now), !welcome.address.isRelayed,
            peering.known[certificate.nodeID] == nil, self.key(of: certificate.nodeID) == nil,
            !peering.tunnels.contains(peer: key)
        else { return false }
        guard tunnels.count < Self.limit,
            openings.spend(
                at: now, interval: Self.openingInterval,
                burst: Self.openingBurst)
        else {
            context.drop("too many restricted sessions")
            return false
        }
        tunnels[key] = Tunnel(
            certificate: certificate, welcome: welcome, openedAt: now, endsAt: now + Self.lifetime)
        return true
    }

    /// Applies a change to a restricted tunnel. Ignores changes to other tunnels.
    ///
    /// - Returns: the peer whose log can be pulled now.
    mutating func tunnelChanged(_ change: TunnelAction) -> NodeID? {
        switch change {
        case .installSession(let key, let session) where tunnels[key] != nil:
            tunnels[key]?.sessions.append(session)
        case .useSession(let key, let session) where tunnels[key] != nil:
            tunnels[key]?.sending = session
            return tunnels[key]?.certificate.nodeID
        case .removeSession(let key, let index) where tunnels[key] != nil:
            tunnels[key]?.sessions.removeAll { $0.localIndex == index }
            if tunnels[key]?.sending?.localIndex == index {
                tunnels[key]?.sending = nil
            }
        default:
            break
        }
        return nil
    }

    /// The forwarding entries, which have no addresses and therefore carry no packets.
    var forwarding: [ForwardingPeer] {
        guard !tunnels.isEmpty else { return [] }
        return tunnels.sorted { $0.key < $1.key }.map { key, tunnel in
            ForwardingPeer(
                key: key, endpoint: tunnel.welcome.address, prefixes: [], sending: tunnel.sending,
                receiving: tunnel.sessions, usesSegmentation: false)
        }
    }

    // MARK: - Frames

    func send(_ frame: ControlFrame, to peer: NodeID, _ context: inout StepContext) {
        guard frame.kind == .adminLog, let key = self.key(of: peer),
            let tunnel = tunnels[key],
            let datagram = tunnel.sending?.seal(frame.encode(), at: context.now.boot)
        else { return }
        context.countSent(datagram.count, as: frame.kind.name)
        context.emit(.send(datagram, to: tunnel.welcome.address))
    }

    /// Returns the admin log message in a frame, or `nil` if a restricted session may not carry it.
    mutating func receive(_ payload: [UInt8], from key: StaticPublicKey, at now: BootInstant)
        -> [UInt8]?
    {
        guard let frame = try? ControlFrame(decoding: payload), frame.kind == .adminLog,
            let message = try? AdminLogMessage(decoding: frame.body)
        else { return nil }
        if case .request = message { return nil }
        if case .chunk = message, let tunnel = tunnels[key] {
            tunnels[key]?.endsAt = min(
                tunnel.endsAt + Self.chunkTime, now + Self.lifetime,
                tunnel.openedAt + Self.longestLifetime)
        }
        return frame.body
    }

    // MARK: - The end of a session

    /// Admits the peers that this node accepts now.
    func admitPeers(under rules: MembershipRules, _ context: inout StepContext) {
        for (_, tunnel) in tunnels.sorted(by: { $0.key < $1.key })
        where rules.accepts(tunnel.certificate) {
            context.emit(.certificateFound(tunnel.certificate, isHeard: true))
        }
    }

    /// Returns the keys of the sessions that have expired or have nothing left to pull.
    func finished(_ trust: Trust, _ peering: Peering, at now: BootInstant) -> [StaticPublicKey] {
        tunnels.filter { _, tunnel in
            tunnel.endsAt <= now
                || !mayPullLog(from: tunnel.certificate, trust.rules, peering, at: now)
                || trust.log.isSynchronized(with: tunnel.certificate.nodeID)
        }.keys.sorted()
    }
}
