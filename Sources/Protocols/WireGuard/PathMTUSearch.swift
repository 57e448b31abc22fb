import MeshBase

/// An action requested by a ``PathMTUSearch``.
package enum PathMTUAction: Hashable, Sendable {
    /// Send an unfragmentable probe with a UDP payload of `size` bytes, and report the peer's
    /// acknowledgment of `number`.
    case probe(size: Int, number: UInt32)
    /// ``PathMTUSearch/limit`` changed to this value.
    case limitChanged(Int)
}

/// Discovers the path MTU to one peer and detects when it shrinks (RFC 8899). It uses probes only
/// and ignores ICMP.
///
///     begin -> probe the full size -> acknowledged: idle
///                                  -> lost: use the base size, binary search to within 16
///                                     bytes, idle
///     idle  -> traffic for 15 s: probe the current size -> lost: black hole, restart at the base
///           -> after 10 minutes below the full size: probe the full size again
package struct PathMTUSearch: Sendable {
    /// The UDP payload of the IPv6 minimum link MTU: every path carries it (RFC 8200 section 5).
    package static let base = 1280 - 40 - 8
    /// The search stops within this many bytes, where further probes would gain too little.
    static let precision = 16
    /// Consecutive losses after which a size is considered too large (MAX_PROBES, RFC 8899 section
    /// 5.1.2).
    static let maximumProbes = 3
    static let probeTimeout = Duration.milliseconds(500)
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

    private enum Phase: Sendable {
        /// No path is known.
        case waiting
        /// Probing `size`, which is above the confirmed `low` and at most `high`. `first` is the
        /// number of its first probe.
        case probing(size: Int, low: Int, high: Int, first: UInt32, sent: Int, until: BootInstant)
        case resting(checkAt: BootInstant)
    }

    /// - Parameter full: The UDP payload size for a packet of the interface MTU.
    package init(full: Int) {
        self.full = full
        limit = full
    }

    /// Starts a search on a new or changed path.
    package mutating func begin(at now: BootInstant, into actions: inout [PathMTUAction]) {
        guard full > PathMTUSearch.base else { return }
        raiseAt = nil
        probe(full, low: PathMTUSearch.base, high: full, at: now, into: &actions)
    }

    /// Stops the search because the path is gone.
    package mutating func end() {
        phase = .waiting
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
        guard case .probing(let size, _, let high, let first, _, _) = phase, number >= first,
            number < nextNumber
        else { return }
        use(size, into: &actions)
        narrow(low: size, high: high, at: now, into: &actions)
    }

    /// - Parameter bytesSent: The total bytes sent to the peer.
    package mutating func timeout(
        at now: BootInstant, bytesSent: UInt64, into actions: inout [PathMTUAction]
    ) {
        switch phase {
        case .waiting: return
        case .probing(let size, let low, let high, let first, let sent, let until):
            guard until <= now else { return }
            if sent < PathMTUSearch.maximumProbes {
                send(
                    .probing(
                        size: size, low: low, high: high, first: first, sent: sent + 1,
                        until: now + PathMTUSearch.probeTimeout), size, into: &actions)
            } else if size <= limit {
                // The current size no longer works, or never did.
                use(min(PathMTUSearch.base, size), into: &actions)
                narrow(low: PathMTUSearch.base, high: size - 1, at: now, into: &actions)
            } else {
                narrow(low: low, high: size - 1, at: now, into: &actions)
            }
        case .resting(let checkAt):
            if let raiseAt, raiseAt <= now {
                self.raiseAt = nil
                probe(full, low: limit, high: full, at: now, into: &actions)
            } else if checkAt <= now {
                let fresh = bytesSent &- sentBefore
                sentBefore = bytesSent
                guard limit > PathMTUSearch.base,
                    fresh > PathMTUSearch.checkThreshold * UInt64(full)
                else {
                    phase = .resting(checkAt: now + PathMTUSearch.checkInterval)
                    return
                }
                probe(limit, low: PathMTUSearch.base, high: limit, at: now, into: &actions)
            }
        }
    }

    package var deadline: BootInstant? {
        switch phase {
        case .waiting: nil
        case .probing(_, _, _, _, _, let until): until
        case .resting(let checkAt): min(checkAt, raiseAt ?? checkAt)
        }
    }

    /// Probes midway between the confirmed `low` and the upper bound `high`, or ends the search.
    private mutating func narrow(
        low: Int, high: Int, at now: BootInstant, into actions: inout [PathMTUAction]
    ) {
        if high - low >= PathMTUSearch.precision {
            probe(low + (high - low + 1) / 2, low: low, high: high, at: now, into: &actions)
            return
        }
        if limit < full, raiseAt == nil { raiseAt = now + PathMTUSearch.raiseInterval }
        phase = .resting(checkAt: now + PathMTUSearch.checkInterval)
    }

    private mutating func probe(
        _ size: Int, low: Int, high: Int, at now: BootInstant, into actions: inout [PathMTUAction]
    ) {
        send(
            .probing(
                size: size, low: low, high: high, first: nextNumber, sent: 1,
                until: now + PathMTUSearch.probeTimeout), size, into: &actions)
    }

    private mutating func send(_ next: Phase, _ size: Int, into actions: inout [PathMTUAction]) {
        phase = next
        actions.append(.probe(size: size, number: nextNumber))
        nextNumber &+= 1
    }

    private mutating func use(_ size: Int, into actions: inout [PathMTUAction]) {
        guard size != limit else { return }
        limit = size
        actions.append(.limitChanged(size))
    }
}
