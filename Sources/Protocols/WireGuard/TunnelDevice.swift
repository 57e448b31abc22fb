import Cryptography
import MeshBase
import NetAddress

/// The WireGuard state machine for one local static key and all its peers, without I/O.
///
/// Its inputs are handshake datagrams, time and randomness, and its outputs are ``TunnelAction``s.
/// Data packets bypass it: packet threads use the ``TransportSession``s that it creates, and it
/// polls their activity.
package struct TunnelDevice: Sendable {
    let privateKey: StaticPrivateKey
    /// Verifies the MACs of incoming messages.
    let authenticator: MessageAuthenticator
    var peers: [StaticPublicKey: TunnelPeer] = [:]
    /// The keys of `peers`, sorted for deterministic iteration.
    var order: [StaticPublicKey] = []
    /// The deadlines of the peers that have one. Most members of a large mesh have none.
    var deadlines: [StaticPublicKey: BootInstant] = [:]
    /// The peer that owns each local handshake or session index.
    var indices: [UInt32: StaticPublicKey] = [:]
    var timestamps: TimestampSource
    var cookieChecker = CookieChecker()
    var load: HandshakeLoad

    /// When to call ``timeout(_:)`` next. While any session exists, this is at most
    /// one second after the last call.
    package internal(set) var deadline: BootInstant?

    /// - Parameters:
    ///   - lastTimestamp: The last persisted reservation for this key, or `nil` for a new key.
    ///   - handshakesPerSecondBeforeLoad: The handshake message rate above which senders must prove
    ///     their address with a cookie.
    package init(
        privateKey: StaticPrivateKey, lastTimestamp: TAI64N?,
        handshakesPerSecondBeforeLoad: Int = HandshakePolicy.handshakesPerSecondBeforeLoad
    ) {
        self.privateKey = privateKey
        authenticator = MessageAuthenticator(receiver: privateKey.publicKey)
        timestamps = TimestampSource(reserved: lastTimestamp)
        load = HandshakeLoad(threshold: handshakesPerSecondBeforeLoad)
    }

    package var publicKey: StaticPublicKey { privateKey.publicKey }

    /// Adds or updates a peer. An updated peer keeps its sessions.
    ///
    /// - Parameter defersKeyAgreement: leaves X25519 with the peer's key to the first handshake. A
    ///   low-order point then fails every handshake instead of this call.
    /// - Returns: `false`, with nothing changed, if the key is the local key or a low-order point,
    ///   or if ``HandshakePolicy/maximumPeers`` is reached.
    @discardableResult
    package mutating func setPeer(
        _ configuration: TunnelPeerConfiguration, defersKeyAgreement: Bool = false
    ) -> Bool {
        let key = configuration.publicKey
        var peer: TunnelPeer
        if let known = peers[key] {
            peer = known
            peer.configuration = configuration
        } else {
            peer = TunnelPeer(configuration: configuration)
            guard key != publicKey, peers.count < HandshakePolicy.maximumPeers,
                defersKeyAgreement || peer.staticShared(with: privateKey) != nil
            else { return false }
            order.insert(key, at: order.firstIndex { $0 > key } ?? order.count)
        }
        if let interval = configuration.persistentKeepalive, interval > .zero {
            peer.timers.persistentDue = peer.timers.persistentDue ?? .zero
        } else {
            peer.timers.persistentDue = nil
        }
        if let endpoint = configuration.endpoint { peer.endpoint = endpoint }
        store(peer)
        return true
    }

    /// Removes a peer with its sessions and handshakes.
    package mutating func removePeer(_ key: StaticPublicKey, into actions: inout [TunnelAction]) {
        guard var peer = peers[key] else { return }
        for established in peer.sessions {
            forget(established, of: peer, into: &actions)
        }
        forgetPending(&peer)
        peers[key] = nil
        order.removeAll { $0 == key }
        deadlines[key] = nil
        deadline = deadlines.values.min()
    }

    package func contains(peer key: StaticPublicKey) -> Bool {
        peers[key] != nil
    }

    /// Sets a peer's endpoint from out-of-band information.
    package mutating func setEndpoint(_ key: StaticPublicKey, _ endpoint: SocketAddress) {
        guard var peer = peers[key] else { return }
        // Retransmit to the new address early, but not immediately: a new initiation invalidates a
        // response in flight, and responders reject back-to-back initiations.
        if peer.endpoint != endpoint, let attempt = peer.attempt {
            let earliest = peer.lastInitiationSent.map { $0 + HandshakePolicy.retryDelayAfterMove }
            peer.attempt?.nextSend = min(attempt.nextSend, earliest ?? .zero)
        }
        peer.endpoint = endpoint
        store(peer)
    }

    /// Reports that an authenticated packet from the peer came from a new source.
    package mutating func endpointMoved(_ key: StaticPublicKey, to endpoint: SocketAddress) {
        setEndpoint(key, endpoint)
    }

    /// Starts a handshake for queued traffic, unless one is running or a session is ready. Repeated
    /// calls do not resend or extend the attempt.
    ///
    /// - Parameter isPathVerified: Whether other traffic just verified the path to the endpoint. If
    ///   so, initiations are retransmitted early (``HandshakePolicy/fastRetransmitDelays``). Otherwise the
    ///   standard WireGuard timers apply.
    package mutating func connect(
        _ key: StaticPublicKey, isPathVerified: Bool = false, _ context: inout TunnelContext
    ) {
        guard var peer = peers[key] else { return }
        guard peer.attempt == nil else {
            if isPathVerified { enableFastRetransmit(&peer) }
            return
        }
        if let current = peer.current, context.now.boot < current.expiresAt, !current.wantsRekey {
            return
        }
        beginAttempt(&peer, at: context.now)
        peer.attempt?.usesFastRetransmit = isPathVerified
        continueAttempt(&peer, &context)
        store(peer)
    }

    /// Replaces a session that the peer lost at `time`. WireGuard itself would notice after 15 s.
    package mutating func reconnect(
        _ key: StaticPublicKey, ifOlderThan time: BootInstant, _ context: inout TunnelContext
    ) {
        guard var peer = peers[key], peer.attempt == nil, let last = peer.lastHandshake, last < time
        else { return }
        beginAttempt(&peer, at: context.now)
        peer.attempt?.usesFastRetransmit = true
        continueAttempt(&peer, &context)
        store(peer)
    }

    /// Brings the next initiation of a running attempt forward, because its path has just recovered.
    package mutating func retransmitSoon(to key: StaticPublicKey, at now: BootInstant) {
        guard var peer = peers[key], let attempt = peer.attempt, let last = peer.lastInitiationSent
        else { return }
        let earliest = max(now, last + HandshakePolicy.recoveryDelay)
        peer.attempt?.nextSend = min(attempt.nextSend, earliest)
        store(peer)
    }

    /// Accepts the peer's next initiation with any timestamp, as after a restart of this device.
    package mutating func forgetTimestamp(of key: StaticPublicKey) {
        peers[key]?.greatestTimestamp = nil
    }

    /// Switches a running attempt to fast retransmission, because its path was verified.
    private mutating func enableFastRetransmit(_ peer: inout TunnelPeer) {
        guard var attempt = peer.attempt, !attempt.usesFastRetransmit else { return }
        attempt.usesFastRetransmit = true
        if let last = peer.lastInitiationSent {
            attempt.nextSend = min(attempt.nextSend, last + attempt.pause)
        }
        peer.attempt = attempt
        store(peer)
    }

    /// Reports that the data plane decrypted the first packet of an unconfirmed session, which
    /// proves to the responder that the initiator has the keys.
    package mutating func sessionConfirmed(localIndex: UInt32, _ context: inout TunnelContext) {
        guard let key = indices[localIndex], var peer = peers[key],
            let next = peer.next, next.localIndex == localIndex
        else { return }
        let replaced = peer.current
        peer.current = next
        peer.next = nil
        if let endpoint = peer.nextEndpoint, endpoint != peer.endpoint {
            peer.endpoint = endpoint
            context.act(.endpointChanged(key, endpoint))
        }
        peer.nextEndpoint = nil
        context.act(.useSession(key, next.session))
        if let replaced { retire(replaced, of: &peer, &context) }
        handshakeCompleted(&peer, at: context.now)
        store(peer)
    }

    /// Since when initiations to the peer have got no response; `nil` if none is waiting.
    package func connectingSince(_ key: StaticPublicKey) -> BootInstant? {
        peers[key]?.attempt?.startedAt
    }

    /// Returns the peer that owns `localIndex`.
    package func peer(ofIndex localIndex: UInt32) -> StaticPublicKey? { indices[localIndex] }

    package func status(of key: StaticPublicKey) -> TunnelStatus? {
        guard let peer = peers[key] else { return nil }
        return TunnelStatus(
            lastHandshake: peer.lastHandshake, endpoint: peer.endpoint, suite: peer.suite,
            hasSession: peer.current != nil)
    }
}
