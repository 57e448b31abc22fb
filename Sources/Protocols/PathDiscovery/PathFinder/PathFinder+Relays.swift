import MeshBase
import NetAddress

// Relaying from A through R to B:
// 1. A requests a channel to B from R, which checks that it can reach B directly.
// 2. R sends a random channel number to both.
// 3. A and B treat the channel as another path, with a virtual address, and probe it.
// 4. R forwards the channel's packets between their addresses.
extension PathFinder {
    // MARK: - Relay client

    mutating func requestRelays(
        to node: NodeID, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        for relay in relayClient.nextRelays(for: node, among: peers, at: now) {
            send(.openRelay(to: node), to: relay, random: &random, into: &actions)
        }
    }

    /// Adds a channel to a member after a relay has confirmed it.
    mutating func addRelay(
        _ relay: NodeID, channel number: UInt32, to node: NodeID, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        guard peers[node] != nil, node != relay else { return }
        let address = SocketAddress(relay: relay, channel: number)
        let channel = RelayClient.Channel(relay: relay, peer: node, number: number, openedAt: now)
        guard let (isNew, ended) = relayClient.add(channel, at: address, among: peers) else {
            return
        }
        removeChannelPaths(ended, into: &actions)
        peers[node]?.addPath(address, at: now)
        if isNew || returnsKeepalives(to: node) { keepAlive(node, candidates: [], at: now) }
        guard let peer = peers[node], isNew || !peer.isUsable(address, at: now) else { return }
        if isNew { actions.append(.channelsChanged) }
        // The peer may not know this node yet.
        if !peer.hasRespondedRecently(at: now) { addTarget(address, source: .member, at: now) }
        probe(node, at: address, now: now, random: &random, into: &actions)
        peers[node]?.nextCheck = now + Self.fastCheckInterval
    }

    /// Removes the paths and hello targets of closed channels.
    mutating func removeChannelPaths(
        _ channels: [SocketAddress: RelayClient.Channel], into actions: inout [PathAction]
    ) {
        guard !channels.isEmpty else { return }
        for (address, channel) in channels {
            firstContact.remove(address)
            peers[channel.peer]?.paths[address] = nil
        }
        actions.append(.channelsChanged)
    }

    // MARK: - Relay server

    /// Opens or renews a channel between two members.
    ///
    /// - Parameter address: the address of the requesting member.
    mutating func openRelay(
        for node: NodeID, at address: SocketAddress, to other: NodeID, now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        guard configuration.capabilities & PathCapability.relays != 0, node != other,
            !address.isRelayed, unrelayedAddress(of: node) != nil,
            let otherAddress = unrelayedAddress(of: other),
            let channel = relayServer.open(node, other, at: now, random: &random)
        else {
            send(.relayRefused(to: other), to: node, random: &random, into: &actions)
            return
        }
        actions.append(.channelsChanged)
        // Notify the target first, so that it knows the channel before packets arrive.
        send(
            .relayOpened(to: node, channel: channel), to: other, at: otherAddress,
            random: &random, into: &actions)
        send(
            .relayOpened(to: other, channel: channel), to: node, at: address, random: &random,
            into: &actions)
    }

    /// Returns the selected path to a member, unless it is relayed.
    private func unrelayedAddress(of node: NodeID) -> SocketAddress? {
        peers[node]?.selected.flatMap { $0.isRelayed ? nil : $0 }
    }

    // MARK: - Data plane

    /// The channels on which this node forwards, sorted.
    package var forwardedChannels: [ForwardedChannel] {
        relayServer.channels.sorted { $0.key < $1.key }.compactMap { number, channel in
            guard let first = unrelayedAddress(of: channel.first),
                let second = unrelayedAddress(of: channel.second)
            else { return nil }
            return ForwardedChannel(channel: number, first: first, second: second)
        }
    }

    /// The channels on which relays forward for this node, sorted.
    package var relayedChannels: [RelayedChannel] {
        relayClient.channels.sorted { $0.value.number < $1.value.number }.compactMap {
            address, channel in
            unrelayedAddress(of: channel.relay).map {
                RelayedChannel(channel: channel.number, relay: $0, address: address)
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
