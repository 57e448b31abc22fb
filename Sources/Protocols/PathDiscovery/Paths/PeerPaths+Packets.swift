import MeshBase
import NetAddress

/// The effect of an authenticated packet on the paths to its sender.
enum PacketAction {
    case select(PathReason)
    /// Probe the selected path, which was unusable but is receiving packets again.
    case probe
    /// The peer may have moved: probe these paths and select one that responds.
    case revalidate([SocketAddress])
}

extension PeerPaths {
    /// Records an authenticated packet from the peer at `address`.
    ///
    /// - Parameter isFollower: whether this node adopts the peer's choice among equally good paths.
    ///   Exactly one of the two nodes does, so that they converge.
    mutating func recordPacket(
        from address: SocketAddress, isFollower: Bool, at now: BootInstant
    ) -> PacketAction? {
        addPath(address, at: now)
        paths[address]?.recordPacket(at: now)
        let formerSource = lastSource
        lastSource = address
        guard let selected else { return .select(.unvalidated) }
        guard paths[address]?.pendingProof == nil else { return nil }
        guard address != selected else { return hasReturned(at: now) ? .probe : nil }
        // A node that only responds would otherwise begin to detect the relay's failure now.
        if selected.isRelayed, address.isRelayed, formerSource ?? selected == selected {
            relayLeftAt = now
            return .revalidate(isLive(address, at: now) ? [selected] : [address, selected])
        }
        if isFollower, isAsGood(address, at: now) { return .select(.kept) }
        // If both paths are live, asymmetry is harmless.
        let interval: Duration = isActive(at: now) ? .milliseconds(300) : .seconds(10)
        if isLive(address, at: now), isLive(selected, at: now),
            timeSinceProbe(of: selected, at: now) < interval
        {
            return nil
        }
        guard !isUsable(address, at: now) || address.isDirect else { return .revalidate([]) }
        var doubtful: [SocketAddress] = []
        if timeSinceProbe(of: address, at: now) > .milliseconds(200) { doubtful.append(address) }
        if timeSinceProbe(of: selected, at: now) > .milliseconds(300) { doubtful.append(selected) }
        return .revalidate(doubtful)
    }

    /// Whether the selected path is unusable although packets arrive on it, for example after the
    /// peer resumed from suspend.
    private func hasReturned(at now: BootInstant) -> Bool {
        guard let selected, let path = paths[selected] else { return false }
        return path.lastResponse != nil && !path.isUsable(at: now)
            && timeSinceProbe(of: selected, at: now) > .milliseconds(200)
    }

    /// Whether another path is as good as the selected one.
    private func isAsGood(_ address: SocketAddress, at now: BootInstant) -> Bool {
        guard selected?.isDirect == true, address.isDirect, isLive(address, at: now) else {
            return false
        }
        return PathSelector.choose(snapshots(at: now), current: address)?.address == address
    }
}
