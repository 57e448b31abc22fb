import MeshBase
import NetAddress

/// Finds members that forward datagrams where no direct path answers, and keeps their channels.
///
/// 1. ``nextRelays(for:among:at:)``: the nearest relays are asked for a channel to the peer.
/// 2. The relay tells both ends the channel, a random number: ``add(_:at:among:)``.
/// 3. Its virtual address (``SocketAddress/init(relay:channel:)``) is one more path to the peer.
///
/// Relays also open channels that the other end asked for, so a member may name any number. Those on
/// which nobody answers end soon, and where there are too many, the relay that named most loses one.
struct RelayClient {
    /// A channel on which a relay forwards between this node and a peer.
    struct Channel: Hashable {
        let relay: NodeID
        let peer: NodeID
        let number: UInt32
        /// The relay says so again whenever one of the ends renews the channel.
        let openedAt: BootInstant
    }

    /// What was asked for one peer.
    private struct Requests {
        var next = BootInstant.zero
        var last = BootInstant.zero
        /// Since a channel was last usable.
        var count = 0
    }

    /// By their virtual addresses.
    private(set) var channels: [SocketAddress: Channel] = [:]
    private var requests: [NodeID: Requests] = [:]
    /// No later than the first channel ends.
    private(set) var deadline: BootInstant?

    private static let channelLimit = 1_024
    /// For the other end to be heard: it introduces itself at once, and again.
    private static let silentLifetime = Duration.seconds(15)

    private static let renewalInterval = Duration.seconds(20)
    /// While no relay is usable, and after ``eagerRequests``.
    private static let requestInterval = Duration.milliseconds(400)
    private static let lateRequestInterval = Duration.seconds(5)
    /// While the only relay in use may have stopped.
    private static let doubtfulInterval = Duration.seconds(1)
    /// To 64 relays; where the nearest of them do not lead there, hardly any other will.
    private static let eagerRequests = 32

    // MARK: - Requests

    /// The members that forward datagrams and that this node reaches directly, the nearest first.
    static func relays(among peers: PeerTable<PeerPaths>, at now: BootInstant) -> [NodeID] {
        peers.compactMap { node, peer -> (Duration, NodeID)? in
            guard peer.capabilities & PathCapability.relays != 0 else { return nil }
            // A stream reaches its member directly, too.
            let trips = peer.paths.filter { !$0.key.isRelayed && $0.value.isUsable(at: now) }
                .map { $0.value.roundTrip ?? .seconds(1) }
            return trips.min().map { ($0, node) }
        }.sorted { $0.0 == $1.0 ? $0.1 < $1.1 : $0.0 < $1.0 }.map(\.1)
    }

    /// The relays to ask now for a channel to a peer: two while nothing answers directly, and those in
    /// use to renew their channels.
    mutating func nextRelays(
        for node: NodeID, among peers: PeerTable<PeerPaths>, at now: BootInstant
    ) -> [NodeID] {
        guard let peer = peers[node] else { return [] }
        let former = requests[node] ?? Requests()
        let isOnlyRelayInDoubt =
            now - former.last >= Self.doubtfulInterval && peer.isOnlyRelayInDoubt(at: now)
        guard former.next <= now || isOnlyRelayInDoubt, peer.needsRelay(at: now) else { return [] }
        let nearest = Self.relays(among: peers, at: now)
        let chosen = choose(among: nearest, for: node, peer, requests: former.count, at: now)
        guard !chosen.isEmpty else { return [] }
        let hasUsable = peer.paths.contains { $0.key.isRelayed && $0.value.isUsable(at: now) }
        // Each relay has its turn before the pauses become long.
        let turns = (nearest.count + 1) / 2
        let isEager = former.count < min(max(5, turns), Self.eagerRequests)
        let interval =
            hasUsable
            ? Self.renewalInterval : isEager ? Self.requestInterval : Self.lateRequestInterval
        requests[node] = Requests(
            next: now + interval, last: now, count: hasUsable ? 0 : former.count + 1)
        return chosen
    }

