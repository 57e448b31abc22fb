import MeshBase
import NetAddress

/// What follows from an authenticated packet for the paths to its sender.
enum PacketAction {
    case select(PathReason)
    /// The selected path was not usable and carries again: probe it.
    case probe
    /// The peer may have moved: probe these paths, and select what answers.
    case revalidate([SocketAddress])
}

extension PeerPaths {
    /// Records that an authenticated packet of the peer came from `address`.
    ///
    /// - Parameter isFollower: whether this end selects what the other one does where paths are as good. One
    ///   of two ends is, so that they agree.
    mutating func recordPacket(
        from address: SocketAddress, isFollower: Bool, at now: BootInstant
    ) -> PacketAction? {
        addPath(address, at: now)
        paths[address]?.recordPacket()
        guard let selected else { return .select(.unvalidated) }
        guard address != selected else { return hasReturned(at: now) ? .probe : nil }
        if isFollower, isAsGood(address, at: now) { return .select(.kept) }
        // Where both are live the difference costs nothing.
        let interval: Duration = isActive(at: now) ? .milliseconds(300) : .seconds(10)
        if isLive(address, at: now), isLive(selected, at: now),
            sinceProbe(of: selected, at: now) < interval
        {
            return nil
        }
        guard !isUsable(address, at: now) || address.isDirect else { return .revalidate([]) }
        var doubtful: [SocketAddress] = []
        if sinceProbe(of: address, at: now) > .milliseconds(200) { doubtful.append(address) }
        if sinceProbe(of: selected, at: now) > .milliseconds(300) { doubtful.append(selected) }
        return .revalidate(doubtful)
    }

    /// Whether the selected path is not usable though packets come by it, for example after the peer slept.
    private func hasReturned(at now: BootInstant) -> Bool {
        guard let selected, let path = paths[selected] else { return false }
        return path.lastAnswer != nil && !path.isUsable(at: now)
            && sinceProbe(of: selected, at: now) > .milliseconds(200)
    }

    /// Whether another path is as good as the selected one.
    private func isAsGood(_ address: SocketAddress, at now: BootInstant) -> Bool {
        guard selected?.isDirect == true, address.isDirect, isLive(address, at: now) else {
            return false
        }
        return PathSelector.choose(views(at: now), current: address)?.address == address
    }
}
