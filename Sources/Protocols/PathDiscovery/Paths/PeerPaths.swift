import Cryptography
import MeshBase
import NetAddress

/// The paths to one peer, and the selected one.
struct PeerPaths {
    /// Keyed by the peer's real or virtual address.
    var paths: [SocketAddress: Path] = [:]
    /// The path that carries traffic.
    var selected: SocketAddress?
    var reason = PathReason.unvalidated
    /// Candidate addresses from the peer or from other members, oldest first.
    private(set) var candidates: [SocketAddress] = []
    /// The peer's signed capabilities; see ``PathCapability``.
    var capabilities: UInt32 = 0
    /// Whether a hello or a welcome has reported the capabilities and cipher suites in this run.
    var isIntroduced = false
    /// When the peer last proved that it has restarted.
    var restartedAt: BootInstant?
    /// The path from which the peer sends relay frames, if that is not the selected one.
    var relaySource: SocketAddress?
    /// The relay that the peer has published.
    var homeRelay: NodeID?
    /// The path for relay frames to and from the peer, because relays cannot be chained.
    private(set) var unrelayedPath: SocketAddress?
    /// The path of the peer's last reported packet.
    var lastSource: SocketAddress?
    /// When the peer last moved from the selected relay to another one.
    var relayLeftAt: BootInstant = .zero
    /// This node keeps the paths alive until this time.
    private(set) var keepAliveUntil = BootInstant.zero
    /// The peer is expected to keep its path to this node alive until this time.
    private(set) var probedUntil = BootInstant.zero
    /// When to check the paths next; `nil` while they are not needed.
    var nextCheck: BootInstant?
    /// When tunnel data was last sent and received.
    var lastSent: BootInstant?
    var lastReceived: BootInstant?
    /// When tunnel data was first sent after a pause.
    var activeSince: BootInstant = .zero
    /// When urgent data was last sent, and whether some is waiting for a session.
    var urgent: (sent: BootInstant?, isQueued: Bool) = (nil, false)

    var tunnelFailure: TunnelFailure = TunnelFailure()
    var fallbacks: FallbackHistory = FallbackHistory()

    /// When this node began to need the paths, if it has not stopped since.
    private(set) var neededSince = BootInstant.zero

    /// Enough for two punch requests, plus addresses from other members.
    private static let candidateLimit = 40
    static let pathLimit = 48
    private static let activeWindow = Duration.seconds(3)
    private static let sustainedTime: Duration = .seconds(5)

    // MARK: - Keepalive and scheduling

    mutating func keepAlive(for span: Duration, at now: BootInstant) {
        if keepAliveUntil <= now { neededSince = now }
        keepAliveUntil = max(keepAliveUntil, now + span)
    }

    mutating func expectProbes(until time: BootInstant) { probedUntil = time }

    /// Whether either node is keeping the paths alive.
    func isNeeded(at now: BootInstant) -> Bool { max(keepAliveUntil, probedUntil) > now }

    /// Schedules a check no later than `time`.
    mutating func check(by time: BootInstant) { nextCheck = earlier(nextCheck, time) }

    /// Schedules the check that follows the one at `now`, unless an earlier one is already set.
    ///
    /// - Parameter nextProbe: when the next probe is due if no data is sent.
    mutating func scheduleCheck(
        at now: BootInstant, nextProbe: BootInstant?, fastCheckInterval: Duration
    ) {
        var due = now.nextMultiple(of: .seconds(1))
        let hasLongTimeouts = paths.values.allSatisfy { $0.minimumTimeout > .zero }
        if paths.values.contains(where: { $0.oldestProbe != nil }) {
            due = hasLongTimeouts && !isStalled(at: now) ? due : now + fastCheckInterval
        } else if isActive(at: now) {
            due = now + fastCheckInterval * 2
        } else if let nextProbe, let selected, !selected.isVirtual,
            isLive(selected, at: now)
        {
            due = max(due, min(nextProbe, keepAliveUntil).nextMultiple(of: .seconds(1)))
        }
        nextCheck = earlier(nextCheck.flatMap { $0 > now ? $0 : nil }, due)
    }

    /// Requests an immediate probe of a path, unless one was just sent.
    ///
    /// - Returns: `false` if the path is not usable.
    mutating func requestProbe(of address: SocketAddress, at now: BootInstant) -> Bool {
        guard let path = paths[address], path.isUsable(at: now) else { return false }
        if timeSinceProbe(of: address, at: now) > path.responseTimeout {
            paths[address]?.requestProbe()
            nextCheck = now
        }
        return true
    }

