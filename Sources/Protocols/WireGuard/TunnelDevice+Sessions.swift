import Cryptography
import MeshBase
import NetAddress

extension TunnelDevice {
    /// Ends every session and handshake, because a copy of this state may use the same keys and
    /// nonces. Peers that had one get a new initiation.
    ///
    /// - Parameter random: must have been reseeded since the copy was made.
    package mutating func discardSessions(_ context: inout TunnelContext) {
        for key in order {
            guard var peer = peers[key], !peer.sessions.isEmpty || peer.attempt != nil else {
                continue
            }
            for established in peer.sessions {
                forget(established, of: peer, into: &context.actions)
            }
            forgetPending(&peer)
            (peer.current, peer.next, peer.nextEndpoint) = (nil, nil, nil)
            peer.retired = []
            peer.attempt = TunnelPeer.Attempt(
                startedAt: context.now.boot, nextSend: context.now.boot, usesFastRetransmit: true)
            continueAttempt(&peer, &context)
            store(peer)
        }
    }

    /// Allocates an unused local index.
    mutating func makeIndex(for peer: TunnelPeer, random: inout SeededGenerator) -> UInt32 {
        while true {
            let index = UInt32(truncatingIfNeeded: random.next())
            guard indices[index] == nil else { continue }
            indices[index] = peer.configuration.publicKey
            return index
        }
    }

    func establish(
        for peer: TunnelPeer, localIndex: UInt32, remoteIndex: UInt32, keys: TransportKeys,
        isInitiator: Bool, at now: Now, random: inout SeededGenerator
    ) -> EstablishedSession {
        let session = TransportSession(
            localIndex: localIndex, remoteIndex: remoteIndex, suite: peer.suite,
            sendKey: isInitiator ? keys.initiatorToResponder : keys.responderToInitiator,
            receiveKey: isInitiator ? keys.responderToInitiator : keys.initiatorToResponder,
            isInitiator: isInitiator, createdAt: now.boot)
        let jitter = random.duration(in: HandshakePolicy.rekeyTimeoutJitter)
        return EstablishedSession(
            session: session, localIndex: localIndex, createdAt: now.boot,
            isInitiator: isInitiator,
            rekeyAt: now.boot + WireGuardSpecification.rekeyAfterTime + jitter)
    }

    /// Keeps a replaced session for packets still in flight, and drops the oldest if there are too
    /// many.
    mutating func retire(
        _ established: EstablishedSession, of peer: inout TunnelPeer, _ context: inout TunnelContext
    ) {
        peer.retired.insert(established, at: 0)
        while peer.retired.count > TunnelPeer.maximumRetired {
            forget(peer.retired.removeLast(), of: peer, into: &context.actions)
        }
    }

    mutating func forget(
        _ established: EstablishedSession, of peer: TunnelPeer, into actions: inout [TunnelAction]
    ) {
        indices[established.localIndex] = nil
        actions.append(
            .removeSession(peer.configuration.publicKey, localIndex: established.localIndex))
    }

    mutating func forgetPending(_ peer: inout TunnelPeer) {
        guard let pending = peer.pending else { return }
        indices[pending.localIndex] = nil
        peer.pending = nil
    }

    /// Ends any running attempt after a handshake succeeds in either role.
    mutating func handshakeCompleted(_ peer: inout TunnelPeer, at now: Now) {
        forgetPending(&peer)
        peer.attempt = nil
        peer.lastHandshake = now.boot
        peer.timers.handshakeBegan(lastDataSent: PeerActivity(peer.sessions).lastDataSent)
        peer.pollAt = peer.pollAt ?? now.boot.nextMultiple(of: HandshakePolicy.pollInterval)
    }

    /// Sends a handshake message with mac1 and mac2 appended.
    func send(
        _ body: [UInt8], to endpoint: SocketAddress, by peer: inout TunnelPeer,
        _ context: inout TunnelContext
    ) {
        let cookie = peer.cookies.cookie(at: context.now.boot)
        let (datagram, mac1) = peer.authenticator.complete(body, cookie: cookie)
        peer.cookies.sent(mac1: mac1)
        context.act(.send(datagram: datagram, to: endpoint))
    }

    func sendKeepalive(to peer: TunnelPeer, _ context: inout TunnelContext) {
        guard let endpoint = peer.endpoint,
            let datagram = peer.current?.session.seal([], at: context.now.boot)
        else { return }
        context.act(.send(datagram: datagram, to: endpoint))
    }

    /// Stores a modified peer and advances the deadline if needed.
    mutating func store(_ changed: TunnelPeer, at now: Now? = nil) {
        var peer = changed
        if let now, peer.pollAt == nil, !peer.sessions.isEmpty {
            peer.pollAt = now.boot.nextMultiple(of: HandshakePolicy.pollInterval)
        }
        let due = peer.nextDue
        deadlines[peer.configuration.publicKey] = due
        deadline = earlier(deadline, due)
        peers[peer.configuration.publicKey] = peer
    }
}
