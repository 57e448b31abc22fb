import MeshBase
import NetAddress

/// Streams, extra sockets and routing loop prevention.
extension PathFinder {
    /// Sets whether the caller executes each ``SocketCommand``. Call this before anything else.
    package mutating func setCanOpenSockets(_ canOpen: Bool) {
        wire.configuration.canOpenSockets = canOpen
    }

    /// Handles an event from a stream or an extra socket.
    package mutating func handle(_ event: SocketEvent, _ context: inout PathContext) {
        let now = context.now
        switch event {
        case .connected(let address, let remote, let kind):
            streams.endAttempt(at: remote, kind)
            guard !isRoutedThroughMesh(remote), streams.add(address, kind, to: remote) else {
                return
            }
            // The remote side of a stream must still present a certificate.
            addTarget(address, source: streamSource(at: now), at: now)
            streams.awaitResponse(at: now)
            checkAfterStreamChange(at: now)
        case .failed(let remote, let kind):
            streams.endAttempt(at: remote, kind)
        case .accepted(let address, let remote):
            if isRoutedThroughMesh(remote) {
                context.act(.socket(.disconnect(address)))
            } else {
                _ = streams.add(address, nil, to: remote)
            }
        case .socketOpened(let id, let port):
            handleOpenSocket(id, port: port, &context)
        case .flowOpened(let address, let id, let remote):
            extraSockets.addFlow(address, of: id, to: remote)
        case .ended(let address):
            endVirtualPath(address, &context)
        }
    }

    private mutating func endVirtualPath(_ address: SocketAddress, _ context: inout PathContext) {
        let now = context.now
        guard streams.remove(address) || extraSockets.removeFlow(address) else { return }
        firstContact.remove(address)
        for node in peers.keys.sorted() where peers[node]?.paths[address] != nil {
            streams.resetBackoff(at: now)
            relayClient.retryNow(for: node)
            peers[node]?.paths[address] = nil
            relayPathBroke(to: node, &context)
            if let peer = peers[node], peer.keepAliveUntil > now { peers[node]?.nextCheck = now }
            selectPath(to: node, &context)
        }
        checkAfterStreamChange(at: now)
    }

    /// Members close a stream from a node that they ignore, which must not start the next round.
    private mutating func checkAfterStreamChange(at now: BootInstant) {
        if isMeteredAndIgnored(at: now) {
            streams.checkIfIdle(at: now)
        } else {
            streams.checkSoon(at: now)
        }
    }

    // MARK: - Streams

    /// Whether the operator has turned off UDP for a path. The local links are exempt.
    package func isDisabled(_ address: SocketAddress) -> Bool {
        streams.transport != .auto && address.isDirect
            && (address.isExtraSocket || !address.ip.isLoopback && !isOnLink(address))
    }

    /// Sets the transport, and leaves the paths that it excludes.
    package mutating func setTransport(_ transport: TransportMode, _ context: inout PathContext) {
        guard transport != streams.transport else { return }
        streams.transport = transport
        for address in streams.addresses
        where transport == .tls && streams.kind(of: address) == .plain {
            context.act(.socket(.disconnect(address)))
        }
        for node in peers.keys.sorted() {
            let disabled = peers[node]?.provenAddresses.filter(isDisabled).map(\.routed) ?? []
            removePaths(to: node, where: isDisabled, &context)
            // A stream may reach the member at the same address.
            _ = peers[node]?.addCandidates(disabled)
            punching.cancel(node)
            punching.forgetFailures(with: node)
        }
        streams.resetBackoff(at: context.now)
        if configuration.canOpenSockets { streams.checkSoon(at: context.now) }
    }

    /// Schedules the TCP fallback during a search, leaving members time to respond over UDP first.
    mutating func checkStreamsIfIdle(at now: BootInstant) {
        if configuration.canOpenSockets { streams.checkIfIdle(at: now) }
    }

