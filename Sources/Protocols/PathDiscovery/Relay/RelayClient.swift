import MeshBase
import NetAddress

/// Requests relay channels to peers that have no direct path, and keeps track of them.
///
/// 1. ``nextRelays(for:_:nearest:likely:at:)`` picks the relays to request a channel from.
/// 2. The relay sends a random channel number to both nodes: ``add(_:at:among:)``.
/// 3. The channel's virtual address (``SocketAddress/init(relay:channel:)``) becomes another path
///    to the peer.
///
/// Relays also announce channels that the peer requested, so a member can announce arbitrarily
/// many. Channels that receive nothing expire quickly, and when the table is full, the relay with
/// the most loses one.
struct RelayClient {
    /// A channel on which a relay forwards between this node and a peer.
    struct Channel: Hashable {
        let relay: NodeID
        let peer: NodeID
        let number: UInt32
        /// Updated by the relay's notification whenever either node renews the channel.
        let openedAt: BootInstant
    }

    /// The request schedule for one peer.
    private struct Requests {
        var next = BootInstant.zero
        var last = BootInstant.zero
        /// Requests since a channel was last usable.
        var count = 0
    }

    /// Keyed by virtual address.
    private(set) var channels: [SocketAddress: Channel] = [:]
    private var requests: [NodeID: Requests] = [:]
    /// A lower bound for the first channel expiry.
    private(set) var deadline: BootInstant?

    private static let channelLimit = 1_024
    /// How long to wait for the peer's first packet. It sends a hello immediately and retransmits
    /// it.
    private static let silentLifetime = Duration.seconds(15)

    private static let renewalInterval = Duration.seconds(20)
    /// The request intervals while no relay is usable: initially, and after ``fastRequestLimit``.
    private static let requestInterval = Duration.milliseconds(400)
    private static let lateRequestInterval = Duration.seconds(5)
    /// The request interval while the only relay in use is losing probes.
    private static let doubtfulInterval = Duration.seconds(1)
    /// Lasts until the peer's next ``NATKeepalive`` has reached the relay.
    private static let fastRequestMinimum = 11
    /// Covers the closest 64 relays. If none of them reaches the peer, others are unlikely to.
    private static let fastRequestLimit = 32

    // MARK: - Requests

    /// Returns the relays that this node reaches without another relay, lowest RTT first.
    static func relays(among peers: PeerTable<PeerPaths>, at now: BootInstant) -> [NodeID] {
        peers.compactMap { node, peer -> (Duration, NodeID)? in
            guard peer.capabilities & PathCapability.relays != 0 else { return nil }
            // A stream counts as direct here.
            let trips = peer.paths.filter { !$0.isRelayed && $1.probeState(at: now).isUsable }
                .map { $0.value.roundTrip ?? .seconds(1) }
            return trips.min().map { ($0, node) }
        }.sorted { $0.0 == $1.0 ? $0.1 < $1.1 : $0.0 < $1.0 }.map(\.1)
    }

    func isRequestDue(for node: NodeID, _ peer: PeerPaths, at now: BootInstant) -> Bool {
        let former = requests[node] ?? Requests()
        let isOnlyRelayFailing =
            now - former.last >= Self.doubtfulInterval && peer.isOnlyRelayFailing(at: now)
        return (former.next <= now || isOnlyRelayFailing) && peer.needsRelay(at: now)
    }

    /// Returns the relays to request a channel from now, including those in use, whose channels need
    /// renewal.
    ///
    /// - Parameter likely: the configured peers and the peer's home relay, which it probably reaches.
    mutating func nextRelays(
        for node: NodeID, _ peer: PeerPaths, nearest: [NodeID], likely: [NodeID],
        at now: BootInstant
    ) -> [NodeID] {
        let former = requests[node] ?? Requests()
        let chosen = choose(
            among: nearest.filter { $0 != node }, likely: likely, peer,
            requests: former.count, at: now)
        guard !chosen.isEmpty else { return [] }
        let hasUsable = peer.paths.contains { $0.key.isRelayed && $0.value.isUsable(at: now) }
        // Try every relay before backing off.
        let turns = (nearest.count + 1) / 2
        let isEager = former.count < min(max(Self.fastRequestMinimum, turns), Self.fastRequestLimit)
        let interval =
            hasUsable
            ? Self.renewalInterval : isEager ? Self.requestInterval : Self.lateRequestInterval
        requests[node] = Requests(
            next: now + interval, last: now, count: hasUsable ? 0 : former.count + 1)
        return chosen
    }

    /// Picks the selected relay and a standby. While none works, picks the likely ones and
    /// rotates through the others in pairs, because not every relay reaches every member.
    private func choose(
        among nearest: [NodeID], likely: [NodeID], _ peer: PeerPaths, requests count: Int,
        at now: BootInstant
    ) -> [NodeID] {
        let working = peer.paths.compactMap { $1.isUsable(at: now) ? channels[$0]?.relay : nil }
        let shared = nearest.filter(likely.contains).prefix(2)
        let others = nearest.filter { !shared.contains($0) }
        guard !working.isEmpty else {
            return shared
                + (0..<min(2, others.count)).map { others[(count * 2 + $0) % others.count] }
        }
        let selected = peer.selected.flatMap { channels[$0]?.relay }
        var chosen = working.filter { $0 == selected }
        for relay in nearest.filter(working.contains) + shared + others
        where chosen.count < 2 && !chosen.contains(relay) {
            chosen.append(relay)
        }
        return chosen
    }