    // MARK: - Addresses

    /// - Returns: whether one of the addresses is new.
    mutating func addCandidates(_ addresses: [SocketAddress]) -> Bool {
        var isNew = false
        for address in addresses where address.isUsableCandidate {
            guard !candidates.contains(address) else { continue }
            candidates.append(address)
            isNew = true
        }
        if candidates.count > Self.candidateLimit {
            candidates.removeFirst(candidates.count - Self.candidateLimit)
        }
        return isNew
    }

    /// Removes the matching candidates and paths.
    mutating func removeAddresses(where isGone: (SocketAddress) -> Bool) {
        candidates.removeAll(where: isGone)
        for address in paths.keys where isGone(address) { paths[address] = nil }
    }

    /// Removes the dozens of paths that failed hole punching leaves, which would slow every check.
    mutating func removeSilentPaths() {
        paths = paths.filter {
            $1.hasReceived || $0.isVirtual || $0 == selected || $0 == selected?.routed
        }
    }

    /// Adds an unvalidated path, evicting an unusable one if the table is full.
    mutating func addPath(_ address: SocketAddress, at now: BootInstant) {
        guard paths[address] == nil else { return }
        if paths.count >= Self.pathLimit {
            let unusable = paths.filter { !$0.value.isUsable(at: now) && $0.key != selected }
            guard let victim = unusable.keys.min() else { return }
            paths[victim] = nil
        }
        var path = Path(isRelayed: address.isRelayed)
        if address.isDirect, tunnelFailure.affectsUDP { path.pendingProof = TunnelProof() }
        paths[address] = path
    }

    /// The UDP addresses from which authenticated packets have arrived, sorted.
    var provenAddresses: [SocketAddress] {
        paths.filter { !$0.key.isVirtual && $0.value.hasReceived }.keys.sorted()
    }

    // MARK: - State

    func hasUsablePath(at now: BootInstant) -> Bool {
        paths.values.contains { $0.isUsable(at: now) }
    }

    /// Whether no path works, and one has lost more probes than chance explains.
    func isDown(at now: BootInstant) -> Bool {
        paths.values.contains { $0.consecutiveLosses > 1 }
            && !paths.values.contains { $0.isUsable(at: now) && $0.consecutiveLosses <= 1 }
    }

    /// Whether hole punching has nothing left to improve.
    func hasUsableDirectPath(at now: BootInstant) -> Bool {
        paths.contains { $0.key.isDirect && !$0.value.isDetour && $0.value.isUsable(at: now) }
    }

    /// Whether the selected path leads directly through another VPN, and works.
    func usesAnotherVPN(at now: BootInstant) -> Bool {
        guard let selected, selected.isDirect else { return false }
        return paths[selected]?.detour == .anotherVPN && isLive(selected, at: now)
    }

    func isUsable(_ address: SocketAddress, at now: BootInstant) -> Bool {
        paths[address]?.isUsable(at: now) == true
    }

    func isLive(_ address: SocketAddress, at now: BootInstant) -> Bool {
        paths[address]?.state(at: now) == .live
    }

    /// Whether the peer is reached through an extra socket. A path that only the peer probes goes
    /// stale here, and the peer's next probe revalidates it. The peer may use it for its relay
    /// channels although this node has selected another.
    func usesExtraSocket(at now: BootInstant) -> Bool {
        paths.contains { address, path in
            guard address.isExtraSocket else { return false }
            let isProbed = (address == selected || address == unrelayedPath) && probedUntil > now
            return path.isUsable(at: now) || isProbed && path.state(at: now) == .stale
        }
    }

    /// Whether any path responded within ``Path/validity``, even if it has lost probes since.
    func hasRespondedRecently(at now: BootInstant) -> Bool {
        paths.values.contains { path in
            path.lastResponse.map { now - $0 < Path.validity } ?? false
        }
    }

    func hasResponded(since time: BootInstant, acceptsRelay: Bool) -> Bool {
        paths.contains { (acceptsRelay || !$0.isRelayed) && $1.lastResponse ?? .zero > time }
    }

    /// Returns the time since a path was last probed, or since boot if it never was.
    func timeSinceProbe(of address: SocketAddress, at now: BootInstant) -> Duration {
        now - (paths[address]?.lastProbe ?? .zero)
    }

