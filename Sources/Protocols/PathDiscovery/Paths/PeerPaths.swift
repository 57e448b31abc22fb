import Cryptography
import MeshBase
import NetAddress

/// The paths to one peer, and the one that packets take.
struct PeerPaths {
    /// By the address of the peer, or the virtual one that stands for it.
    var paths: [SocketAddress: Path] = [:]
    /// The path that packets take.
    var selected: SocketAddress?
    var reason = PathReason.unvalidated
    /// Where the peer may be, as it said itself or others did; oldest first.
    private(set) var candidates: [SocketAddress] = []
    /// What the peer signed that it does for others; see ``PathCapability``.
    var capabilities: UInt32 = 0
    /// Until then this node keeps the paths alive.
    private(set) var keepAliveUntil = BootInstant.zero
    /// Until then the peer is expected to keep its path to this node alive.
    private(set) var probedUntil = BootInstant.zero
    /// When the paths are looked at next; `nil` while nobody needs them.
    var nextCheck: BootInstant?
    /// The newest tunnel data in each direction.
    var lastSent: BootInstant?
    var lastReceived: BootInstant?

    /// The candidates of one punch request twice, and what others told.
    private static let candidateLimit = 40
    static let pathLimit = 48

    // MARK: - Who needs the paths

    mutating func keepAlive(until time: BootInstant) { keepAliveUntil = max(keepAliveUntil, time) }

    mutating func expectProbes(until time: BootInstant) { probedUntil = time }

    /// Whether one of the two ends keeps the paths alive.
    func isNeeded(at now: BootInstant) -> Bool { max(keepAliveUntil, probedUntil) > now }

    /// Has the paths looked at no later than `time`.
    mutating func check(by time: BootInstant) { nextCheck = earlier(nextCheck, time) }

    /// Schedules the next check after one at `now`, unless that one has asked for it sooner.
    mutating func scheduleCheck(at now: BootInstant, eagerInterval: Duration) {
        let isAwaiting = paths.values.contains { $0.oldestProbe != nil }
        let due =
            isAwaiting
            ? now + eagerInterval
            : isActive(at: now) ? now + eagerInterval * 2 : now.nextMultiple(of: .seconds(1))
        nextCheck = earlier(nextCheck.flatMap { $0 > now ? $0 : nil }, due)
    }

