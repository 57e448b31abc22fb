import MeshBase
import NetAddress

/// Known members and candidate addresses.
extension PathFinder {
    /// The node admits a member in the step that presents its certificate. Any that remain here
    /// were rejected, for lack of room or for false claims, and can be evicted.
    private static let unadmittedPeerLimit = 64

    /// After this many hellos without a response, another uplink or another address may do better.
    private static let hellosBeforeAlternatives = 2
    /// Two minutes of hellos. After those, only an isolated node resolves a configured peer early.
    private static let hellosWithLookups = 28

    /// Adds a member that the node has admitted.
    package mutating func admit(_ credential: PeerCredential) {
        unadmittedPeers.removeAll { $0 == credential.node }
        meetings.history.refund(credential.node)
        addPeer(credential)
    }

    /// Tentatively adds a peer that presented a certificate, until it is admitted or evicted.
    mutating func addUnadmittedPeer(_ credential: PeerCredential, _ context: inout PathContext)
        throws(PathDropReason)
    {
        if addPeer(credential) {
            unadmittedPeers.append(credential.node)
            if unadmittedPeers.count > Self.unadmittedPeerLimit {
                remove(unadmittedPeers.removeFirst(), &context)
            }
        }
        guard wire.messages.hasKey(with: credential.node, configuration) else {
            throw .unauthenticated
        }
    }

    /// - Returns: whether the peer is new.
    @discardableResult
    private mutating func addPeer(_ credential: PeerCredential) -> Bool {
        guard credential.node != localNode, peers[credential.node] == nil else { return false }
        peers[credential.node] = PeerPaths()
        wire.messages.add(credential)
        return true
    }

    /// Removes a member and closes its sockets and channels.
    package mutating func remove(_ node: NodeID, _ context: inout PathContext) {
        extraSockets.close(of: node, &context)
        unadmittedPeers.removeAll { $0 == node }
        peers[node] = nil
        absent.remove(node)
        wire.messages.remove(node)
        punching.remove(node)
        guessing.remove(node)
        removeChannelPaths(relayClient.remove(node), &context)
    }

    /// Replaces the certificate verifier, for example after a revocation. Removes the peers that
    /// were not admitted, because only the previous verifier has accepted them.
    package mutating func setVerifier(
        _ verify: @escaping @Sendable ([UInt8]) -> PeerCredential?, _ context: inout PathContext
    ) {
        wire.configuration.verifyCredential = verify
        for node in unadmittedPeers { remove(node, &context) }
    }

    /// Replaces the certificate that this node presents.
    package mutating func setCredential(_ credential: [UInt8]) {
        wire.configuration.credential = credential
    }

    /// Replaces the hostname that this node reports to a clone.
    package mutating func setHostname(_ hostname: String) {
        wire.configuration.hostname = hostname
    }

    /// Replaces this node's capabilities, and announces them with a hello on every selected path.
    package mutating func setCapabilities(_ capabilities: UInt32, _ context: inout PathContext) {
        guard capabilities != configuration.capabilities else { return }
        wire.configuration.capabilities = capabilities
        if capabilities & PathCapability.relays == 0, !relayServer.channels.isEmpty {
            relayServer = RelayServer()
            context.act(.channelsChanged)
        }
        for address in peers.values.compactMap(\.selected).sorted() {
            // A hello that is already on its way has the previous capabilities.
            firstContact.remove(address)
            retryHello(to: address, at: context.now)
        }
    }

    /// When the member last proved that it has restarted.
    package func restartTime(of node: NodeID) -> BootInstant? { peers[node]?.restartedAt }

    /// Whether the member has proved possession of the tunnel key in its certificate.
    package func hasProvenKey(_ node: NodeID) -> Bool { wire.messages.hasProvenKey(node) }

    // MARK: - First contact

    /// Makes the node wait longer before it retries, because retries would slow a large site further.
    package mutating func setCrowded(_ isCrowded: Bool) { firstContact.isCrowded = isCrowded }

    /// Gives peers extra time to respond, because this node is overloaded.
    package mutating func setGrace(_ grace: Duration) { firstContact.grace = grace }

    /// Adds a candidate address and schedules an immediate hello.
    package mutating func addCandidate(
        _ address: SocketAddress, source: CandidateSource, at now: BootInstant
    ) {
        guard !address.isVirtual,
            address.isUsableCandidate || (address.ip.isLoopback && address.port != 0)
        else { return }
        if source == .configured { configured.insert(address) }
        clones.noteCandidate(address, at: now)
        addTarget(address, source: source, at: now)
    }

    /// Stops the unlimited hellos to an address that the user no longer configures.
    package mutating func removeConfigured(_ address: SocketAddress) {
        pauseConfigured(address)
        paused.remove(address)
        responseSources[address] = nil
    }

    /// Stops contacting a configured address, except over TCP while UDP is blocked.
    package mutating func pauseConfigured(_ address: SocketAddress) {
        configured.remove(address)
        paused.insert(address)
        firstContact.demote(address)
    }

    /// Contacts a configured address again, if it is paused.
    package mutating func resumeConfigured(_ address: SocketAddress, at now: BootInstant) {
        if paused.remove(address) != nil { addCandidate(address, source: .configured, at: now) }
    }

    /// The members at the configured addresses. They may be the only relays that all members share.
    package func configuredMembers(at now: BootInstant) -> [NodeID] {
        members(at: configured, now: now)
    }

