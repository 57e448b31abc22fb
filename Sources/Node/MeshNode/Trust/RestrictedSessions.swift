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

        /// Reports the sessions again, now that `Members` knows the peer.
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
    /// A longer pull continues in the next session, because its batches are stored.
    static let lifetime = Duration.seconds(30)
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
        from certificate: MembershipCertificate, _ rules: MembershipRules, _ membership: Members,
        at now: BootInstant
    ) -> Bool {
        let delegation = certificate.delegation
        guard rules.status(of: certificate) != .revoked, !membership.isLeaving else { return false }
        if rules.isJoining { return true }
        // Any token holder can invent an invitation, so an established member ignores them.
        let isNewOrReturning =
            membership.connected.isEmpty || now - startedAt < Members.discoveryTimeout
        return isNewOrReturning && rules.isInvitation(delegation)
            && rules.state.closings[.invitation(issuer: delegation.issuer)] == nil
    }

    /// Contacts the sender of a rejected hello, whose log may have what this isolated node lacks.
    func greet(
        _ hello: RejectedContact, _ rules: MembershipRules, _ membership: Members,
        _ paths: inout PathFinder, at now: BootInstant
    ) {
        guard membership.connected.isEmpty,
            let certificate = try? MembershipCertificate(decoding: hello.credential),
            mayPullLog(from: certificate, rules, membership, at: now)
        else { return }
        // Members contact an invited node as soon as they have its join.
        paths.greet(
            hello, isUrgent: rules.credential(of: certificate.delegation) == .token, at: now)
    }

    /// Handles the response to this node's hello from a node that it does not accept.
    mutating func open(
        _ welcome: RejectedContact, _ rules: MembershipRules, _ membership: inout Members,
        _ context: inout StepContext
    ) {
        let (key, now) = (welcome.peer.staticKey, context.now.boot)
        guard let certificate = try? MembershipCertificate(decoding: welcome.credential),
            mayPullLog(from: certificate, rules, membership, at: now), !welcome.address.isRelayed,
            membership.known[certificate.nodeID] == nil, self.key(of: certificate.nodeID) == nil,
            !membership.tunnels.contains(peer: key)
        else { return }
        guard tunnels.count < Self.limit,
            openings.spend(
                at: now, interval: Self.openingInterval,
                burst: Self.openingBurst)
        else { return context.drop("too many restricted sessions") }
        tunnels[key] = Tunnel(
            certificate: certificate, welcome: welcome, endsAt: now + Self.lifetime)
        membership.configureTunnel(with: key, supporting: PacketSuites(rawValue: welcome.suites))
        membership.tunnels.setEndpoint(key, welcome.address)
        var results: [TunnelAction] = []
        membership.tunnels.connect(
            key, isPathVerified: true, at: context.now, random: &context.random, into: &results)
        membership.apply(results, &context)
    }

    /// Applies a change to a restricted tunnel. Ignores changes to other tunnels.
    mutating func tunnelChanged(
        _ change: TunnelAction, _ trust: inout Trust, _ context: inout StepContext
    ) {
        switch change {
        case .installSession(let key, let session) where tunnels[key] != nil:
            tunnels[key]?.sessions.append(session)
        case .useSession(let key, let session):
            guard let peer = tunnels[key]?.certificate.nodeID else { return }
            tunnels[key]?.sending = session
            trust.update(&context) { $0.connect(peer, isForced: true, at: $1.boot, into: &$2) }
        case .removeSession(let key, let index) where tunnels[key] != nil:
            tunnels[key]?.sessions.removeAll { $0.localIndex == index }
            if tunnels[key]?.sending?.localIndex == index {
                tunnels[key]?.sending = nil
            }
        default:
            return
        }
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

    mutating func receive(
        _ payload: [UInt8], from key: StaticPublicKey, _ trust: inout Trust,
        _ context: inout StepContext
    ) {
        guard let peer = tunnels[key]?.certificate.nodeID,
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
    func admitPeers(under rules: MembershipRules, _ context: inout StepContext) {
        for (_, tunnel) in tunnels.sorted(by: { $0.key < $1.key })
        where rules.accepts(tunnel.certificate) {
            context.emit(.certificateFound(tunnel.certificate, isHeard: true))
        }
    }

    /// Removes a new member's restricted tunnel, and returns it if `Members` can take it over.
    mutating func lift(
        for certificate: MembershipCertificate, _ trust: inout Trust, _ membership: inout Members,
        sparing guests: GuestTable, _ context: inout StepContext
    ) -> Tunnel? {
        let member = certificate.nodeID
        if let other = key(of: member), other != certificate.staticKey {
            close(other, &trust, &membership, sparing: guests, &context)
        }
        guard let tunnel = tunnels.removeValue(forKey: certificate.staticKey) else { return nil }
        if tunnel.certificate.nodeID == member { return tunnel }
        // The peer had claimed this member's tunnel key.
        trust.disconnect(tunnel.certificate.nodeID, &context)
        membership.resetTunnel(with: member, &context)
        return nil
    }

    /// Closes the sessions that have expired or have nothing left to pull.
    mutating func closeFinished(
        _ trust: inout Trust, _ membership: inout Members, sparing guests: GuestTable,
        _ context: inout StepContext
    ) {
        for (key, tunnel) in tunnels.sorted(by: { $0.key < $1.key })
        where tunnel.endsAt <= context.now.boot
            || !mayPullLog(from: tunnel.certificate, trust.rules, membership, at: context.now.boot)
            || trust.log.isSynchronized(with: tunnel.certificate.nodeID)
        {
            close(key, &trust, &membership, sparing: guests, &context)
        }
    }

    private mutating func close(
        _ key: StaticPublicKey, _ trust: inout Trust, _ membership: inout Members,
        sparing guests: GuestTable, _ context: inout StepContext
    ) {
        guard let tunnel = tunnels.removeValue(forKey: key) else { return }
        trust.disconnect(tunnel.certificate.nodeID, &context)
        // Omitting the sessions from the forwarding table makes these actions unnecessary.
        var unused: [TunnelAction] = []
        if guests.guests[key] == nil { membership.tunnels.removePeer(key, into: &unused) }
    }
}
