import MeshBase
import NetAddress

/// The record of a tunnel that carried nothing although its path responded to probes.
///
/// 1. The failed path becomes ``PathState/filtered``. If it is direct, so does every other direct
///    path, because a filter for WireGuard's packets would cost seconds on each of them.
/// 2. The usual search for a relay or a stream follows.
/// 3. The responses to the peer's probes on those paths make it leave them too. Either node can
///    still relay for the other on such a path.
/// 4. A path is used again once it has carried a probe inside the tunnel: its ``TunnelProof``.
struct TunnelFailure {
    /// Whether new direct paths need a proof.
    fileprivate(set) var affectsUDP: Bool = false
    /// Until when a response to a probe shows that only the tunnel has failed.
    fileprivate var suspectedUntil: BootInstant = .zero
    fileprivate var failedAt: BootInstant?
    /// The failures that followed soon after a proof. Some filters let a few packets pass.
    fileprivate var relapses: Int = 0
    fileprivate var provenAt: BootInstant?
    /// No proof is tried before this time, unless the peer's arrives.
    fileprivate var proofsResumeAt: BootInstant = .zero

    /// How long no proof is tried after a relapse, while another path works.
    fileprivate var holdTime: Duration {
        relapses == 0 ? .zero : .seconds(min(15 << (2 * min(relapses, 4)), 3_600))
    }
}

/// The last probe that was sent inside the tunnel on a filtered path.
struct TunnelProof {
    var id: UInt32?
    var sentAt: BootInstant?
    /// Whether the peer's proof has arrived since.
    var isRequested: Bool = false
}

extension PeerPaths {
    /// Long enough for a probe and one retry.
    private static let suspicionTime: Duration = .seconds(2)
    /// A restarted peer has lost its sessions, which silences the tunnel on every path.
    private static let restartTime: Duration = .seconds(20)
    /// The peer proves a path just after this node has.
    private static let reportDelay: Duration = .seconds(3)
    /// A proof covers one direction, so it would undo the peer's report about the other before this
    /// node has opened a stream.
    private static let reportedTime: Duration = .seconds(10)
    /// A failure this soon after a proof is a relapse.
    private static let relapseTime: Duration = .seconds(600)
    /// Both address families and an extra socket, with a margin.
    private static let proofLimit: Int = 4

    // MARK: - Failure

    /// Probes the selected path, whose response confirms that only the tunnel has failed.
    mutating func suspectTunnel(at now: BootInstant) {
        guard let selected, let path = paths[selected], path.pendingProof == nil,
            path.isUsable(at: now),
            restartedAt.map({ now - $0 >= Self.restartTime }) ?? true
        else { return }
        tunnelFailure.suspectedUntil = now + Self.suspicionTime
        paths[selected]?.requestProbe()
        nextCheck = now
    }

    /// Whether a pong tells the peer that the path to `address` is filtered.
    func isFiltered(_ address: SocketAddress) -> Bool {
        paths[address].map { $0.pendingProof != nil }
            ?? (address.isDirect && tunnelFailure.affectsUDP)
    }

    /// Handles the peer's report that a path is filtered. For the selected path, that is a failure.
    mutating func handleFilterReport(on address: SocketAddress, at now: BootInstant) {
        guard !isFiltered(address),
            tunnelFailure.provenAt.map({ now - $0 >= Self.reportDelay }) ?? true
        else { return }
        if address == selected {
            tunnelFailure.suspectedUntil = now + Self.suspicionTime
            tunnelFailure.proofsResumeAt = now + Self.reportedTime
        } else {
            paths[address]?.pendingProof = TunnelProof()
            tunnelFailure.failedAt = tunnelFailure.failedAt ?? now
        }
    }