    /// Allows an immediate request for a peer after one of its paths broke.
    mutating func retryNow(for node: NodeID) { requests[node]?.next = .zero }

    // MARK: - Channels

    /// Whether a relay forwards for this node.
    func uses(_ relay: NodeID) -> Bool { channels.values.contains { $0.relay == relay } }

    /// Adds or renews a channel that a relay has announced.
    ///
    /// - Returns: whether it is new, and the channels that it displaced; `nil` if there is no room.
    mutating func add(
        _ channel: Channel, at address: SocketAddress, among peers: PeerTable<PeerPaths>
    ) -> (isNew: Bool, ended: [SocketAddress: Channel])? {
        let former = channels[address]
        // The address contains only a prefix of the relay's ID, so it may collide.
        guard former == nil || former?.relay == channel.relay && former?.peer == channel.peer else {
            return nil
        }
        // Drop the channels that this one replaces.
        var ended = remove {
            $0.number != channel.number && $0.relay == channel.relay && $0.peer == channel.peer
        }
        if former == nil, channels.count >= Self.channelLimit {
            guard let victim = channelToEvict(for: channel.relay, among: peers) else { return nil }
            ended.merge(remove { $0 == victim }) { first, _ in first }
        }
        channels[address] = channel
        deadline = earlier(deadline, channel.openedAt + Self.silentLifetime)
        return (former == nil, ended)
    }

    /// Picks the oldest silent channel of the relay with the most silent ones. Failing that, picks
    /// the oldest channel of the relay with the most channels, unless that is `relay` itself.
    private func channelToEvict(
        for relay: NodeID, among peers: PeerTable<PeerPaths>
    ) -> Channel? {
        var counts: [NodeID: (silent: Int, all: Int)] = [:]
        for (address, channel) in channels {
            counts[channel.relay, default: (0, 0)].all += 1
            if !isHeard(channel, at: address, among: peers) {
                counts[channel.relay, default: (0, 0)].silent += 1
            }
        }
        let isAnySilent = counts.values.contains { $0.silent > 0 }
        let greatest = counts.max {
            let (one, other) =
                isAnySilent ? ($0.value.silent, $1.value.silent) : ($0.value.all, $1.value.all)
            return one == other ? $0.key < $1.key : one < other
        }?.key
        guard let greatest, isAnySilent || greatest != relay else { return nil }
        return channels.filter { address, channel in
            channel.relay == greatest
                && !(isAnySilent && isHeard(channel, at: address, among: peers))
        }.min {
            ($0.value.openedAt, $0.value.number) < ($1.value.openedAt, $1.value.number)
        }?.value
    }

    private func isHeard(
        _ channel: Channel, at address: SocketAddress, among peers: PeerTable<PeerPaths>
    ) -> Bool {
        peers[channel.peer]?.paths[address]?.hasReceived == true
    }

    /// Expires channels that were not renewed or never received a packet.
    ///
    /// - Returns: the expired channels.
    mutating func expire(
        at now: BootInstant, among peers: PeerTable<PeerPaths>
    ) -> [SocketAddress: Channel] {
        guard let due = deadline, due <= now else { return [:] }
        var ended: [SocketAddress: Channel] = [:]
        deadline = nil
        for (address, channel) in channels {
            let isHeard = isHeard(channel, at: address, among: peers)
            let end = channel.openedAt + (isHeard ? RelayServer.lifetime : Self.silentLifetime)
            if end <= now {
                ended[address] = channel
            } else {
                deadline = earlier(deadline, end)
            }
        }
        for address in ended.keys { channels[address] = nil }
        return ended
    }

    /// Removes and returns the matching channels.
    mutating func remove(where isOver: (Channel) -> Bool) -> [SocketAddress: Channel] {
        let ended = channels.filter { isOver($0.value) }
        for address in ended.keys { channels[address] = nil }
        return ended
    }

    /// Removes and returns the channels to or through a member.
    mutating func remove(_ node: NodeID) -> [SocketAddress: Channel] {
        requests[node] = nil
        return remove { $0.peer == node || $0.relay == node }
    }
}

extension PeerPaths {
    /// Whether a relay is in use, or no better path is known to work.
    fileprivate func needsRelay(at now: BootInstant) -> Bool {
        let state = selected.flatMap { paths[$0] }?.state(at: now)
        return selected?.isRelayed == true || isSilent(at: now) || state != .live
            || usesAnotherVPN(at: now)
            || !paths.contains { !$0.key.isRelayed && $0.value.isUsable(at: now) }
    }

    /// Whether the selected relay is losing probes and no other path is live.
    fileprivate func isOnlyRelayFailing(at now: BootInstant) -> Bool {
        guard let selected, selected.isRelayed, let path = paths[selected],
            path.consecutiveLosses > 0
        else { return false }
        return !paths.contains { $0.key != selected && $0.value.state(at: now) == .live }
    }
}
