import Cryptography
import MeshBase
import NetAddress

extension TunnelDevice {
    /// Runs due timers: session expiry, keepalives, new handshakes and retransmissions.
    package mutating func timeout(_ context: inout TunnelContext) {
        guard let due = deadline, due <= context.now.boot else { return }
        for key in deadlines.filter({ $0.value <= context.now.boot }).keys.sorted() {
            guard var peer = peers[key] else { continue }
            serve(&peer, &context)
            peer.pollAt =
                peer.sessions.isEmpty
                ? nil : context.now.boot.nextMultiple(of: HandshakePolicy.pollInterval)
            store(peer)
        }
        deadline = deadlines.values.min()
    }

    private mutating func serve(_ peer: inout TunnelPeer, _ context: inout TunnelContext) {
        let now = context.now
        expireSessions(of: &peer, &context)
        let activity = PeerActivity(peer.sessions)
        peer.timers.observe(activity)
        if let due = peer.timers.keepaliveDue, due <= now.boot {
            peer.timers.keepaliveSent()
            sendKeepalive(to: peer, &context)
        }
        if let due = peer.timers.newHandshakeDue, due <= now.boot {
            peer.timers.handshakeBegan(lastDataSent: activity.lastDataSent)
            beginAttempt(&peer, at: now)
        }
        if let current = peer.current, current.wantsRekey {
            beginAttempt(&peer, at: now)
        }
        runPersistentKeepalive(&peer, activity: activity, &context)
        continueAttempt(&peer, &context)
    }

    /// Removes sessions older than REJECT_AFTER_TIME. Releasing the last reference zeroes their
    /// keys, so WireGuard's zeroing timer at three times that age is not needed.
    private mutating func expireSessions(of peer: inout TunnelPeer, _ context: inout TunnelContext)
    {
        let now = context.now.boot
        let expired = peer.sessions.filter { $0.expiresAt <= now }
        guard !expired.isEmpty else { return }
        for established in expired { forget(established, of: peer, into: &context.actions) }
        let isLive = { (established: EstablishedSession) in now < established.expiresAt }
        peer.current = peer.current.flatMap { isLive($0) ? $0 : nil }
        peer.next = peer.next.flatMap { isLive($0) ? $0 : nil }
        if peer.next == nil { peer.nextEndpoint = nil }
        peer.retired = peer.retired.filter(isLive)
    }

    /// Persistent keepalive: sends a packet after each interval without authenticated traffic, and
    /// starts a handshake if there is no session.
    private mutating func runPersistentKeepalive(
        _ peer: inout TunnelPeer, activity: PeerActivity, _ context: inout TunnelContext
    ) {
        let now = context.now
        guard let configured = peer.configuration.persistentKeepalive,
            let due = peer.timers.persistentDue, due <= now.boot, peer.endpoint != nil
        else { return }
        // WireGuard's intervals are whole seconds. A minimum keeps a typo from causing a flood.
        let interval = max(configured, .seconds(1))
        guard peer.current != nil else {
            beginAttempt(&peer, at: now)
            peer.timers.persistentDue = now.boot + interval
            return
        }
        let last = max(activity.lastSent ?? .zero, activity.lastReceived ?? .zero)
        if last + interval > now.boot {
            peer.timers.persistentDue = last + interval
        } else {
            sendKeepalive(to: peer, &context)
            peer.timers.persistentDue = now.boot + interval
        }
    }

    /// Starts an attempt unless one is running. Its first initiation is sent at least REKEY_TIMEOUT
    /// after the previous one.
    func beginAttempt(_ peer: inout TunnelPeer, at now: Now) {
        guard peer.attempt == nil else { return }
        let earliest = peer.lastInitiationSent.map { $0 + WireGuardSpecification.rekeyTimeout }
        peer.attempt = TunnelPeer.Attempt(
            startedAt: now.boot, nextSend: max(earliest ?? .zero, now.boot))
    }

    /// Sends the next initiation when it is due, and gives up after REKEY_ATTEMPT_TIME.
    mutating func continueAttempt(_ peer: inout TunnelPeer, _ context: inout TunnelContext) {
        guard let attempt = peer.attempt else { return }
        if attempt.endsAt <= context.now.boot {
            forgetPending(&peer)
            peer.attempt = nil
            context.act(.unreachable(peer.configuration.publicKey))
            return
        }
        guard attempt.nextSend <= context.now.boot, let endpoint = peer.endpoint else { return }
        sendInitiation(to: endpoint, by: &peer, &context)
        let jitter = context.random.duration(in: HandshakePolicy.rekeyTimeoutJitter)
        peer.attempt?.sent += 1
        let pause = peer.attempt?.pause ?? WireGuardSpecification.rekeyTimeout
        peer.attempt?.nextSend = context.now.boot + pause + jitter
    }

    private mutating func sendInitiation(
        to endpoint: SocketAddress, by peer: inout TunnelPeer, _ context: inout TunnelContext
    ) {
        let (stamp, reservation) = timestamps.next(at: context.now.wall)
        guard let staticShared = peer.staticShared(with: privateKey),
            let (handshake, message) = InitiatorHandshake.begin(
                peer.suite.noiseParameters, local: publicKey,
                peer: peer.configuration.publicKey, staticShared: staticShared,
                ephemeral: StaticPrivateKey(SecretBytes(context.random.bytes32())),
                payload: stamp.bytes)
        else { return }
        forgetPending(&peer)
        let index = makeIndex(for: peer, random: &context.random)
        peer.pending = TunnelPeer.PendingInitiation(
            localIndex: index, suite: peer.suite, handshake: handshake)
        peer.lastInitiationSent = context.now.boot
        if let reservation { context.act(.reserveTimestamp(reservation)) }
        let initiation = InitiationMessage(
            suite: peer.suite, sender: index, ephemeral: message.ephemeral,
            sealedStatic: message.sealedStatic, sealedTimestamp: message.sealedPayload)
        send(initiation.encode(), to: endpoint, by: &peer, &context)
    }
}

extension TunnelPeer.Attempt {
    var endsAt: BootInstant { startedAt + WireGuardSpecification.rekeyAttemptTime }
}

extension TunnelPeer {
    /// The earliest time at which one of this peer's timers can fire.
    var nextDue: BootInstant? {
        var due = pollAt
        if let attempt {
            due = earlier(due, attempt.endsAt)
            if endpoint != nil { due = earlier(due, attempt.nextSend) }
        }
        if endpoint != nil { due = earlier(due, timers.persistentDue) }
        guard pollAt != nil else { return due }
        due = earlier(due, earlier(timers.keepaliveDue, timers.newHandshakeDue))
        for established in sessions { due = earlier(due, established.expiresAt) }
        return due
    }
}