    mutating func checkStreams(_ context: inout PathContext) {
        let now = context.now
        guard configuration.canOpenSockets, let due = streams.deadline, due <= now else { return }
        var commands: [SocketCommand]
        let hasUDP = streams.beginCheck(among: peers, isOnLink: localEndpoints.isOnLink, at: now)
        let reached = hostsReachedByUDP(at: now)
        let hubs = configured.union(hasUDP ? [] : paused).sorted().filter {
            !localEndpoints.local.contains($0) && !isRoutedThroughMesh($0)
        }
        // A router can drop the flows to the relays while it passes others.
        let lacksHub =
            hubs.contains { !$0.ip.isInternal } && !hubs.contains { reached.contains($0.ip) }
        if hasUDP, !lacksHub {
            commands = streams.close(at: now)
            for address in streams.retryByUDP(at: now) { addTarget(address, source: .lan, at: now) }
        } else {
            let isSparing = isMeteredAndIgnored(at: now)
            let retries = isSparing ? [] : streams.retryByUDP(at: now)
            // All hellos to a LAN address would cost 10 MB a day while UDP stays blocked.
            for address in hasMeteredUplink ? oneInTurn(of: retries, at: now) : retries {
                addTarget(address, source: hasMeteredUplink ? .absentMember : .lan, at: now)
            }
            // A stream's hellos can end before this node is a member, and no second stream is opened.
            let silent = streams.addresses.filter { address in
                streams.kind(of: address) != nil
                    && !peers.values.contains { $0.paths[address] != nil }
            }
            for address in isSparing ? oneInTurn(of: silent, at: now) : silent {
                addTarget(address, source: streamSource(at: now), at: now)
            }
            let targets = firstContact.addresses.filter {
                !localEndpoints.local.contains($0.address)
            }
            commands = streams.connect(
                to: hasUDP ? nil : targets, configured: hubs, among: peers,
                except: reached, isMetered: hasMeteredUplink, at: now)
        }
        commands += streams.closeBroken(among: peers, at: now)
        context.actions += commands.map { .socket($0) }
    }

    /// Selects another address each minute.
    private func oneInTurn(of addresses: [SocketAddress], at now: BootInstant) -> [SocketAddress] {
        guard !addresses.isEmpty else { return [] }
        let minute = Int((now - .zero).components.seconds / 60)
        return [addresses[minute % addresses.count]]
    }

    /// Such a node greets one stream at each check, with a single hello.
    func isMeteredAndIgnored(at now: BootInstant) -> Bool {
        hasMeteredUplink && streams.isIgnored(at: now)
    }

    private func streamSource(at now: BootInstant) -> CandidateSource {
        isMeteredAndIgnored(at: now) ? .absentMember : .lan
    }

    private func hostsReachedByUDP(at now: BootInstant) -> Set<IPAddress> {
        let sources = Set(
            peers.values.flatMap { peer in
                peer.paths.filter { $0.isDirect && $1.isUsable(at: now) }.map {
                    remote(of: $0.key).ip
                }
            })
        return sources.union(responseSources.filter { sources.contains($1.ip) }.map(\.key.ip))
    }

    /// Resolves a virtual address to the real remote address, for display.
    package func remote(of address: SocketAddress) -> SocketAddress {
        streams.remote(of: address) ?? extraSockets.remote(of: address) ?? address
    }

    // MARK: - Routing loop prevention

    /// Whether the address is routed through the mesh itself, like the pod network of a cluster on
    /// it. A path to it would loop. Virtual addresses are resolved first.
    package func isRoutedThroughMesh(_ address: SocketAddress) -> Bool {
        guard !address.isRelayed else { return false }
        let target = remote(of: address)
        return !target.ip.isLoopback && overlay.contains(target)
    }

    /// Sets the destinations routed through the mesh, and removes every path to them.
    package mutating func setOverlay(
        _ destinations: OverlayDestinations, _ context: inout PathContext
    ) {
        guard destinations != overlay else { return }
        overlay = destinations
        for address in firstContact.due(at: .distantFuture) where isRoutedThroughMesh(address) {
            firstContact.remove(address)
        }
        for address in streams.addresses where isRoutedThroughMesh(address) {
            context.act(.socket(.disconnect(address)))
        }
        for node in peers.keys.sorted() {
            removePaths(to: node, where: isRoutedThroughMesh, &context)
        }
    }

    private mutating func removePaths(
        to node: NodeID, where isGone: (SocketAddress) -> Bool, _ context: inout PathContext
    ) {
        guard var peer = peers[node], (peer.candidates + peer.paths.keys).contains(where: isGone)
        else { return }
        peer.removeAddresses(where: isGone)
        let isLost = peer.selected.map(isGone) ?? false
        if isLost { peer.selected = nil }
        peers[node] = peer
        guard isLost else { return selectUnrelayedPath(to: node, &context) }
        punching.allowAttempt(with: node)
        relayClient.retryNow(for: node)
        selectPath(to: node, &context)
        if peers[node]?.selected == nil { context.act(.pathLost(node)) }
        keepAlive(node, candidates: [], at: context.now)
        peers[node]?.nextCheck = context.now
    }
}
