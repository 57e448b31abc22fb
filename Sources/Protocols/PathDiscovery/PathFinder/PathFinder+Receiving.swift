import MeshBase
import NetAddress

// Processing of a received datagram:
// 1. It is decrypted. Non-members get no response.
// 2. A possible replay gets one response and changes no important state.
// 3. Hellos and welcomes introduce members. Messages prove that a member is at their source
//    address.
// 4. A path message goes to the component that expects it, and any other message to the node.
extension PathFinder {
    /// Handles one datagram that starts with the envelope's magic bytes.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        do throws(PathDropReason) {
            if let keepalive = NATKeepalive(decoding: datagram, configuration.keys) {
                return try receive(keepalive, from: source, at: now, into: &actions)
            }
            guard EnvelopeFormat.matches(datagram), datagram.count <= EnvelopeFormat.maximumCount,
                datagram[2] == EnvelopeFormat.version,
                let kind = EnvelopeKind(rawValue: datagram[3])
            else { throw .malformed }
            switch kind {
            case .claim:
                try receiveClaim(datagram, from: source, at: now, random: &random, into: &actions)
            case .claimRequest:
                try receiveClaimRequest(
                    datagram, from: source, at: now, random: &random, into: &actions)
            case .hello:
                try receiveHello(datagram, from: source, at: now, random: &random, into: &actions)
            case .welcome:
                try receiveWelcome(datagram, from: source, at: now, random: &random, into: &actions)
            case .joinNotice:
                try receiveJoinNotice(datagram, at: now, into: &actions)
            case .member:
                try receiveMessage(
                    datagram, from: source, at: now, random: &random, into: &actions)
            case .knock:
                try receiveKnock(datagram, from: source, at: now)
            case .natKeepalive, .flowChanged:
                throw .malformed
            }
        } catch {
            actions.append(.dropped(error))
        }
    }

    // MARK: - Hellos and welcomes

    private mutating func openContact(
        _ datagram: [UInt8], _ kind: EnvelopeKind, from source: SocketAddress, at now: BootInstant,
        into actions: inout [PathAction]
    ) throws(PathDropReason) -> (message: ContactMessage, credential: PeerCredential) {
        guard let body = configuration.keys.openContact(datagram),
            let contact = ContactMessage.decode(
                body, kind: kind, meshID: configuration.meshID,
                verify: configuration.verifyCredential)
        else { throw .unauthenticated }
        if kind == .hello { recordArrival(of: contact.credential.node, from: source, at: now) }
        guard contact.credential.isMember else {
            actions.append(.rejected(credential: contact.message.credential, from: source))
            report(
                RejectedContact(
                    peer: contact.credential, address: source, body: body,
                    message: contact.message), kind, into: &actions)
            throw .unauthenticated
        }
        return contact
    }

    private mutating func receiveHello(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) throws(PathDropReason) {
        let (hello, credential) = try openContact(
            datagram, .hello, from: source, at: now, into: &actions)
        let node = credential.node
        guard node != localNode || hello.bootNonce != configuration.bootNonce else {
            throw .ownMessage
        }
        try replayLimits.admitHello(datagram, from: source, at: now, random: &random)
        // A hello with this node's key is a replay from a previous run, or comes from a machine
        // with a copy of its identity. The welcome lets that machine detect the duplicate.
        guard node != localNode else {
            sendContact(.welcome, hello.transaction, to: source, random: &random, into: &actions)
            return
        }
        guard !defersContact(from: source, at: now), extraSockets.accepts(node, from: source) else {
            return
        }
        guard
            responds(to: node, at: source, now: now)
                || !messages.isPresent(hello.bootNonce, of: node)
        else { return }
        if peers[node] == nil { recordFirstHello(from: source, at: now) }
        // A hello may be a replay, so its source address never changes an existing path.
        let isFirstPath = peers[node]?.selected == nil
        if isFirstPath {
            try addUnadmittedPeer(credential, into: &actions)
            peers[node]?.capabilities = hello.capabilities
            peers[node]?.isIntroduced = true
            peers[node]?.addPath(source, at: now)
            peers[node]?.selected = source
            selectUnrelayedPath(to: node, into: &actions)
        }
        sendContact(.welcome, hello.transaction, to: source, random: &random, into: &actions)
        introduce(credential, hello, at: source, isProven: false, into: &actions)
        // Only a welcome proves that the member's capabilities have changed.
        if let peer = peers[node], peer.capabilities != hello.capabilities,
            let selected = peer.selected
        {
            retryHello(to: selected, at: now)
        }
        // A challenge confirms that the member moved or restarted. Skip it if the boot and the
        // address are known, or two multihomed members would challenge each other forever.
        if !isFirstPath, let peer = peers[node],
            !messages.isPresent(hello.bootNonce, of: node)
                || peer.selected != source && !peer.isUsable(source, at: now)
        {
            challenge(node, at: source, now: now, random: &random, into: &actions)
        }
    }

    private mutating func receiveWelcome(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) throws(PathDropReason) {
        let (welcome, credential) = try openContact(
            datagram, .welcome, from: source, at: now, into: &actions)
        let node = credential.node
        guard let target = firstContact.target(of: welcome.transaction) else { throw .unexpected }
        guard node != localNode else {
            // This is a clone: the transaction is from this run, and a node drops its own hellos.
            firstContact.remove(target)
            clones.probe(source, at: now)
            return
        }
        guard !defersContact(from: source, at: now) else { return }
        try addUnadmittedPeer(credential, into: &actions)
        if configured.contains(target) {
            responseSources[target] = source.routed == target ? nil : source.routed
        }
        let roundTrip = firstContact.finish(target, at: now)
        apply(
            welcome, of: credential, from: source, roundTrip: roundTrip, at: now, random: &random,
            into: &actions)
    }

    mutating func apply(
        _ welcome: ContactMessage, of credential: PeerCredential, from source: SocketAddress,
        roundTrip: Duration?, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        let node = credential.node
        peers[node]?.capabilities = welcome.capabilities
        peers[node]?.isIntroduced = true
        requestClaimsIfReplaced(
            welcome.bootNonce, of: node, at: source, random: &random, into: &actions)
        if !messages.isPresent(welcome.bootNonce, of: node) {
            recordRestart(of: node, at: now, into: &actions)
        }
        messages.acceptBoot(welcome.bootNonce, of: node)
        recordObserved(welcome.observed, by: node, at: source, now: now, into: &actions)
        introduce(credential, welcome, at: source, isProven: true, into: &actions)
        validatePath(to: node, at: source, roundTrip: roundTrip, now: now, into: &actions)
        updateRelayFlow(welcome.observed, by: node, at: source, now: now)
    }

    private mutating func recordRestart(
        of node: NodeID, at now: BootInstant, into actions: inout [PathAction]
    ) {
        peers[node]?.restartedAt = now
        peers[node]?.forgetTunnelFailure()
        actions.append(.restarted(node))
    }

    private func introduce(
        _ credential: PeerCredential, _ message: ContactMessage, at address: SocketAddress,
        isProven: Bool, into actions: inout [PathAction]
    ) {
        actions.append(
            .introduced(
                PeerIntroduction(
                    peer: credential, credential: message.credential, suites: message.suites,
                    capabilities: message.capabilities, address: address, isProven: isProven)))
    }

    // MARK: - Member messages

    private mutating func receiveMessage(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) throws(PathDropReason) {
        let opened = try messages.open(datagram, configuration)
        guard !defersContact(from: source, at: now) else { return }
        let node = opened.sender
        var message: PathMessage?
        if PathMessage.isPathMessage(opened.body) {
            message = try? PathMessage(decoding: opened.body)
            if message == nil { throw .malformed }
        }
        guard
            messages.isFromCurrentBoot(opened)
                || isFreshResponse(message, of: node, at: source, now: now)
        else {
            // Either the sender restarted or this is a replay.
            guard extraSockets.accepts(node, from: source) else { throw .replayed }
            try replayLimits.admitMessage(datagram, from: source, at: now, random: &random)
            if case .ping(let id)? = message {
                sendPong(id, to: node, at: source, random: &random, into: &actions)
            }
            challenge(node, at: source, now: now, random: &random, into: &actions)
            return
        }
        requestClaimsIfReplaced(
            opened.bootNonce, of: node, at: source, random: &random, into: &actions)
        let hasRestarted = !messages.isFromCurrentBoot(opened)
        let (isNewest, isFirstProof) = try messages.accept(opened)
        if hasRestarted { recordRestart(of: node, at: now, into: &actions) }
        // A path message on a working path must not trigger probes, or two slow nodes with two
        // paths each would probe forever.
        let isRoutine = message != nil && peers[node]?.isUsable(source, at: now) == true
        if isNewest, !isRoutine, extraSockets.accepts(node, from: source) {
            recordPacket(of: node, from: source, at: now, random: &random, into: &actions)
        }
        if let message {
            handle(message, of: node, from: source, at: now, random: &random, into: &actions)
        } else {
            // The failure detector's messages show that a neighbor is still there.
            if isNewest, peers[node]?.selected == source, source.isDirect {
                peers[node]?.paths[source]?.postponeProbe(at: now)
            }
            actions.append(.message(from: node, opened.body))
        }
        if isFirstProof { actions.append(.keyProven(node)) }
    }

    private mutating func sendPong(
        _ id: UInt64, to node: NodeID, at address: SocketAddress, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        let isFiltered = peers[node]?.isFiltered(address) == true
        send(
            .pong(id: id, observed: address, isFiltered: isFiltered), to: node, at: address,
            random: &random,
            into: &actions)
    }

    /// Challenges a member that appears to have moved or restarted, at a tenth of the cost of a
    /// hello.
    private mutating func challenge(
        _ node: NodeID, at address: SocketAddress, now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        let id = messages.challenge(node, at: now, random: &random)
        send(.ping(id: id), to: node, at: address, random: &random, into: &actions)
    }

    /// Whether the message responds to a recent ping, which rules out a replay.
    private func isFreshResponse(
        _ message: PathMessage?, of node: NodeID, at source: SocketAddress, now: BootInstant
    ) -> Bool {
        guard case .pong(let id, _, _)? = message else { return false }
        return messages.isChallenge(id, of: node)
            || peers[node]?.paths[source]?.awaits(id, at: now) == true
    }

    private mutating func handle(
        _ message: PathMessage, of node: NodeID, from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        switch message {
        case .ping(let id):
            guard responds(to: node, at: source, now: now) else { return }
            sendPong(id, to: node, at: source, random: &random, into: &actions)
            handleKeepalive(of: node, at: source, now: now, random: &random, into: &actions)
        case .pong(let id, let observed, let isFiltered):
            handlePong(
                id, observed, isFiltered: isFiltered, of: node, from: source, at: now,
                random: &random, into: &actions)
        case .punchRequest(let request):
            handle(request, of: node, from: source, at: now, random: &random, into: &actions)
        case .openRelay(let other):
            openRelay(
                for: node, at: source, to: other, now: now, random: &random, into: &actions)
        case .relayOpened(let other, let channel):
            addRelay(
                node, channel: channel, to: other, at: now, random: &random, into: &actions)
        case .relayRefused:
            // The next relays are tried soon anyway.
            break
        case .portGuessing(let step, let address):
            handle(step, of: node, at: address, now: now, random: &random, into: &actions)
        }
    }

    /// Dispatches a pong to the component that sent the ping with this ID.
    private mutating func handlePong(
        _ id: UInt64, _ observed: SocketAddress, isFiltered: Bool, of node: NodeID,
        from source: SocketAddress,
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        let wasDown = peers[node]?.isDown(at: now) == true
        if peers[node]?.paths[source]?.recordResponse(to: id, at: now) == true {
            confirmTunnelFailure(
                to: node, on: source, isReported: isFiltered, at: now, into: &actions)
        } else if source.isExtraSocket, let owner = extraSockets.recordResponse(to: id) {
            if owner == node {
                validatePath(to: node, at: source, now: now, into: &actions)
                probe(node, at: source, now: now, random: &random, into: &actions)
            } else {
                recordObserved(observed, ofSocketFor: owner, at: now)
            }
        } else if guessing.recordResponse(to: id, by: node) {
            validatePath(to: node, at: source, now: now, into: &actions)
            probe(node, at: source, now: now, random: &random, into: &actions)
        } else if messages.isChallenge(id, of: node), extraSockets.accepts(node, from: source) {
            messages.endChallenge(of: node)
            // Send a hello, since a member that moved or restarted may have new details.
            if peers[node]?.isUsable(source, at: now) != true, !source.isExtraSocket {
                addTarget(source, source: .member, at: now)
            }
            validatePath(to: node, at: source, now: now, into: &actions)
        } else {
            actions.append(.dropped(.unexpected))
            return
        }
        guard extraSockets.accepts(node, from: source) else { return }
        recordObserved(observed, by: node, at: source, now: now, into: &actions)
        // A handshake needs the cipher suites, and the hellos may have gone to other addresses.
        if peers[node]?.isIntroduced == false { retryHello(to: source, at: now) }
        if source.isDirect, !isDetour(source), peers[node]?.isUsable(source, at: now) == true {
            punching.succeed(with: node)
            finishGuessing(with: node, through: source, at: now, into: &actions)
        }
        selectPath(to: node, at: now, into: &actions)
        updateRelayFlow(observed, by: node, at: source, now: now)
        guard wasDown else { return }
        // Hellos and handshakes have backed off during the outage.
        firstContact.retryNow(source, at: now)
        actions.append(.pathRecovered(node))
    }
}
