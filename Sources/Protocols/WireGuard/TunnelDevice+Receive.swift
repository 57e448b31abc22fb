import Cryptography
import MeshBase
import NetAddress

// A handshake message is checked in order of increasing cost:
//
// 1. Type and length.
// 2. mac1, which shows that the sender knows our public key.
// 3. Under load only: mac2, which proves the source address, then the per-source rate limit.
// 4. One Diffie-Hellman to get the claimed identity. Unknown peers are dropped silently.
// 5. Authentication and the replay check. Only after this does the message change state.
extension TunnelDevice {
    /// Handles a handshake datagram. A rejected one changes only the load meter and, if a cookie
    /// reply is sent, the cookie secret.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout TunnelContext
    ) {
        let reason: HandshakeDropReason?
        switch datagram.messageType {
        case .initiation:
            reason = receiveInitiation(datagram, suite: .chaCha20Poly1305, from: source, &context)
        case .initiationAES:
            reason = receiveInitiation(datagram, suite: .aes256GCM, from: source, &context)
        case .response:
            reason = receiveResponse(datagram, suite: .chaCha20Poly1305, from: source, &context)
        case .responseAES:
            reason = receiveResponse(datagram, suite: .aes256GCM, from: source, &context)
        case .cookieReply:
            reason = receiveCookieReply(datagram, at: context.now)
        case nil:
            reason = .malformed
        }
        if let reason { context.act(.dropped(reason)) }
    }

    private mutating func receiveInitiation(
        _ datagram: [UInt8], suite: PacketSuite, from source: SocketAddress,
        _ context: inout TunnelContext
    ) -> HandshakeDropReason? {
        let now = context.now
        guard let message = try? InitiationMessage(datagram, suite: suite) else {
            return .malformed
        }
        guard authenticator.hasValidMAC1(datagram) else { return .wrongMAC1 }
        if let refusal = rejectUnderLoad(datagram, sender: message.sender, from: source, &context) {
            return refusal
        }
        guard
            var handshake = ResponderHandshake(
                suite.noiseParameters, local: privateKey, ephemeral: message.ephemeral,
                sealedStatic: message.sealedStatic)
        else { return .notAuthentic }
        guard var peer = peers[handshake.peer] else { return .unknownPeer }
        guard let staticShared = peer.staticShared(with: privateKey),
            let payload = handshake.readPayload(message.sealedTimestamp, staticShared: staticShared)
        else { return .notAuthentic }
        var reader = ByteReader(payload)
        guard let stamp = try? TAI64N(from: &reader) else { return .notAuthentic }
        guard peer.suite == suite else { return .wrongSuite }
        if let greatest = peer.greatestTimestamp, stamp <= greatest { return .replayed }
        if let last = peer.lastInitiationReceived,
            now.boot - last < HandshakePolicy.minimumInitiationInterval
        {
            return .tooFrequent
        }
        let ephemeral = StaticPrivateKey(SecretBytes(context.random.bytes32()))
        guard
            let answer = handshake.respond(
                ephemeral: ephemeral, presharedKey: peer.configuration.presharedKey, payload: [])
        else { return .notAuthentic }

        peer.greatestTimestamp = stamp
        peer.lastInitiationReceived = now.boot
        let established = establish(
            for: peer, localIndex: makeIndex(for: peer, random: &context.random),
            remoteIndex: message.sender, keys: answer.keys, isInitiator: false, at: now,
            random: &context.random)
        if let unused = peer.next { forget(unused, of: peer, into: &context.actions) }
        peer.next = established
        peer.nextEndpoint = source
        if peer.endpoint == nil {
            peer.endpoint = source
            context.act(.endpointChanged(peer.configuration.publicKey, source))
        }
        context.act(.installSession(peer.configuration.publicKey, established.session))
        let response = ResponseMessage(
            suite: suite, sender: established.localIndex, receiver: message.sender,
            ephemeral: ephemeral.publicKey, sealedEmpty: answer.sealedPayload)
        send(response.encode(), to: source, by: &peer, &context)
        store(peer, at: now)
        return nil
    }

    private mutating func receiveResponse(
        _ datagram: [UInt8], suite: PacketSuite, from source: SocketAddress,
        _ context: inout TunnelContext
    ) -> HandshakeDropReason? {
        guard let message = try? ResponseMessage(datagram, suite: suite) else {
            return .malformed
        }
        guard authenticator.hasValidMAC1(datagram) else { return .wrongMAC1 }
        guard let key = indices[message.receiver], var peer = peers[key],
            let pending = peer.pending, pending.localIndex == message.receiver
        else { return .unknownIndex }
        guard pending.suite == suite else { return .wrongSuite }
        if let refusal = rejectUnderLoad(datagram, sender: message.sender, from: source, &context) {
            return refusal
        }
        guard
            let result = pending.handshake.finish(
                local: privateKey, presharedKey: peer.configuration.presharedKey,
                peerEphemeral: message.ephemeral, sealedPayload: message.sealedEmpty)
        else { return .notAuthentic }

        let established = establish(
            for: peer, localIndex: pending.localIndex, remoteIndex: message.sender,
            keys: result.keys, isInitiator: true, at: context.now, random: &context.random)
        peer.pending = nil
        if peer.endpoint != source {
            peer.endpoint = source
            context.act(.endpointChanged(key, source))
        }
        let replaced = [peer.current, peer.next].compactMap { $0 }
        peer.current = established
        peer.next = nil
        peer.nextEndpoint = nil
        context.act(.installSession(key, established.session))
        context.act(.useSession(key, established.session))
        for old in replaced { retire(old, of: &peer, &context) }
        handshakeCompleted(&peer, at: context.now)
        // Confirm the session: the responder cannot send until it has received a packet on it.
        sendKeepalive(to: peer, &context)
        store(peer, at: context.now)
        return nil
    }

    private mutating func receiveCookieReply(_ datagram: [UInt8], at now: Now)
        -> HandshakeDropReason?
    {
        guard let message = try? CookieReplyMessage(datagram) else { return .malformed }
        guard let key = indices[message.receiver], var peer = peers[key] else {
            return .unknownIndex
        }
        guard peer.cookies.accept(message, key: peer.authenticator.cookieKey, at: now.boot) else {
            return .notAuthentic
        }
        // Leave resending to the retransmission timer, so that cookie replies cannot be used to
        // make a peer send more.
        store(peer)
        return nil
    }

    /// Counts the message and, under load, requires a cookie and applies the per-source rate limit.
    private mutating func rejectUnderLoad(
        _ datagram: [UInt8], sender: UInt32, from source: SocketAddress,
        _ context: inout TunnelContext
    ) -> HandshakeDropReason? {
        let now = context.now
        load.count(at: now.boot)
        guard load.isUnderLoad(at: now.boot) else { return nil }
        if cookieChecker.hasValidMAC2(datagram, from: source, at: now.boot) {
            return load.admits(source.ip, at: now.boot) ? nil : .rateLimited
        }
        let reply = cookieChecker.reply(
            to: datagram, sender: sender, from: source, key: authenticator.cookieKey,
            at: now.boot, random: &context.random)
        context.act(.send(datagram: reply, to: source))
        return .cookieRequired
    }
}

extension [UInt8] {
    /// The type of a handshake message; `nil` for anything else.
    fileprivate var messageType: MessageType? {
        guard count >= 4, self[1] == 0, self[2] == 0, self[3] == 0 else { return nil }
        return MessageType(rawValue: self[0])
    }
}