    /// Relays whose channels work, then the nearest. While none works, two others each time: not every
    /// relay reaches every member.
    private func choose(
        among relays: [NodeID], for node: NodeID, _ peer: PeerPaths, requests count: Int,
        at now: BootInstant
    ) -> [NodeID] {
        let nearest = relays.filter { $0 != node }
        let used = Set(
            peer.paths.compactMap { address, path in
                path.isUsable(at: now) ? channels[address]?.relay : nil
            })
        if used.isEmpty, nearest.count > 2 {
            return (count * 2..<count * 2 + 2).map { nearest[$0 % nearest.count] }
        }
        return Array(
            (nearest.filter(used.contains) + nearest.filter { !used.contains($0) }).prefix(2))
    }

    /// Allows the next request for a peer at once: a path of it broke.
    mutating func hurry(for node: NodeID) { requests[node]?.next = .zero }

    // MARK: - Channels

    /// Whether a relay forwards for this node.
    func uses(_ relay: NodeID) -> Bool { channels.values.contains { $0.relay == relay } }

    /// Adds or renews a channel that a relay says is open.
    ///
    /// - Returns: whether it is new, and the channels that ended for it; `nil` if there is no room.
    mutating func add(
        _ channel: Channel, at address: SocketAddress, among peers: PeerTable<PeerPaths>
    ) -> (isNew: Bool, ended: [SocketAddress: Channel])? {
        let former = channels[address]
        // The address holds a part of the relay's id only.
        guard former == nil || former?.relay == channel.relay && former?.peer == channel.peer else {
            return nil
        }
        // What the relay has replaced leads nowhere.
        var ended = remove {
            $0.number != channel.number && $0.relay == channel.relay && $0.peer == channel.peer
        }
        if former == nil, channels.count >= Self.channelLimit {
            guard let victim = channelToEnd(for: channel.relay, among: peers) else { return nil }
            ended.merge(remove { $0 == victim }) { first, _ in first }
        }
        channels[address] = channel
        deadline = earlier(deadline, channel.openedAt + Self.silentLifetime)
        return (former == nil, ended)
    }

    /// The oldest silent channel of the relay that has most of them, or else the oldest of the relay that
    /// has most, if that is not the one that wants another.
    private func channelToEnd(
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

    /// Ends channels that nobody renewed, and those on which nobody was heard.
    ///
    /// - Returns: the channels that ended.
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

    /// Ends channels.
    ///
    /// - Returns: the channels that ended.
    mutating func remove(where isOver: (Channel) -> Bool) -> [SocketAddress: Channel] {
        let ended = channels.filter { isOver($0.value) }
        for address in ended.keys { channels[address] = nil }
        return ended
    }

    /// Ends what a member relays for this node, and the channels to it.
    mutating func remove(_ node: NodeID) -> [SocketAddress: Channel] {
        requests[node] = nil
        return remove { $0.peer == node || $0.relay == node }
    }

    func fingerprint(into hash: inout Fingerprint) {
        for address in channels.keys.sorted() { hash.mix(address.description) }
    }
}

extension PeerPaths {
    /// Whether a relay is in use, or no other path is known to work.
    fileprivate func needsRelay(at now: BootInstant) -> Bool {
        let state = selected.flatMap { paths[$0] }?.state(at: now)
        return selected?.isRelayed == true || isSilent(at: now) || state != .live
            || !paths.contains { !$0.key.isRelayed && $0.value.isUsable(at: now) }
    }

    /// Whether the selected relay may have stopped, and no other one is known to forward.
    fileprivate func isOnlyRelayInDoubt(at now: BootInstant) -> Bool {
        guard let selected, selected.isRelayed, let path = paths[selected], path.lostInARow > 0
        else { return false }
        return !paths.contains { $0.key != selected && $0.value.state(at: now) == .live }
    }
}

/// A channel at whose end this node is, for whoever moves datagrams.
package struct RelayedChannel: Hashable, Sendable {
    package let channel: UInt32
    /// Where the relay is.
    package let relay: SocketAddress
    /// The virtual address of the member at the other end.
    package let address: SocketAddress
}
