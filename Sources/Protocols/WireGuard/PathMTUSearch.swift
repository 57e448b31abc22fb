import MeshBase

/// An action requested by a ``PathMTUSearch``.
package enum PathMTUAction: Hashable, Sendable {
    /// Send an unfragmentable probe with a UDP payload of `size` bytes, and report the peer's
    /// acknowledgment of `number`.
    case probe(size: Int, number: UInt32)
    /// ``PathMTUSearch/limit`` changed to this value.
    case limitChanged(Int)
    /// The path lost even the probes of ``PathMTUSearch/minimum``.
    case unusable
}

/// Discovers the path MTU to one peer and detects when it shrinks (RFC 8899). It uses probes only
/// and ignores ICMP.
///
///     begin -> probe the full size, then the base size, then the minimum, until one is acknowledged
///           -> binary search upwards to within 16 bytes, idle
///     idle  -> traffic for 15 s: probe the current size -> lost: black hole, try the smaller sizes
///           -> after 10 minutes below the full size: probe the full size again
package struct PathMTUSearch: Sendable {
    /// The UDP payload of the IPv6 minimum link MTU (RFC 8200 section 5). Few paths carry less.
    package static let base = 1280 - 40 - 8
    /// The size of a relayed hello, without which no tunnel can start.
    package static let smallest = 820
    /// The search stops within this many bytes, where further probes would gain too little.
    static let precision = 16
    /// Consecutive losses after which a size is considered too large (MAX_PROBES, RFC 8899 section
    /// 5.1.2).
    static let maximumProbes = 3
    /// The same for ``minimum``, whose loss disqualifies the path.
    static let maximumLastProbes = 10
    private static let probeTimeouts: ClosedRange<Duration> = .milliseconds(500) ... .seconds(3)
    /// PMTU_RAISE_TIMER, RFC 8899 section 5.1.1.
    static let raiseInterval = Duration.seconds(600)
    static let checkInterval = Duration.seconds(15)
    /// The traffic, in full-size datagrams, that triggers a check. Idle paths are not probed.
    static let checkThreshold: UInt64 = 4

    /// The largest UDP payload to send unfragmented, in bytes. It starts at the full size, because
    /// the network may still fragment datagrams.
    package private(set) var limit: Int
    private let full: Int
    private var phase = Phase.waiting
    private var nextNumber: UInt32 = 1
    private var raiseAt: BootInstant?
    private var sentBefore: UInt64 = 0
    /// The sizes that this search has given up, largest first. On a slow path, they were only late.
    private var timedOut: [Probe] = []
    /// Half of the last round trip, so that the first of three probes has time for its response.
    private var probeTimeout: Duration = Self.probeTimeouts.lowerBound

    private enum Phase: Sendable {
        /// No path is known.
        case waiting
        case probing(Probe)
        case resting(checkAt: BootInstant)
    }

    /// The probes of one size.
    private struct Probe: Sendable {
        let size: Int
        /// The largest size that this search has confirmed.
        let low: Int?
        /// The largest size that may still pass.
        let high: Int
        let firstNumber: UInt32
        let firstSent: BootInstant
        var sent: Int = 0
        var until: BootInstant = .zero

        func includes(_ number: UInt32) -> Bool { number &- firstNumber < sent }
    }

    /// - Parameter full: The UDP payload size for a packet of the interface MTU.
    package init(full: Int) {
        self.full = full
        limit = full
    }

    /// The smallest useful size: it also lets two fragments hold the largest packet.
    package var minimum: Int {
        let packet = full - SessionHandle.overhead
        let half = (packet + 1) / 2 + Fragment.headerCount + SessionHandle.overhead
        return min(max(half, Self.smallest), Self.base)
    }

    /// Starts a search on a new or changed path.
    package mutating func begin(at now: BootInstant, into actions: inout [PathMTUAction]) {
        guard full > PathMTUSearch.base else { return }
        (raiseAt, timedOut) = (nil, [])
        probe(full, low: nil, high: full, at: now, into: &actions)
    }

    /// Stops the search because the path is gone.
    package mutating func end() {
        (phase, timedOut) = (.waiting, [])
    }

    /// Continues with the known limit after an idle period without a session.
    package mutating func resume(at now: BootInstant) {
        guard full > PathMTUSearch.base else { return }
        raiseAt = limit < full ? now + PathMTUSearch.raiseInterval : nil
        phase = .resting(checkAt: now + PathMTUSearch.checkInterval)
    }

    /// Handles a probe acknowledgment. Unknown probe numbers are ignored.
    package mutating func receive(
        answerTo number: UInt32, at now: BootInstant, into actions: inout [PathMTUAction]
    ) {
        var probes = timedOut
        if case .probing(let current) = phase { probes.append(current) }
        guard let probe = probes.first(where: { $0.includes(number) }) else { return }
        if number == probe.firstNumber {
            let range = Self.probeTimeouts
            probeTimeout = min(max((now - probe.firstSent) / 2, range.lowerBound), range.upperBound)
        }
        // If small probes were lost too, an outage explains the earlier losses.
        guard probe.size != minimum || number == probe.firstNumber else {
            return begin(at: now, into: &actions)
        }
        timedOut.removeAll { $0.size <= probe.size }
        use(probe.size, into: &actions)
        narrow(low: probe.size, high: probe.high, at: now, into: &actions)
    }

    /// - Parameter bytesSent: The total bytes sent to the peer.
    package mutating func timeout(
        at now: BootInstant, bytesSent: UInt64, into actions: inout [PathMTUAction]
    ) {
        switch phase {
        case .waiting: return
        case .probing(let probe):
            guard probe.until <= now else { return }
            if probe.sent < (probe.size == minimum ? Self.maximumLastProbes : Self.maximumProbes) {
                send(probe, at: now, into: &actions)
            } else if let low = probe.low {
                timedOut.append(probe)
                narrow(low: low, high: probe.size - 1, at: now, into: &actions)
            } else if probe.size > minimum {
                timedOut.append(probe)
                // A dead path also loses every probe, so a size below the base needs proof.
                use(min(limit, Self.base), into: &actions)
                let next = probe.size > Self.base ? Self.base : minimum
                // A short outage may have lost the probes, so the full size stays a candidate.
                let high = probe.size == full ? full : probe.size - 1
                self.probe(next, low: nil, high: high, at: now, into: &actions)
            } else {
                sentBefore = bytesSent
                actions.append(.unusable)
                rest(at: now)
            }
        case .resting(let checkAt):
            if let raiseAt, raiseAt <= now {
                (self.raiseAt, timedOut) = (nil, [])
                probe(full, low: limit, high: full, at: now, into: &actions)
            } else if checkAt <= now {
                timedOut = []
                let fresh = bytesSent &- sentBefore
                sentBefore = bytesSent
                guard fresh > PathMTUSearch.checkThreshold * UInt64(full) else {
                    phase = .resting(checkAt: now + PathMTUSearch.checkInterval)
                    return
                }
                probe(limit, low: nil, high: limit, at: now, into: &actions)
            }
        }
    }

    package var deadline: BootInstant? {
        switch phase {
        case .waiting: nil
        case .probing(let probe): probe.until
        case .resting(let checkAt): min(checkAt, raiseAt ?? checkAt)
        }
    }

    /// Probes midway between the confirmed `low` and the upper bound `high`, or ends the search.
    private mutating func narrow(
        low: Int, high: Int, at now: BootInstant, into actions: inout [PathMTUAction]
    ) {
        if high - low >= PathMTUSearch.precision {
            probe(low + (high - low + 1) / 2, low: low, high: high, at: now, into: &actions)
        } else if high == full, low < full {
            probe(full, low: low, high: full, at: now, into: &actions)
        } else {
            rest(at: now)
        }
    }

    private mutating func rest(at now: BootInstant) {
        if limit < full, raiseAt == nil { raiseAt = now + PathMTUSearch.raiseInterval }
        phase = .resting(checkAt: now + PathMTUSearch.checkInterval)
    }

    private mutating func probe(
        _ size: Int, low: Int?, high: Int, at now: BootInstant, into actions: inout [PathMTUAction]
    ) {
        let probe = Probe(size: size, low: low, high: high, firstNumber: nextNumber, firstSent: now)
        send(probe, at: now, into: &actions)
    }

    private mutating func send(
        _ probe: Probe, at now: BootInstant, into actions: inout [PathMTUAction]
    ) {
        var probe = probe
        probe.sent += 1
        probe.until = now + probeTimeout
        phase = .probing(probe)
        actions.append(.probe(size: probe.size, number: nextNumber))
        nextNumber &+= 1
    }

    private mutating func use(_ size: Int, into actions: inout [PathMTUAction]) {
        guard size != limit else { return }
        limit = size
        actions.append(.limitChanged(size))
    }
}
