import MeshBase
import NetAddress

// Relaying from A through R to B:
// 1. A requests a channel to B from R, which checks that it can reach B directly.
// 2. R sends a random channel number to both.
// 3. A and B treat the channel as another path, with a virtual address, and probe it.
// 4. R forwards the channel's packets between their addresses.
extension PathFinder {
    // MARK: - Relay client

    mutating func requestRelays(to node: NodeID, _ context: inout PathContext) {
        let now = context.now
        guard let peer = peers[node], relayClient.isRequestDue(for: node, peer, at: now) else {
            return
        }
        if streams.hasStreams, !peer.hasUsablePath(at: now) {
            wakeStreamRelays(except: node, at: now)
        }
        // Relayed traffic does not keep the path to the relay itself alive.
        if let relay = peer.selected.flatMap({ relayClient.channels[$0]?.relay }),
            peers[relay]?.isNeeded(at: now) == false
        {
            verify(relay, at: now)
        }
        let likely =
            members(at: configured.union(paused), now: now) + [peer.homeRelay].compactMap(\.self)
        let relays = relayClient.nextRelays(
            for: node, peer, nearest: usefulRelays(for: peer, at: now), likely: likely, at: now)
        for relay in relays {
            send(.openRelay(to: node), to: relay, at: unrelayedAddress(of: relay), &context)
        }
    }

    /// Sets the relay to ask first for a channel to `node`.
    package mutating func setHomeRelay(_ relay: NodeID?, of node: NodeID) {
        peers[node]?.homeRelay = relay
    }

    /// Whether a path to a member works without a relay, so that the member can be one.
    package func hasUnrelayedPath(to node: NodeID, at now: BootInstant) -> Bool {
        peers[node]?.paths.contains { !$0.isRelayed && $1.isUsable(at: now) } == true
    }

    /// A metered node lets the paths over its streams go idle, but they may be its only way out.
    private mutating func wakeStreamRelays(except node: NodeID, at now: BootInstant) {
        for (relay, peer) in peers
        where relay != node && !peer.isNeeded(at: now)
            && peer.paths.keys.contains(where: { streams.kind(of: $0) != nil })
        {
            keepAlive(relay, candidates: [], for: Self.validationWindow, at: now)
        }
    }

    /// Whether a member's port has accepted a TCP connection from this node.
    package var hasOpenStream: Bool { !streams.plainRemotes.isEmpty }

    /// The relays that can report this node's external address, configured peers first.
    func outsideRelays(at now: BootInstant) -> [NodeID] {
        let configured = configuredMembers(at: now)
        let relays = relays(at: now).filter { unrelayedAddress(of: $0).map(isOnLink) == false }
        return relays.filter(configured.contains) + relays.filter { !configured.contains($0) }
    }

    /// Probes a relay now, because its idle path would reveal a failure or a new NAT mapping late.
    mutating func verify(_ relay: NodeID, at now: BootInstant) {
        guard let address = unrelayedAddress(of: relay),
            peers[relay].map({ $0.timeSinceProbe(of: address, at: now) > .seconds(1) }) == true,
            peers[relay]?.requestProbe(of: address, at: now) == true
        else { return }
        keepAlive(relay, candidates: [], for: Self.validationWindow, at: now)
    }

    /// Probes the relays whose channels to a member keep losing probes.
    mutating func verifyRelays(to node: NodeID, at now: BootInstant) {
        for (address, path) in peers[node]?.paths ?? [:]
        where path.consecutiveLosses > 1 && path.isUsable(at: now) {
            if let relay = relayClient.channels[address]?.relay { verify(relay, at: now) }
        }
    }

    /// Probes the channels through a member that has stopped responding, so that none of them
    /// still counts as a working alternative.
    mutating func relayPathBroke(to relay: NodeID, _ context: inout PathContext) {
        for (address, channel) in relayClient.channels where channel.relay == relay {
            _ = peers[channel.peer]?.requestProbe(of: address, at: context.now)
        }
        selectUnrelayedPath(to: relay, &context)
    }

    /// Updates the next hop of the channels to and through a member.
    mutating func selectUnrelayedPath(to node: NodeID, _ context: inout PathContext) {
        guard peers[node]?.selectUnrelayedPath() == true else { return }
        if relayServer.serves(node) || relayClient.uses(node) { context.act(.channelsChanged) }
    }

    /// Adds a channel to a member after a relay has confirmed it.
    mutating func addRelay(
        _ relay: NodeID, channel number: UInt32, to node: NodeID, _ context: inout PathContext
    ) {
        let now = context.now
        guard peers[node] != nil, node != relay else { return }
        let address = SocketAddress(relay: relay, channel: number)
        let channel = RelayClient.Channel(relay: relay, peer: node, number: number, openedAt: now)
        guard let (isNew, ended) = relayClient.add(channel, at: address, among: peers) else {
            return
        }
        removeChannelPaths(ended, &context)
        peers[node]?.addPath(address, at: now)
        // The response to this node's own request would prolong the search for a dead member forever.
        let isSearching =
            peers[node].map { $0.keepAliveUntil > now && !$0.hasRespondedRecently(at: now) } == true
        if !isSearching, isNew || returnsKeepalives(to: node) {
            keepAlive(node, candidates: [], at: now)
        }
        guard let peer = peers[node], isNew || !peer.isUsable(address, at: now) else { return }
        if isNew { context.act(.channelsChanged) }
        // The peer may not know this node yet.
        if !peer.hasRespondedRecently(at: now) { addTarget(address, source: .member, at: now) }
        probe(node, at: address, &context)
        peers[node]?.nextCheck = now + Self.fastCheckInterval
    }

