import MeshBase
import NetAddress

// Which path is probed when: often where data goes out, so that a loss is noticed, and otherwise just often
// enough to keep NATs from forgetting the flow (``idleInterval``).
extension PeerPaths {
    /// From one probe of an idle path to the next: the shortest time in which NATs are seen to forget a
    /// flow is 30 s.
    static let idleInterval = Duration.seconds(27)
    /// From one probe of the selected path to the next while data goes out.
    private static let activeInterval = Duration.seconds(3)
    /// While data goes out and nothing comes back.
    private static let silentInterval = Duration.seconds(1)
    /// Of another path that lost its last probe.
    private static let lossInterval = Duration.seconds(1)
    /// Of a direct path while a relay or stream is selected: it is better as soon as it answers. At first, and
    /// after ``outage``.
    private static let returnInterval = Duration.seconds(3)
    private static let lateReturnInterval = Duration.seconds(6)
    /// Most outages are over by then, and NATs remember what was answered for longer than from one probe to
    /// the next.
    private static let outage = Duration.seconds(600)

    /// The paths to probe now, sorted.
    ///
    /// - Parameters:
    ///   - hasExtraSocket: whether one is open for this peer.
    ///   - isOnLink: whether an address is of a network that this machine is part of. Nothing forgets a
    ///     flow there.
    func dueProbes(
        at now: BootInstant, hasExtraSocket: Bool, isOnLink: (SocketAddress) -> Bool
    ) -> [SocketAddress] {
        let use = Use(of: self, hasExtraSocket: hasExtraSocket, at: now)
        return paths.filter { address, path in
            if isSpare(path, at: address, use, now), isOnLink(address) { return false }
            guard let interval = probeInterval(of: path, at: address, use, now) else {
                return false
            }
            return now - (path.lastProbe ?? .zero) >= interval
        }.keys.sorted()
    }

    /// How packets reach the peer now.
    private struct Use {
        let isActive: Bool
        let isSilent: Bool
        /// Data goes out, and the selected path lost its last probe.
        let isInDoubt: Bool
        /// The selected path is direct and live.
        let isDirect: Bool
        /// The selected path is a relay's or a stream.
        let isDetour: Bool
        /// The direct path that answered last. It leads there again when what broke it is over, as long
        /// as the NATs of both ends remember it; punching a new hole has long pauses.
        let formerDirect: SocketAddress?

        init(of peer: PeerPaths, hasExtraSocket: Bool, at now: BootInstant) {
            let path = peer.selected.flatMap { peer.paths[$0] }
            isActive = peer.isActive(at: now)
            isSilent = peer.isSilent(at: now)
            isInDoubt = isActive && (path?.lostInARow ?? 0) > 0
            isDirect = peer.selected?.isDirect == true && path?.state(at: now) == .live
            isDetour = peer.selected?.isDirect == false
            formerDirect = isDetour ? peer.lastDirectPath(hasExtraSocket) : nil
        }
    }

    private func lastDirectPath(_ hasExtraSocket: Bool) -> SocketAddress? {
        paths.filter { address, path in
            address.isDirect && path.lastAnswer != nil
                && (hasExtraSocket || !address.isExtraSocket)
        }.max {
            ($0.value.lastAnswer ?? .zero, $0.key) < ($1.value.lastAnswer ?? .zero, $1.key)
        }?.key
    }

    /// Whether a direct path may rest until the selected one is in doubt or data goes out.
    private func isSpare(
        _ path: Path, at address: SocketAddress, _ use: Use, _ now: BootInstant
    ) -> Bool {
        guard address != selected, address.isDirect, use.isDirect, !use.isActive else {
            return false
        }
        return switch path.state(at: now) {
        case .live: true
        case .stale: path.lostInARow == 0
        case .unvalidated, .doubtful, .broken: false
        }
    }

    /// From the last probe of a path to the next one; `nil` for one that is left alone.
    private func probeInterval(
        of path: Path, at address: SocketAddress, _ use: Use, _ now: BootInstant
    ) -> Duration? {
        switch path.state(at: now) {
        case .stale where address == selected || address.isDirect:
            // It is needed again, and probably works.
            if path.lostInARow > 0 { return path.retryInterval }
            return path.oldestProbe == nil ? .zero : nil
        case .live where address == selected:
            if use.isSilent { return Self.silentInterval }
            return use.isActive ? Self.activeInterval : Self.idleInterval
        case .doubtful where address == selected:
            return path.retryInterval
        case .unvalidated where address == selected, .broken where address == selected:
            return path.recheckInterval(at: now)
        case .live, .doubtful:
            return alternativeInterval(of: path, at: address, use)
        case .unvalidated, .stale, .broken:
            guard let former = use.formerDirect, address == former else { return nil }
            let isRecent = now - (path.lastAnswer ?? .zero) < Self.outage
            return isRecent ? Self.returnInterval : Self.lateReturnInterval
        }
    }

    /// The interval of a usable path that is not selected.
    private func alternativeInterval(
        of path: Path, at address: SocketAddress, _ use: Use
    ) -> Duration? {
        // Relays cost an idle mesh more than its direct paths; the next doubt asks for new ones.
        if address.isRelayed, !use.isActive, use.isDirect { return nil }
        let isBetter = use.isDetour && address.isDirect
        let hasLost = path.lostInARow > 0
        if use.isInDoubt || isBetter && hasLost { return path.retryInterval }
        if hasLost { return Self.lossInterval }
        return isBetter ? Self.returnInterval : Self.idleInterval
    }

    /// Whether a stale direct path was just probed and may answer: so long, relays would only cost.
    func isProbingStalePath(at now: BootInstant) -> Bool {
        paths.contains { address, path in
            address.isDirect && path.state(at: now) == .stale && path.lostInARow == 0
                && path.oldestProbe != nil && !path.isAnswerLate(at: now)
        }
    }
}
