import MeshBase
import NetAddress

// The probe schedule. Paths that carry data are probed often, to detect loss. Others are probed
// just often enough to keep NAT mappings alive (``idleInterval``).
extension PeerPaths {
    /// The probe interval of an idle path. The shortest NAT mapping timeout observed is 30 s.
    static let idleInterval = Duration.seconds(27)
    /// The same on a local link, which has no NAT. Leaves time for retries within ``Path/validity``.
    private static let onLinkInterval = Duration.seconds(58)
    /// The probe interval of the selected path while data is being sent.
    private static let activeInterval = Duration.seconds(3)
    /// The probe interval while data is being sent and nothing is received.
    private static let silentInterval = Duration.seconds(1)
    /// The probe interval of an alternate path that lost its last probe.
    private static let lossInterval = Duration.seconds(1)
    /// The probe intervals of a direct path while a relay or stream is selected: initially, and
    /// after ``outage``. The direct path is preferred as soon as it responds.
    private static let returnInterval = Duration.seconds(3)
    private static let lateReturnInterval = Duration.seconds(6)
    /// Most outages are over by then, and NATs keep a replied flow for longer than the probe
    /// interval.
    private static let outage = Duration.seconds(600)

    /// Returns when each path that is probed at all is due.
    ///
    /// - Parameters:
    ///   - hasExtraSocket: whether an extra socket is open for this peer.
    ///   - isOnLink: whether an address is on a local link, where no NAT mapping can expire.
    func probeTimes(
        at now: BootInstant, hasExtraSocket: Bool, isOnLink: (SocketAddress) -> Bool
    ) -> [(address: SocketAddress, due: BootInstant)] {
        let use = TrafficState(of: self, hasExtraSocket: hasExtraSocket, at: now)
        return paths.compactMap { address, path in
            if path.isDetour, address != selected, use.isDirect, !use.hasBetterKind { return nil }
            if isIdleBackup(path, at: address, use, now),
                isOnLink(address) || selected?.isSameHost(as: address) == true
            {
                return nil
            }
            guard let interval = probeInterval(of: path, at: address, use, now) else { return nil }
            guard let lastProbe = path.lastProbe else { return (address, now) }
            guard address == selected, use.isDirect, !use.isActive else {
                return (address, lastProbe + interval)
            }
            let lastHeard = path.lastResponse ?? .zero
            if isOnLink(address) {
                return (address, max(lastProbe, lastHeard) + Self.onLinkInterval)
            }
            // Some NATs keep a mapping only for outbound packets.
            return (address, max(lastProbe, min(lastHeard, path.lastMessageSent)) + interval)
        }
    }

    /// The current traffic and selected path, as they affect the probe schedule.
    private struct TrafficState {
        let isActive: Bool
        let isSilent: Bool
        /// Data is being sent, and the selected path lost its last probe.
        let isLosingProbes: Bool
        /// The selected path is direct and live.
        let isDirect: Bool
        /// The selected path is a relay, a stream or a detour.
        let hasBetterKind: Bool
        /// The direct path that responded last, and the selected address through the preferred uplink.
        /// They recover after an outage if the NATs still have their mappings, which avoids the long
        /// backoff of hole punching.
        let betterPaths: [SocketAddress]

        init(of peer: PeerPaths, hasExtraSocket: Bool, at now: BootInstant) {
            let path = peer.selected.flatMap { peer.paths[$0] }
            isActive = peer.isActive(at: now)
            isSilent = peer.isSilent(at: now)
            isLosingProbes = isActive && (path?.consecutiveLosses ?? 0) > 0
            isDirect = peer.selected?.isDirect == true && path?.state(at: now) == .live
            hasBetterKind = peer.selected?.isDirect == false || path?.isDetour == true
            let last = hasBetterKind ? peer.lastDirectPath(hasExtraSocket) : nil
            let preferred = path?.isFailover == true ? peer.selected?.routed : nil
            betterPaths = [last, preferred].compactMap { $0 }
        }
    }

    private func lastDirectPath(_ hasExtraSocket: Bool) -> SocketAddress? {
        lastToRespond { address, path in
            address.isDirect && !path.isDetour && (hasExtraSocket || !address.isExtraSocket)
        }
    }

    /// Whether a direct backup path can go unprobed until the selected one loses a probe or data is
    /// sent.
    private func isIdleBackup(
        _ path: Path, at address: SocketAddress, _ use: TrafficState, _ now: BootInstant
    ) -> Bool {
        guard address != selected, address.isDirect, use.isDirect, !use.isActive else {
            return false
        }
        return switch path.state(at: now) {
        case .live: true
        case .stale: path.consecutiveLosses == 0
        case .unvalidated, .doubtful, .broken, .filtered: false
        }
    }

    /// Returns the probe interval of a path, or `nil` if it is not probed.
    private func probeInterval(
        of path: Path, at address: SocketAddress, _ use: TrafficState, _ now: BootInstant
    ) -> Duration? {
        switch path.state(at: now) {
        case .stale where address == selected || address.isDirect:
            // The path is needed again and probably still works.
            if path.consecutiveLosses > 0 { return path.retryInterval }
            return path.oldestProbe == nil ? .zero : nil
        case .live where address == selected:
            if use.isSilent { return Self.silentInterval }
            return use.isActive ? Self.activeInterval : Self.idleInterval
        case .doubtful where address == selected:
            return path.retryInterval
        case .unvalidated where address == selected, .broken where address == selected:
            return path.recheckInterval(at: now)
        case .filtered:
            // The peer may still serve as a relay on it.
            guard address == selected || address == unrelayedPath else { return nil }
            return path.probeState(at: now) == .doubtful ? path.retryInterval : Self.idleInterval
        case .live, .doubtful:
            return alternativeInterval(of: path, at: address, use)
        case .unvalidated, .stale, .broken:
            // A stream that is still open has survived the outage, or closes if it has not.
            if address.isStream, !use.isDirect { return Self.returnInterval }
            guard use.betterPaths.contains(address) else { return nil }
            let isRecent = now - (path.lastResponse ?? .zero) < Self.outage
            return isRecent ? Self.returnInterval : Self.lateReturnInterval
        }
    }

    /// The interval of a usable path that is not selected.
    private func alternativeInterval(
        of path: Path, at address: SocketAddress, _ use: TrafficState
    ) -> Duration? {
        // Relays cost an idle mesh more than direct paths. New ones are requested on the next loss.
        if address.isRelayed, !use.isActive, use.isDirect { return nil }
        let isBetter = use.hasBetterKind && address.isDirect && !path.isDetour
        let hasLost = path.consecutiveLosses > 0
        if use.isLosingProbes || isBetter && hasLost { return path.retryInterval }
        if hasLost { return Self.lossInterval }
        return isBetter ? Self.returnInterval : Self.idleInterval
    }

    /// Whether a probe of a stale direct path is pending. Relays are not requested in the meantime.
    func isProbingStalePath(at now: BootInstant) -> Bool {
        paths.contains { address, path in
            address.isDirect && path.state(at: now) == .stale && path.consecutiveLosses == 0
                && path.oldestProbe != nil && !path.isResponseOverdue(at: now)
        }
    }
}

extension SocketAddress {
    /// Whether two paths to one peer differ only in addresses of the same links, such as IPv6 privacy
    /// addresses. They then fail together, so one is no backup for the other.
    fileprivate func isSameHost(as other: SocketAddress) -> Bool {
        guard !isVirtual, port == other.port else { return false }
        if case .v6(let network, _) = ip, case .v6(network, _) = other.ip { return true }
        return ip == other.ip
    }
}