    /// The members that have recently responded at these endpoints, over UDP or TCP.
    package func members(
        at endpoints: Set<SocketAddress>, now: BootInstant, within age: Duration = .seconds(600)
    ) -> [NodeID] {
        guard !endpoints.isEmpty else { return [] }
        let hosts = Set(endpoints.map(\.ip))
        let addresses = endpoints.union(
            endpoints.compactMap { responseSources[$0] }
                + streams.addresses.filter {
                    streams.kind(of: $0) != nil && hosts.contains(remote(of: $0).ip)
                })
        return peers.filter { _, peer in
            peer.paths.contains { address, path in
                path.lastResponse.map { now - $0 < age } == true
                    && addresses.contains(address.routed)
            }
        }.map(\.key).sorted()
    }

    /// Adds a hello target. Unlike a candidate from outside this module, it may be a virtual
    /// address.
    mutating func addTarget(
        _ address: SocketAddress, source: CandidateSource, at now: BootInstant
    ) {
        // A LAN or configured address gets a hello even if a known member uses it, because that
        // machine may have a new identity.
        let needsHello =
            source >= .lan || !peers.values.contains { $0.selected == address }
            || firstContact.contains(address)
        guard needsHello, !isRoutedThroughMesh(address),
            firstContact.add(address, source: source, at: now)
        else { return }
        if !address.isVirtual { checkStreamsIfIdle(at: now) }
    }

    /// Sends hellos to a member's previous address.
    mutating func retryHello(to address: SocketAddress, at now: BootInstant) {
        guard !isRoutedThroughMesh(address) else { return }
        _ = firstContact.add(address, source: .member, at: now)
    }

    mutating func sendHello(to address: SocketAddress, _ context: inout PathContext) {
        let now = context.now
        let metered = meteredEnd(of: address, at: now)
        guard
            let transaction = firstContact.nextHello(
                to: address, metered: metered, at: now, random: &context.random),
            // A hub's token lists the hub. The address stays a target, because it may move.
            !localEndpoints.local.contains(address)
        else { return }
        inbound.recordContact(with: address.ip, at: now)
        let count = firstContact.helloCount(of: address)
        let isUnanswered = count > Self.hellosBeforeAlternatives
        for path in [address] + (isUnanswered ? failoverPaths(to: address, at: now) : []) {
            wire.sendContact(.hello, transaction, to: path, &context)
        }
        guard isUnanswered, configured.contains(address),
            count <= Self.hellosWithLookups
                || !peers.values.contains(where: { $0.hasUsablePath(at: now) })
        else { return }
        context.act(.resolveConfigured)
    }

    /// A node that members ignore, such as a revoked one, never stops greeting its configured peers.
    private func meteredEnd(of address: SocketAddress, at now: BootInstant)
        -> HelloScheduler.MeteredEnd?
    {
        if isMeteredAndIgnored(at: now) { return .ignoredSender }
        let isMeteredPeer =
            configured.contains(address)
            && peers.contains { isMetered($0.key) && $0.value.paths[address] != nil }
        return isMeteredPeer ? .receiver : hasMeteredUplink ? .sender : nil
    }

    // MARK: - Own addresses

    /// Whether the address is this node's, before or after a NAT.
    package func isOwn(_ address: SocketAddress) -> Bool {
        localEndpoints.local.contains(address) || localEndpoints.advertised.contains(address)
            || observedAddresses.contains(address)
    }

    /// Whether one of this machine's interfaces has a public IPv4 address.
    package var hasPublicAddress: Bool {
        localEndpoints.local.contains { $0.ip.isIPv4 && !$0.ip.isInternal }
    }

    /// Records the address that a member reports for this node.
    mutating func recordObserved(
        _ address: SocketAddress, by node: NodeID, at location: SocketAddress,
        _ context: inout PathContext
    ) {
        recordUplinkResponse(from: location, at: context.now)
        guard !otherTunnels.contains(location) else { return }
        if localEndpoints.record(address, seenBy: node, at: location) {
            repeatPunchRequests(&context)
        }
    }

    /// Sets the external addresses that are forwarded to this node.
    package mutating func setAdvertised(_ addresses: [SocketAddress], _ context: inout PathContext)
    {
        guard addresses != localEndpoints.advertised else { return }
        localEndpoints.advertised = addresses
        if !addresses.isEmpty { repeatPunchRequests(&context) }
    }

    /// Restarts hole punching after an address change, since peers are opening their NATs for the
    /// old address.
    mutating func repeatPunchRequests(_ context: inout PathContext) {
        for node in peers.keys.sorted() {
            guard let peer = peers[node], peer.keepAliveUntil > context.now else { continue }
            // The probes already sent have left conflicting NAT entries for the extra socket, too.
            if punching.cancel(node) { extraSockets.close(of: node, &context) }
            punching.allowAttempt(with: node)
            peers[node]?.check(by: context.now)
        }
    }

    /// This node's addresses as observed by peers, newest first.
    package var observedAddresses: [SocketAddress] { localEndpoints.observed }

    /// This node's IPv4 address as observed by DHT nodes.
    package var discoveredAddress: IPAddress? { localEndpoints.discovered?.ip }

    /// The behavior of the local NAT, inferred from the observed addresses.
    package var natBehavior: NATBehavior { localEndpoints.natBehavior }
}