    /// Removes the paths and hello targets of closed channels.
    mutating func removeChannelPaths(
        _ channels: [SocketAddress: RelayClient.Channel], _ context: inout PathContext
    ) {
        guard !channels.isEmpty else { return }
        for (address, channel) in channels {
            firstContact.remove(address)
            // The next renewal may be 20 s away.
            if peers[channel.peer]?.selected == address { relayClient.retryNow(for: channel.peer) }
            peers[channel.peer]?.paths[address] = nil
        }
        context.act(.channelsChanged)
    }

    // MARK: - Relay server

    /// Opens or renews a channel between two members.
    ///
    /// - Parameter address: the address of the requesting member.
    mutating func openRelay(
        for node: NodeID, at address: SocketAddress, to other: NodeID, _ context: inout PathContext
    ) {
        guard configuration.capabilities & PathCapability.relays != 0, node != other,
            !address.isRelayed, unrelayedAddress(of: node) != nil,
            let otherAddress = unrelayedAddress(of: other),
            let path = peers[other]?.paths[otherAddress], path.hasReceived,
            !path.isBroken || otherAddress == peers[other]?.selected,
            let channel = relayServer.open(node, other, at: context.now, random: &context.random)
        else {
            send(.relayRefused(to: other), to: node, &context)
            return
        }
        context.act(.channelsChanged)
        // Notify the target first, so that it knows the channel before packets arrive.
        send(.relayOpened(to: node, channel: channel), to: other, at: otherAddress, &context)
        send(.relayOpened(to: other, channel: channel), to: node, at: address, &context)
    }

    func unrelayedAddress(of node: NodeID) -> SocketAddress? { peers[node]?.unrelayedPath }

    /// Moves a member's channels to the working path from which it sends its relay frames. The two
    /// ends of a path select independently, and may disagree.
    package mutating func followRelayFrame(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) {
        guard let channel = RelayFrame.channel(of: datagram).flatMap({ relayServer.channels[$0] })
        else { return }
        for end in [channel.first, channel.second]
        where unrelayedAddress(of: end) != source
            && peers[end]?.paths[source]?.probeState(at: context.now) == .live
        {
            peers[end]?.relaySource = source
            selectUnrelayedPath(to: end, &context)
        }
    }

    // MARK: - Data plane

    /// The channels on which this node forwards, sorted.
    package var forwardedChannels: [ForwardingChannels.TransitChannel] {
        relayServer.channels.sorted { $0.key < $1.key }.compactMap { number, channel in
            guard let first = unrelayedAddress(of: channel.first),
                let second = unrelayedAddress(of: channel.second)
            else { return nil }
            return .init(channel: number, first: first, second: second)
        }
    }

    /// The channels on which relays forward for this node, sorted.
    package var relayedChannels: [ForwardingChannels.TerminatedChannel] {
        relayClient.channels.sorted { $0.value.number < $1.value.number }.compactMap {
            address, channel in
            unrelayedAddress(of: channel.relay).map {
                .init(channel: channel.number, relay: $0, address: address)
            }
        }
    }

    /// Returns the datagram to send and its next hop. A datagram for a relayed address is
    /// encapsulated for the relay. Returns `nil` if the relay is gone.
    package func route(_ datagram: [UInt8], to address: SocketAddress)
        -> (datagram: [UInt8], address: SocketAddress)?
    {
        guard address.isRelayed else { return (datagram, address) }
        guard let channel = relayClient.channels[address],
            let relay = unrelayedAddress(of: channel.relay)
        else { return nil }
        return (RelayFrame.encapsulate(datagram, channel: channel.number), relay)
    }

    /// Determines whether to forward or deliver a relay frame. Returns `nil` if its channel is
    /// unknown.
    package func decapsulate(
        _ datagram: [UInt8], from source: SocketAddress
    ) -> RelayedDatagram? {
        guard let number = RelayFrame.channel(of: datagram) else { return nil }
        if let channel = relayServer.channels[number] {
            guard let first = unrelayedAddress(of: channel.first),
                let second = unrelayedAddress(of: channel.second)
            else { return nil }
            if source == first { return .forward(to: second) }
            if source == second { return .forward(to: first) }
        }
        for (address, channel) in relayClient.channels where channel.number == number {
            guard peers[channel.relay]?.paths[source] != nil else { continue }
            return .arrived(Array(datagram[RelayFrame.headerCount...]), from: address)
        }
        return nil
    }
}
