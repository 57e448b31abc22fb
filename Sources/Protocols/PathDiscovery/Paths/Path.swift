import MeshBase

/// The state of a path. See docs/development/protocols/paths.md for the transitions.
package enum PathState: Hashable, Sendable {
    /// No probe has had a response yet.
    case unvalidated
    /// The last probe got a response.
    case live
    /// The last probes were lost, but too few to declare the path broken.
    case doubtful
    /// The last response is more than 65 s old, so a NAT mapping may have expired.
    case stale
    /// Lost too many probes in a row.
    case broken
    /// May respond to probes, but has not carried the tunnel's packets; see ``TunnelFailure``.
    case filtered

    /// Whether the path can carry traffic.
    var isUsable: Bool {
        switch self {
        case .live, .doubtful: true
        case .unvalidated, .stale, .broken, .filtered: false
        }
    }
}

/// One measurement of a path's RTT.
package struct RoundTripSample: Hashable, Sendable {
    package let value: Duration
    package let measuredAt: BootInstant
}

/// One path to a peer: a remote address and its probe history.
struct Path {
    /// A probe that awaits a response.
    private struct Probe {
        let id: UInt64
        let sentAt: BootInstant
    }

    /// The RTT, smoothed over about eight samples; `nil` before the first response.
    private(set) var roundTrip: Duration?
    /// The newest measurement. On an idle path, ``roundTrip`` takes minutes to follow a change.
    private(set) var lastSample: RoundTripSample?
    /// The lowest RTT just after the path became usable. It then stays fixed, so that neither load
    /// nor one lucky sample changes the relay later.
    private(set) var baseRoundTrip: Duration?
    private var usableSince: BootInstant = .zero
    private(set) var lastResponse: BootInstant?
    private(set) var lastProbe: BootInstant?
    /// When the failure detector last sent a message on this path.
    var lastMessageSent: BootInstant = .zero
    /// When an authenticated packet from the peer was last reported on this path.
    private(set) var lastReceived: BootInstant?
    /// Set while the path is not used, because it has yet to carry a packet of the tunnel.
    var pendingProof: TunnelProof?
    var detour: Detour?
    var isDetour: Bool { detour != nil }
    /// Whether this node tried the path because its preferred uplink did not work.
    var isFailover: Bool = false
    /// Probes lost since the last response.
    private(set) var consecutiveLosses = 0
    /// One bit per recent probe, with the newest in the lowest bit. A set bit means lost.
    private var history: UInt16 = 0
    /// How many probes ``history`` holds.
    private(set) var probed = 0
    /// The minimum ``responseTimeout``.
    var minimumTimeout = Duration.zero
    /// Probes that have not timed out yet, oldest first.
    private var outstanding: [Probe] = []
    /// Probes that timed out but may still get a late response, oldest first.
    private var late: [Probe] = []

    /// Responses later than this are ignored.
    private static let lateLimit = Duration.seconds(10)
    private static let probeLimit = 8
    /// How long ``baseRoundTrip`` is measured: two probes of an idle path.
    private static let baseWindow: Duration = .seconds(30)
    /// Allows for two lost probes on an idle path.
    static let validity = Duration.seconds(65)

    /// Only a probe measures the RTT, and shows that the path also works towards the peer.
    private static let postponementLimit: Duration = .seconds(240)

    /// A relayed probe crosses twice as many links, so more of them are lost by chance.
    private let minimumLossLimit: Int

    init(isRelayed: Bool) { minimumLossLimit = isRelayed ? 5 : 3 }

    // MARK: - State

    var hasReceived: Bool { lastReceived != nil }

    func state(at now: BootInstant) -> PathState {
        pendingProof == nil ? probeState(at: now) : .filtered
    }

    /// The state as far as the probes outside the tunnel show it.
    func probeState(at now: BootInstant) -> PathState {
        guard let lastResponse else { return .unvalidated }
        if consecutiveLosses >= lossLimit { return .broken }
        if now - lastResponse >= Self.validity { return .stale }
        return consecutiveLosses == 0 ? .live : .doubtful
    }

    func isUsable(at now: BootInstant) -> Bool { state(at: now).isUsable }

    /// The number of consecutive losses that breaks the path, which is higher on a lossy path. At
    /// 33% loss, a working path loses three in a row every minute.
    private var lossLimit: Int {
        minimumLossLimit + (history >> consecutiveLosses).nonzeroBitCount / 2
    }

    var isBroken: Bool { lastResponse != nil && consecutiveLosses >= lossLimit }

    /// Whether the path has responded and has not broken since. One that never responded cannot break.
    var isIntact: Bool { lastResponse != nil && !isBroken }

    /// The number of losses among the last ``probed`` probes.
    var lost: Int { history.nonzeroBitCount }

    // MARK: - Events

    mutating func recordPacket(at now: BootInstant) { lastReceived = now }

    /// Lets a message from the peer replace the next probe of a live path.
    mutating func postponeProbe(at now: BootInstant) {
        guard state(at: now) == .live, outstanding.isEmpty, let lastProbe,
            now - lastProbe < Self.postponementLimit
        else { return }
        lastResponse = now
    }

