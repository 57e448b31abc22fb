import MeshBase
import NetAddress

// Through a relay, from end A over relay R to end B:
//   1. A asks R for a channel to B; R checks that it reaches B directly
//   2. R tells both ends the channel, a random number
//   3. A and B treat it as one more path, with a virtual address, and probe it
//   4. R forwards what comes on the channel from one end's address to the other's
extension PathFinder {
    // MARK: - An end

    mutating func requestRelays(
        to node: NodeID, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        for relay in relayClient.nextRelays(for: node, among: peers, at: now) {
            send(.openRelay(to: node), to: relay, random: &random, into: &actions)
        }
    }

    /// Adds a channel to a member that a relay says is open.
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
        endChannels(ended, into: &actions)
        peers[node]?.addPath(address, at: now)
        keepAlive(node, candidates: [], at: now)
        guard let peer = peers[node], isNew || !peer.isUsable(address, at: now) else { return }
        if isNew { actions.append(.channelsChanged) }
        // The other end may not know this node yet.
        if !peer.hasAnsweredLately(at: now) { addTarget(address, source: .member, at: now) }
        probe(node, at: address, now: now, random: &random, into: &actions)
        peers[node]?.nextCheck = now + Self.eagerInterval
    }

    /// Forgets what channels meant that ended.
    mutating func endChannels(
        _ channels: [SocketAddress: RelayClient.Channel], into actions: inout [PathAction]
    ) {
        guard !channels.isEmpty else { return }
        for (address, channel) in channels {
            firstContact.remove(address)
            peers[channel.peer]?.paths[address] = nil
        }
        actions.append(.channelsChanged)
    }

    // MARK: - The relay

    /// Opens a channel between two members, or renews it.
    ///
    /// - Parameter address: where the member is that asks.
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
        // The other end first: it should know the channel before anything comes on it.
        send(
            .relayOpened(to: node, channel: channel), to: other, at: otherAddress,
            random: &random, into: &actions)
        send(
            .relayOpened(to: other, channel: channel), to: node, at: address, random: &random,
            into: &actions)
    }

    /// The selected path to a member, unless it leads through a relay.
    private func unrelayedAddress(of node: NodeID) -> SocketAddress? {
        peers[node]?.selected.flatMap { $0.isRelayed ? nil : $0 }
    }

    // MARK: - For whoever moves datagrams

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

    /// Where a datagram to an address has to go first, and as what: one for a relayed address goes to the
    /// relay. `nil` if that is gone.
    package func route(_ datagram: [UInt8], to address: SocketAddress)
        -> (datagram: [UInt8], address: SocketAddress)?
    {
        guard address.isRelayed else { return (datagram, address) }
        guard let channel = relayClient.channels[address],
            let relay = unrelayedAddress(of: channel.relay)
        else { return nil }
        return (RelayFrame.encapsulate(datagram, channel: channel.number), relay)
    }

    /// What a relayed datagram from `source` means here; `nil` if its channel is unknown.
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
