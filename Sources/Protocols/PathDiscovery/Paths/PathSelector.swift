import NetAddress

/// A snapshot of one path, as input to path selection.
package struct PathSnapshot: Hashable, Sendable {
    package var address: SocketAddress
    package var state: PathState
    /// Whether another path seems to have taken over; see ``PeerPaths``.
    package var isSuperseded: Bool
    /// The smoothed RTT; `nil` before the first response.
    package var roundTrip: Duration?
    /// The number of losses among the last ``probed`` probes.
    package var lost: Int
    /// The number of recent probes, at most 16.
    package var probed: Int
    /// Whether an authenticated packet from the peer has arrived on this path.
    package var hasReceived: Bool
    /// The newest RTT, for status output.
    package var lastSample: RoundTripSample?
    /// The RTT without queueing.
    package var baseRoundTrip: Duration?
    package var detour: Detour?

    package init(
        _ address: SocketAddress, _ state: PathState, isSuperseded: Bool = false,
        roundTrip: Duration? = nil, lost: Int = 0, probed: Int = 16, hasReceived: Bool = true,
        lastSample: RoundTripSample? = nil, baseRoundTrip: Duration? = nil, detour: Detour? = nil
    ) {
        self.address = address
        self.state = state
        self.isSuperseded = isSuperseded
        self.roundTrip = roundTrip
        self.lost = lost
        self.probed = probed
        self.hasReceived = hasReceived
        self.lastSample = lastSample
        self.baseRoundTrip = baseRoundTrip ?? roundTrip
        self.detour = detour
    }

    /// Whether the path can carry traffic.
    package var isUsable: Bool { state.isUsable && !isSuperseded }
}

/// The reason that a path was selected, for status output.
package enum PathReason: String, Hashable, Sendable {
    case onlyUsable = "only working path"
    case direct = "direct is preferred to relay and TCP"
    case faster = "faster"
    case kept = "kept: no other path is clearly better"
    case lossy = "high packet loss on the direct path"
    case unvalidated = "no path has responded yet"
    case detour = "only another VPN or a standby uplink gives a direct path"
}

/// Selects among the paths to one peer, as a pure function.
///
/// 1. A usable path beats an unusable one.
/// 2. A direct path beats relays and streams, unless its loss exceeds 20% and theirs is at most
///    half as high. A relay accumulates loss over two legs.
/// 3. The lowest RTT wins, with a bonus of 3 ms for a private address and 2 ms for IPv6. To prevent
///    flapping, it must beat the selected path by more than 5 ms and 10%.
/// 4. A stream beats a relay. A relay replaces a working one only if it halves the RTT.
/// 5. A path that has lost its last probe does not replace one that works.
/// 6. A doubtful relay with more than 50% loss is replaced by a live path with at most half of that.
/// 7. Any other direct path beats a detour, and any other path at all beats another VPN.
package enum PathSelector {
    package static func choose(_ paths: [PathSnapshot], current: SocketAddress?)
        -> (address: SocketAddress, reason: PathReason)?
    {
        var usable = paths.filter { $0.isUsable && !isFailingRelay($0, among: paths) }
        if usable.contains(where: { $0.state == .live || $0.address == current }) {
            usable.removeAll { $0.state != .live && $0.address != current }
        }
        if usable.contains(where: { $0.detour != .anotherVPN }) {
            usable.removeAll { $0.detour == .anotherVPN }
        }
        if usable.contains(where: \.address.isStream) {
            usable.removeAll(where: \.address.isRelayed)
        }
        if usable.contains(where: { $0.address.isDirect && $0.detour == nil }) {
            usable.removeAll { $0.detour != nil }
        }
        guard !usable.isEmpty else { return chooseUnusable(among: paths, current: current) }
        let direct = usable.filter { $0.address.isDirect }
        let indirect = usable.filter { !$0.address.isDirect }
        let healthy = direct.filter { path in
            path.lost * 5 <= 16 || !indirect.contains { hasHalfTheLoss($0, of: path) }
        }
        let pool: [PathSnapshot]
        let reason: PathReason
        if healthy.isEmpty {
            pool = indirect.isEmpty ? direct : indirect
            reason = direct.isEmpty || indirect.isEmpty ? .onlyUsable : .lossy
        } else {
            pool = healthy
            reason = usable.count == 1 ? .onlyUsable : indirect.isEmpty ? .faster : .direct
        }
        guard let best = pool.min(by: { order($0) < order($1) }) else { return nil }
        if let current, let present = pool.first(where: { $0.address == current }),
            present.address != best.address, !isClearlyFaster(best, than: present)
        {
            return (current, .kept)
        }
        return (best.address, best.detour == nil ? reason : .detour)
    }

    /// The failure threshold grows with the loss, so an overloaded relay takes long to break.
    private static func isFailingRelay(_ path: PathSnapshot, among paths: [PathSnapshot]) -> Bool {
        guard path.address.isRelayed, path.state == .doubtful, path.lost * 2 > 16 else {
            return false
        }
        return paths.contains { $0.state == .live && $0.isUsable && hasHalfTheLoss($0, of: path) }
    }

    private static func isClearlyFaster(_ path: PathSnapshot, than current: PathSnapshot) -> Bool {
        guard current.address.isRelayed else {
            let gain = cost(current) - cost(path)
            return gain > .milliseconds(5) && gain * 10 > cost(current)
        }
        guard let new = path.baseRoundTrip, let old = current.baseRoundTrip else { return false }
        return old - new > max(new, .milliseconds(20))
    }

    /// Keeps the selected path if no path is usable. Without one, prefers a path that has received
    /// packets.
    private static func chooseUnusable(among paths: [PathSnapshot], current: SocketAddress?)
        -> (address: SocketAddress, reason: PathReason)?
    {
        if let current, paths.contains(where: { $0.address == current }) {
            return (current, .unvalidated)
        }
        let heard = paths.filter(\.hasReceived)
        let best = (heard.isEmpty ? paths : heard).min { order($0) < order($1) }
        return best.map { ($0.address, .unvalidated) }
    }

    /// Whether the relay has at most half the loss of `path`. Requires at least eight probes.
    private static func hasHalfTheLoss(_ relay: PathSnapshot, of path: PathSnapshot) -> Bool {
        relay.probed >= 8 && relay.lost * path.probed * 2 <= path.lost * relay.probed
    }

    /// Returns the RTT minus bonuses. An unknown RTT counts as slow.
    private static func cost(_ path: PathSnapshot) -> Duration {
        var cost = path.roundTrip ?? .seconds(1)
        if path.address.ip.isInternal { cost -= .milliseconds(3) }
        if !path.address.ip.isIPv4, !path.address.isRelayed { cost -= .milliseconds(2) }
        return cost
    }

    private static func order(_ path: PathSnapshot) -> (Duration, SocketAddress) {
        (cost(path), path.address)
    }
}