    /// Handles the response to a probe.
    ///
    /// - Returns: whether it has confirmed a failure of the tunnel.
    mutating func confirmTunnelFailure(on address: SocketAddress, at now: BootInstant) -> Bool {
        guard address == selected, now < tunnelFailure.suspectedUntil else { return false }
        let isRelapse = tunnelFailure.provenAt.map { now - $0 < Self.relapseTime } ?? false
        tunnelFailure = TunnelFailure(
            affectsUDP: tunnelFailure.affectsUDP || address.isDirect, failedAt: now,
            relapses: isRelapse ? tunnelFailure.relapses + 1 : 0,
            proofsResumeAt: tunnelFailure.proofsResumeAt)
        for other in paths.keys where other == address || address.isDirect && other.isDirect {
            paths[other]?.pendingProof = TunnelProof()
        }
        return true
    }

    /// Forgets a failure whose cause may be gone, because the peer restarted or this machine moved.
    mutating func forgetTunnelFailure() {
        guard tunnelFailure.failedAt != nil else { return }
        tunnelFailure = TunnelFailure()
        for address in paths.keys { paths[address]?.pendingProof = nil }
    }

    /// Whether to ignore the peer's probes and hellos from `address`, so that it leaves that path.
    func declines(_ address: SocketAddress, at now: BootInstant) -> Bool {
        if isFiltered(address) { return false }
        // The peer cannot know that a standby uplink may be metered.
        guard paths[address]?.isFailover == true, let selected else { return false }
        return selected.isDirect && paths[selected]?.isDetour == false && isLive(selected, at: now)
    }

    /// Returns where the peer has moved to while no path works. A proof needs a session, and its
    /// handshake takes the selected path.
    func filteredPathToRetry(at now: BootInstant) -> SocketAddress? {
        guard tunnelFailure.affectsUDP, !hasUsablePath(at: now), let selected,
            let newest = pathsToProve.first, let received = paths[newest]?.lastReceived,
            received - (paths[selected]?.lastReceived ?? .zero) > Self.idleInterval
        else { return nil }
        return newest
    }

    // MARK: - Proof

    /// The filtered paths on which the peer was seen last.
    private var pathsToProve: [SocketAddress] {
        paths.compactMap { address, path in
            path.pendingProof == nil ? nil : path.lastReceived.map { ($0, address) }
        }.sorted(by: >).prefix(Self.proofLimit).map(\.1)
    }

    /// Returns when each filtered path is due for a probe inside the tunnel.
    func proofTimes(at now: BootInstant) -> [(address: SocketAddress, due: BootInstant)] {
        guard let failedAt = tunnelFailure.failedAt else { return [] }
        let start = max(
            hasUsablePath(at: now) ? failedAt + tunnelFailure.holdTime : failedAt,
            tunnelFailure.proofsResumeAt)
        let interval = min(max((now - failedAt) / 4, .seconds(1)), Self.idleInterval)
        let isOver = selected?.isDirect == true && selected.map { isLive($0, at: now) } == true
        return pathsToProve.map { address in
            let proof = paths[address]?.pendingProof
            if proof?.isRequested == true {
                return (address, (proof?.sentAt ?? .zero) + .seconds(1))
            }
            guard let sentAt = proof?.sentAt else { return (address, start) }
            return (address, max(start, sentAt + (isOver ? Self.relapseTime : interval)))
        }
    }

    /// Makes a proof due, because the peer's has arrived. The peer is about to use that path. If this
    /// node waited, its report would send the peer back, and their waits would never end together.
    mutating func requestProof(of address: SocketAddress, at now: BootInstant) {
        guard paths[address]?.pendingProof != nil else { return }
        paths[address]?.pendingProof?.isRequested = true
        check(by: now)
    }

    /// Handles the response to a probe inside the tunnel.
    ///
    /// - Returns: the path that it proves.
    mutating func acceptProof(_ id: UInt32, at now: BootInstant) -> SocketAddress? {
        guard tunnelFailure.failedAt != nil,
            let address = paths.filter({ $1.pendingProof?.id == id }).keys.min()
        else { return nil }
        paths[address]?.pendingProof = nil
        tunnelFailure.provenAt = now
        if address.isDirect { tunnelFailure.affectsUDP = false }
        return address
    }
}