    /// Has a path probed at once, unless it was a moment ago.
    ///
    /// - Returns: false if it is not usable.
    mutating func requestProbe(of address: SocketAddress, at now: BootInstant) -> Bool {
        guard let path = paths[address], path.isUsable(at: now) else { return false }
        if sinceProbe(of: address, at: now) > path.answerTimeout {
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

    /// Forgets candidates and paths.
    mutating func removeAddresses(where isGone: (SocketAddress) -> Bool) {
        candidates.removeAll(where: isGone)
        for address in paths.keys where isGone(address) { paths[address] = nil }
    }

    /// Adds an unvalidated path, if need be in the place of one that is not usable.
    mutating func addPath(_ address: SocketAddress, at now: BootInstant) {
        guard paths[address] == nil else { return }
        if paths.count >= Self.pathLimit {
            let unusable = paths.filter { !$0.value.isUsable(at: now) && $0.key != selected }
            guard let victim = unusable.keys.min() else { return }
            paths[victim] = nil
        }
        paths[address] = Path()
    }

    /// Where authenticated packets came from by UDP, sorted.
    var provenAddresses: [SocketAddress] {
        paths.filter { !$0.key.isVirtual && $0.value.hasReceived }.keys.sorted()
    }

    // MARK: - State

    func hasUsablePath(at now: BootInstant) -> Bool {
        paths.values.contains { $0.isUsable(at: now) }
    }

    func hasUsableDirectPath(at now: BootInstant) -> Bool {
        paths.contains { $0.key.isDirect && $0.value.isUsable(at: now) }
    }

    func isUsable(_ address: SocketAddress, at now: BootInstant) -> Bool {
        paths[address]?.isUsable(at: now) == true
    }

    func isLive(_ address: SocketAddress, at now: BootInstant) -> Bool {
        paths[address]?.state(at: now) == .live
    }

    /// Whether the peer is reached through an extra socket.
    func usesExtraSocket(at now: BootInstant) -> Bool {
        paths.contains { $0.key.isExtraSocket && $0.value.isUsable(at: now) }
    }

    /// Whether a path answered within ``Path/validity``, even if it lost probes since.
    func hasAnsweredLately(at now: BootInstant) -> Bool {
        paths.values.contains { path in
            path.lastAnswer.map { now - $0 < Path.validity } ?? false
        }
    }

    /// How long ago a path was last probed; since the machine's boot if it never was.
    func sinceProbe(of address: SocketAddress, at now: BootInstant) -> Duration {
        now - (paths[address]?.lastProbe ?? .zero)
    }

    /// Data goes out. What idle members say to each other now and then is over after that time.
    func isActive(at now: BootInstant) -> Bool { now - (lastSent ?? .zero) < .seconds(3) }

    /// Data goes out, and nothing comes back.
    func isSilent(at now: BootInstant) -> Bool {
        guard let sent = lastSent, now - sent < .seconds(2) else { return false }
        let present = selected.flatMap { paths[$0] }
        let roundTrip: Duration = present?.roundTrip ?? .milliseconds(100)
        return sent > (lastReceived ?? .zero) + .milliseconds(400) + roundTrip * 2
    }

    // MARK: - Selection

    /// The best path now; `nil` when there is none at all.
    func bestPath(at now: BootInstant) -> (address: SocketAddress, reason: PathReason)? {
        PathSelector.choose(views(at: now), current: selected)
    }

    func views(at now: BootInstant) -> [PathView] {
        paths.map { address, path in
            PathView(
                address, path.state(at: now), isSuperseded: isSuperseded(path, at: address, now),
                roundTrip: path.roundTrip, lost: path.lost, probed: path.probed,
                hasReceived: path.hasReceived)
        }.sorted { $0.address < $1.address }
    }

    /// Whether the peer seems to have moved away from a usable path: others answer, and this one lost
    /// all probes but one that it may lose, or a single one that was sent before a path of the same
    /// kind answered.
    private func isSuperseded(_ path: Path, at address: SocketAddress, _ now: BootInstant) -> Bool {
        guard path.lostInARow > 0 || path.isAnswerLate(at: now) else { return false }
        return paths.contains { other, rival in
            guard other != address, rival.state(at: now) == .live, let answered = rival.lastAnswer
            else { return false }
            if path.isAboutToBreak { return true }
            guard other.isDirect == address.isDirect else { return false }
            return answered >= path.oldestProbe ?? .distantFuture || path.lostInARow > 0
        }
    }

    func fingerprint(into hash: inout Fingerprint) {
        hash.mix(selected?.description ?? "-")
        hash.mix(keepAliveUntil)
        hash.mix(probedUntil)
        hash.mix(nextCheck)
        for candidate in candidates { hash.mix(candidate.description) }
        for (address, path) in paths.sorted(by: { $0.key < $1.key }) {
            hash.mix(address.description)
            path.fingerprint(into: &hash)
        }
    }
}

extension PeerPaths: HasDeadline {
    var deadline: BootInstant? { mutating get { nextCheck } }
}

/// What a member's signed capability bits mean.
package enum PathCapability {
    /// Forwards datagrams between other members.
    package static let relays: UInt32 = 1 << 1
    /// Was told to guess ports where two NATs leave nothing else.
    package static let guessesPorts: UInt32 = 1 << 2
    /// Exchanges identity claims with a twin, and concedes if it is outranked.
    package static let sendsClaims: UInt32 = 1 << 6
}
