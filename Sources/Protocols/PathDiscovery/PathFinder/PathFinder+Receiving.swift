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
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) {
        do throws(PathDropReason) {
            if let keepalive = NATKeepalive(decoding: datagram, configuration.keys) {
                return try receive(keepalive, from: source, &context)
            }
            guard EnvelopeFormat.matches(datagram), datagram.count <= EnvelopeFormat.maximumCount,
                datagram[2] == EnvelopeFormat.version,
                let kind = EnvelopeKind(rawValue: datagram[3])
            else { throw .malformed }
            switch kind {
            case .claim:
                try clones.receiveClaim(
                    datagram, from: source, among: peers, candidates: firstContact, &wire, &context)
            case .claimRequest:
                try clones.receiveRequest(datagram, from: source, &wire, &context)
            case .hello:
                try receiveHello(datagram, from: source, &context)
            case .welcome:
                try receiveWelcome(datagram, from: source, &context)
            case .joinNotice:
                try receiveJoinNotice(datagram, &context)
            case .member:
                try receiveMessage(datagram, from: source, &context)
            case .knock:
                let node = try meetings.sender(ofKnock: datagram, wire, at: context.now)
                recordArrival(of: node, from: source, at: context.now)
            case .natKeepalive, .flowChanged:
                throw .malformed
            }
        } catch {
            context.act(.dropped(error))
        }
    }

    // MARK: - Hellos and welcomes

    private mutating func openContact(
        _ datagram: [UInt8], _ kind: EnvelopeKind, from source: SocketAddress,
        _ context: inout PathContext
    ) throws(PathDropReason) -> (message: ContactMessage, credential: PeerCredential) {
        let contact = try wire.openContact(datagram, kind)
        if kind == .hello {
            recordArrival(of: contact.credential.node, from: source, at: context.now)
        }
        guard contact.credential.isMember else {
            context.act(.rejected(credential: contact.message.credential, from: source))
            report(
                RejectedContact(
                    peer: contact.credential, address: source, body: contact.body,
                    message: contact.message), kind, &context)
            throw .unauthenticated
        }
        return (contact.message, contact.credential)
    }

    private mutating func receiveHello(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) throws(PathDropReason) {
        let now = context.now
        let (hello, credential) = try openContact(datagram, .hello, from: source, &context)
        let node = credential.node
        guard node != localNode || hello.bootNonce != configuration.bootNonce else {
            throw .ownMessage
        }
        try wire.replayLimits.admitHello(datagram, from: source, at: now, random: &context.random)
        // A hello with this node's key is a replay from a previous run, or comes from a machine
        // with a copy of its identity. The welcome lets that machine detect the duplicate.
        guard node != localNode else {
            wire.sendContact(.welcome, hello.transaction, to: source, &context)
            return
        }
        guard !clones.defersContact(from: source, candidates: firstContact, at: now),
            extraSockets.accepts(node, from: source)
        else {
            return
        }
        guard
            responds(to: node, at: source, now: now)
                || !wire.messages.isPresent(hello.bootNonce, of: node)
        else { return }
        if peers[node] == nil { recordFirstHello(from: source, at: now) }
        // A hello may be a replay, so its source address never changes an existing path.
        let isFirstPath = peers[node]?.selected == nil
        if isFirstPath {
            try addUnadmittedPeer(credential, &context)
            peers[node]?.capabilities = hello.capabilities
            peers[node]?.isIntroduced = true
            peers[node]?.addPath(source, at: now)
            peers[node]?.selected = source
            selectUnrelayedPath(to: node, &context)
        }
        wire.sendContact(.welcome, hello.transaction, to: source, &context)
        introduce(credential, hello, at: source, isProven: false, &context)
        // Only a welcome proves that the member's capabilities have changed.
        if let peer = peers[node], peer.capabilities != hello.capabilities,
            let selected = peer.selected
        {
            retryHello(to: selected, at: now)
        }
        // A challenge confirms that the member moved or restarted. Skip it if the boot and the
        // address are known, or two multihomed members would challenge each other forever.
        if !isFirstPath, let peer = peers[node],
            !wire.messages.isPresent(hello.bootNonce, of: node)
                || peer.selected != source && !peer.isUsable(source, at: now)
        {
            challenge(node, at: source, &context)
        }
    }

    private mutating func receiveWelcome(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) throws(PathDropReason) {
        let (welcome, credential) = try openContact(datagram, .welcome, from: source, &context)
        let node = credential.node
        guard let target = firstContact.target(of: welcome.transaction) else { throw .unexpected }
        guard node != localNode else {
            // This is a clone: the transaction is from this run, and a node drops its own hellos.
            firstContact.remove(target)
            clones.table.probe(source, at: context.now)
            return
        }
        guard !clones.defersContact(from: source, candidates: firstContact, at: context.now) else {
            return
        }
        try addUnadmittedPeer(credential, &context)
        if configured.contains(target) {
            responseSources[target] = source.routed == target ? nil : source.routed
        }
        let roundTrip = firstContact.finish(target, at: context.now)
        apply(welcome, of: credential, from: source, roundTrip: roundTrip, &context)
    }

    mutating func apply(
        _ welcome: ContactMessage, of credential: PeerCredential, from source: SocketAddress,
        roundTrip: Duration?, _ context: inout PathContext
    ) {
        let node = credential.node
        peers[node]?.capabilities = welcome.capabilities
        peers[node]?.isIntroduced = true
        clones.requestClaimsIfReplaced(
            welcome.bootNonce, of: node, at: source, among: peers, &wire, &context)
        if !wire.messages.isPresent(welcome.bootNonce, of: node) {
            recordRestart(of: node, &context)
        }
        wire.messages.acceptBoot(welcome.bootNonce, of: node)
        recordObserved(welcome.observed, by: node, at: source, &context)
        introduce(credential, welcome, at: source, isProven: true, &context)
        validatePath(to: node, at: source, roundTrip: roundTrip, &context)
        updateRelayFlow(welcome.observed, by: node, at: source, now: context.now)
    }

    private mutating func recordRestart(of node: NodeID, _ context: inout PathContext) {
        peers[node]?.restartedAt = context.now
        peers[node]?.forgetTunnelFailure()
        context.act(.restarted(node))
    }

    private func introduce(
        _ credential: PeerCredential, _ message: ContactMessage, at address: SocketAddress,
        isProven: Bool, _ context: inout PathContext
    ) {
        context.act(
            .introduced(
                PeerIntroduction(
                    peer: credential, credential: message.credential, suites: message.suites,
                    capabilities: message.capabilities, address: address, isProven: isProven)))
    }

    // MARK: - Member messages

    private mutating func receiveMessage(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) throws(PathDropReason) {
        let now = context.now
        let opened = try wire.messages.open(datagram, configuration)
        guard !clones.defersContact(from: source, candidates: firstContact, at: now) else { return }
        let node = opened.sender
        var message: PathMessage?
        if PathMessage.isPathMessage(opened.body) {
            message = try? PathMessage(decoding: opened.body)
            if message == nil { throw .malformed }
        }
        guard
            wire.messages.isFromCurrentBoot(opened)
                || isFreshResponse(message, of: node, at: source, now: now)
        else {
            // Either the sender restarted or this is a replay.
            guard extraSockets.accepts(node, from: source) else { throw .replayed }
            try wire.replayLimits.admitMessage(
                datagram, from: source, at: now, random: &context.random)
            if case .ping(let id)? = message {
                sendPong(id, to: node, at: source, &context)
            }
            challenge(node, at: source, &context)
            return
        }
        clones.requestClaimsIfReplaced(
            opened.bootNonce, of: node, at: source, among: peers, &wire, &context)
        let hasRestarted = !wire.messages.isFromCurrentBoot(opened)
        let (isNewest, isFirstProof) = try wire.messages.accept(opened)
        if hasRestarted { recordRestart(of: node, &context) }
        // A path message on a working path must not trigger probes, or two slow nodes with two
        // paths each would probe forever.
        let isRoutine = message != nil && peers[node]?.isUsable(source, at: now) == true
        if isNewest, !isRoutine, extraSockets.accepts(node, from: source) {
            recordPacket(of: node, from: source, &context)
        }
        if let message {
            handle(message, of: node, from: source, &context)
        } else {
            // The failure detector's messages show that a neighbor is still there.
            if isNewest, peers[node]?.selected == source, source.isDirect {
                peers[node]?.paths[source]?.postponeProbe(at: now)
            }
            context.act(.message(from: node, opened.body))
        }
        if isFirstProof { context.act(.keyProven(node)) }
    }

    private mutating func sendPong(
        _ id: UInt64, to node: NodeID, at address: SocketAddress, _ context: inout PathContext
    ) {
        let isFiltered = peers[node]?.isFiltered(address) == true
        send(
            .pong(id: id, observed: address, isFiltered: isFiltered), to: node, at: address,
            &context)
    }

    /// Challenges a member that appears to have moved or restarted, at a tenth of the cost of a
    /// hello.
    private mutating func challenge(
        _ node: NodeID, at address: SocketAddress, _ context: inout PathContext
    ) {
        let id = wire.messages.challenge(node, at: context.now, random: &context.random)
        send(.ping(id: id), to: node, at: address, &context)
    }

    /// Whether the message responds to a recent ping, which rules out a replay.
    private func isFreshResponse(
        _ message: PathMessage?, of node: NodeID, at source: SocketAddress, now: BootInstant
    ) -> Bool {
        guard case .pong(let id, _, _)? = message else { return false }
        return wire.messages.isChallenge(id, of: node)
            || peers[node]?.paths[source]?.awaits(id, at: now) == true
    }

    private mutating func handle(
        _ message: PathMessage, of node: NodeID, from source: SocketAddress,
        _ context: inout PathContext
    ) {
        switch message {
        case .ping(let id):
            guard responds(to: node, at: source, now: context.now) else { return }
            sendPong(id, to: node, at: source, &context)
            handleKeepalive(of: node, at: source, &context)
        case .pong(let id, let observed, let isFiltered):
            handlePong(id, observed, isFiltered: isFiltered, of: node, from: source, &context)
        case .punchRequest(let request):
            handle(request, of: node, from: source, &context)
        case .openRelay(let other):
            openRelay(for: node, at: source, to: other, &context)
        case .relayOpened(let other, let channel):
            addRelay(node, channel: channel, to: other, &context)
        case .relayRefused:
            // The next relays are tried soon anyway.
            break
        case .portGuessing(let step, let address):
            handle(step, of: node, at: address, &context)
        }
    }

    /// Dispatches a pong to the component that sent the ping with this ID.
    private mutating func handlePong(
        _ id: UInt64, _ observed: SocketAddress, isFiltered: Bool, of node: NodeID,
        from source: SocketAddress, _ context: inout PathContext
    ) {
        let now = context.now
        let wasDown = peers[node]?.isDown(at: now) == true
        if peers[node]?.paths[source]?.recordResponse(to: id, at: now) == true {
            confirmTunnelFailure(to: node, on: source, isReported: isFiltered, &context)
        } else if source.isExtraSocket, let owner = extraSockets.recordResponse(to: id) {
            if owner == node {
                validatePath(to: node, at: source, &context)
                probe(node, at: source, &context)
            } else {
                recordObserved(observed, ofSocketFor: owner, at: now)
            }
        } else if guessing.recordResponse(to: id, by: node) {
            validatePath(to: node, at: source, &context)
            probe(node, at: source, &context)
        } else if wire.messages.isChallenge(id, of: node), extraSockets.accepts(node, from: source)
        {
            wire.messages.endChallenge(of: node)
            // Send a hello, since a member that moved or restarted may have new details.
            if peers[node]?.isUsable(source, at: now) != true, !source.isExtraSocket {
                addTarget(source, source: .member, at: now)
            }
            validatePath(to: node, at: source, &context)
        } else {
            context.act(.dropped(.unexpected))
            return
        }
        guard extraSockets.accepts(node, from: source) else { return }
        recordObserved(observed, by: node, at: source, &context)
        // A handshake needs the cipher suites, and the hellos may have gone to other addresses.
        if peers[node]?.isIntroduced == false { retryHello(to: source, at: now) }
        if source.isDirect, !isDetour(source), peers[node]?.isUsable(source, at: now) == true {
            punching.succeed(with: node)
            finishGuessing(with: node, through: source, &context)
        }
        selectPath(to: node, &context)
        updateRelayFlow(observed, by: node, at: source, now: now)
        guard wasDown else { return }
        // Hellos and handshakes have backed off during the outage.
        firstContact.retryNow(source, at: now)
        context.act(.pathRecovered(node))
    }
}