    /// Whether data is being sent. The occasional exchanges of idle members finish within this
    /// window.
    func isActive(at now: BootInstant) -> Bool { now - (lastSent ?? .zero) < Self.activeWindow }

    /// Whether data has been sent for longer than a request and its response take.
    func hasSustainedTraffic(at now: BootInstant) -> Bool {
        isActive(at: now) && (lastSent ?? .zero) - activeSince >= Self.sustainedTime
    }

    /// Whether data is being sent and nothing is received.
    func isSilent(at now: BootInstant) -> Bool {
        guard let sent = lastSent, now - sent < .seconds(2) else { return false }
        let present = selected.flatMap { paths[$0] }
        let roundTrip: Duration = present?.roundTrip ?? .milliseconds(100)
        return sent > (lastReceived ?? .zero) + .milliseconds(400) + roundTrip * 2
    }

    /// Whether urgent data seems not to reach the peer: it is queued, gets no response, or takes a
    /// direct path that the peer has left.
    func isStalled(at now: BootInstant) -> Bool {
        if urgent.isQueued { return true }
        guard let sent = urgent.sent, now - sent < Self.activeWindow else { return false }
        return isSilent(at: now) || selected?.isDirect == true && lastSource?.isDirect == false
    }

    // MARK: - Selection

    /// Returns the best path, or `nil` if there are no paths.
    func bestPath(at now: BootInstant) -> (address: SocketAddress, reason: PathReason)? {
        if let address = filteredPathToRetry(at: now) { return (address, .unvalidated) }
        return PathSelector.choose(snapshots(at: now), current: selected)
    }

    func snapshots(at now: BootInstant) -> [PathSnapshot] {
        paths.map { address, path in
            PathSnapshot(
                address, path.state(at: now), isSuperseded: isSuperseded(path, at: address, now),
                roundTrip: path.roundTrip, lost: path.lost, probed: path.probed,
                hasReceived: path.hasReceived, lastSample: path.lastSample,
                baseRoundTrip: path.baseRoundTrip, detour: path.detour)
        }
    }

    /// Whether the peer appears to have moved: this direct path missed a probe, and another direct
    /// path has responded since. A relay must also have been left by the peer, because its probes
    /// are often lost by chance.
    private func isSuperseded(_ path: Path, at address: SocketAddress, _ now: BootInstant) -> Bool {
        if address.isRelayed {
            guard path.consecutiveLosses > 0, path.lastResponse ?? .zero < relayLeftAt,
                let lastSource
            else { return false }
            return isLive(lastSource, at: now)
        }
        guard address.isDirect, path.consecutiveLosses > 0 || path.isResponseOverdue(at: now),
            let since = path.consecutiveLosses > 0 ? path.lastResponse : path.oldestProbe
        else { return false }
        return paths.contains { other, rival in
            other != address && other.isDirect && rival.state(at: now) == .live
                && rival.lastResponse ?? .zero >= since && (path.isDetour || !rival.isDetour)
        }
    }

    /// - Returns: whether ``unrelayedPath`` has changed.
    mutating func selectUnrelayedPath() -> Bool {
        let former = unrelayedPath
        unrelayedPath = bestUnrelayedPath
        return unrelayedPath != former
    }

    private var bestUnrelayedPath: SocketAddress? {
        // A late packet adds the path of a closed stream again.
        if let relaySource, paths[relaySource]?.isIntact == true { return relaySource }
        guard selected?.isRelayed == true else { return selected }
        // A peer that ignores probes to leave a filtered path still relays on it.
        return lastToRespond { !$0.isRelayed && !$1.isBroken }
            ?? unrelayedPath.flatMap { $0.isVirtual || paths[$0] == nil ? nil : $0 }
    }

    /// Returns the matching path that has the most recent response.
    func lastToRespond(where matches: (SocketAddress, Path) -> Bool) -> SocketAddress? {
        paths.compactMap { address, path in
            matches(address, path) ? path.lastResponse.map { ($0, address) } : nil
        }.max(by: <)?.1
    }
}

extension PeerPaths: HasDeadline {
    var deadline: BootInstant? { mutating get { nextCheck } }
}

/// The signed capability bits of a member.
package enum PathCapability {
    /// Forwards datagrams between other members.
    package static let relays: UInt32 = 1 << 1
    /// Port guessing is enabled, as the last resort between two NATs.
    package static let guessesPorts: UInt32 = 1 << 2
    /// Pays for its traffic. It sends the keepalives that it needs, and expects none in return.
    package static let isMetered: UInt32 = 1 << 13
}