    mutating func recordProbe(_ id: UInt64, at now: BootInstant) {
        if outstanding.count == Self.probeLimit { outstanding.removeFirst() }
        outstanding.append(Probe(id: id, sentAt: now))
        lastProbe = now
    }

    /// Makes a probe due immediately, regardless of when the last one was sent.
    mutating func requestProbe() { lastProbe = nil }

    func hasExpiredProbe(at now: BootInstant) -> Bool {
        oldestProbe.map { now - $0 >= responseTimeout } ?? false
    }

    /// Counts timed-out probes as lost.
    ///
    /// - Returns: whether the path broke as a result.
    mutating func expireProbes(at now: BootInstant) -> Bool {
        let wasIntact = isIntact
        late.removeAll { now - $0.sentAt >= Self.lateLimit }
        while let first = outstanding.first, now - first.sentAt >= responseTimeout {
            outstanding.removeFirst()
            if late.count == Self.probeLimit { late.removeFirst() }
            late.append(first)
            consecutiveLosses += 1
            record(isLost: true)
        }
        return wasIntact && consecutiveLosses >= lossLimit
    }

    /// Whether a response to this probe would still be accepted.
    func awaits(_ id: UInt64, at now: BootInstant) -> Bool {
        outstanding.contains { $0.id == id }
            || late.contains { $0.id == id && now - $0.sentAt < Self.lateLimit }
    }

    /// Records the response to a probe, which makes the path live.
    ///
    /// - Returns: `false` if the probe is unknown or too old.
    mutating func recordResponse(to id: UInt64, at now: BootInstant) -> Bool {
        if let index = late.firstIndex(where: { $0.id == id }) {
            // The RTT has grown beyond the timeout. Without this update, every response would count
            // as lost and cause more probes, slowing a busy machine further.
            let sample = now - late[index].sentAt
            guard sample < Self.lateLimit else { return false }
            roundTrip = max(roundTrip ?? .zero, sample)
            late.removeFirst(index + 1)
            // Undo the most recent loss, since this probe was only late.
            history &= history &- 1
            validate(at: now, roundTrip: sample)
            return true
        }
        guard let index = outstanding.firstIndex(where: { $0.id == id }) else { return false }
        let sample = now - outstanding[index].sentAt
        roundTrip =
            roundTrip.map { usual in
                // Converge quickly after a latency spike, since a high estimate delays loss
                // detection.
                sample * 2 < usual ? (usual + sample * 3) / 4 : (usual * 7 + sample) / 8
            } ?? sample
        outstanding.removeFirst(index + 1)
        validate(at: now, roundTrip: sample)
        record(isLost: false)
        return true
    }

    /// Makes the path live on any proof that the peer is reachable on it.
    ///
    /// - Parameter measured: the RTT, if known. It is used until the first probe response.
    mutating func validate(at now: BootInstant, roundTrip measured: Duration? = nil) {
        // Losses from before validation or during an outage do not reflect the loss rate.
        if !probeState(at: now).isUsable {
            baseRoundTrip = nil
            usableSince = now
            history >>= consecutiveLosses
            probed = max(probed - consecutiveLosses, 0)
        }
        consecutiveLosses = 0
        lastResponse = now
        lastReceived = now
        if roundTrip == nil { roundTrip = measured }
        guard let measured else { return }
        lastSample = RoundTripSample(value: measured, measuredAt: now)
        guard baseRoundTrip == nil || now - usableSince < Self.baseWindow else { return }
        baseRoundTrip = min(baseRoundTrip ?? measured, measured)
    }

    private mutating func record(isLost: Bool) {
        history = history << 1 | (isLost ? 1 : 0)
        probed = min(probed + 1, UInt16.bitWidth)
    }

    // MARK: - Timing

    private var estimate: Duration { roundTrip ?? .milliseconds(300) }

    /// The time after which a probe without a response counts as lost.
    var responseTimeout: Duration {
        max(min(max(estimate * 3, .milliseconds(200)), .seconds(2)), minimumTimeout)
    }

    /// The delay after a lost probe: short, but not while half of the responses may be in flight.
    var retryInterval: Duration { max(.milliseconds(150), responseTimeout / 2) }

    /// Returns the probe interval of a broken selected path, which grows with the length of the
    /// outage.
    func recheckInterval(at now: BootInstant) -> Duration {
        min(max((now - (lastResponse ?? now)) / 10, .seconds(2)), PeerPaths.idleInterval)
    }

    /// When the first outstanding probe was sent.
    var oldestProbe: BootInstant? { outstanding.first?.sentAt }

    /// Whether the oldest outstanding probe has waited well beyond the usual RTT.
    func isResponseOverdue(at now: BootInstant) -> Bool {
        guard let oldestProbe else { return false }
        return now - oldestProbe >= max(estimate * 3 / 2 + .milliseconds(50), minimumTimeout)
    }
}
