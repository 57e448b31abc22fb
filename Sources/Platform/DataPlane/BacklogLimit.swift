/// Bounds what one peer's packets occupy in the kernel's queues, also if its flows ignore drops.
///
/// All peers share a socket, so its backlog does not show which link is slow. The delay of a peer's
/// datagram does: the limit is the backlog that would give that peer a delay of ``longestDelay``. Times
/// are in nanoseconds.
package struct BacklogLimit: BitwiseCopyable {
    /// Above this backlog of the socket, call ``admits(_:ofFlow:at:)``.
    package var bytes: UInt32 = .max
    private var measuredAt: UInt64 = 0
    /// The bytes that were offered above the limit in this period, as a count-min sketch of the flows.
    private var offered: SIMD32<UInt16> = .zero
    private var periodEnd: UInt64 = 0

    /// Four times the target of ``QueueDelayControl``, so that TCP rarely meets it.
    package static var longestDelay: UInt64 { 40_000_000 }
    /// A smaller backlog says nothing about the link's rate.
    package static var smallestBacklog: UInt32 { 16_384 }
    /// A limit outlasts the pauses between bursts, because the first one is measured too late.
    package static var lifetime: UInt64 { 30_000_000_000 }

    package init() {}

    /// Records how long a datagram has waited behind `backlog` bytes.
    package mutating func record(delay: UInt64, behind backlog: UInt32, at now: UInt64) {
        measuredAt = now
        if backlog >= Self.smallestBacklog { bytes = Self.limit(delay: delay, behind: backlog) }
    }

    /// The same for a datagram that is still waiting. Some drivers never report a departure, so this
    /// needs a recent one.
    package mutating func recordWaiting(for delay: UInt64, behind backlog: UInt32, at now: UInt64) {
        guard backlog >= Self.smallestBacklog, now < measuredAt &+ QueueDelayControl.sampleLifetime
        else { return }
        bytes = min(bytes, Self.limit(delay: delay, behind: backlog))
    }

    /// Whether a packet may exceed the limit, because its flow sends little.
    package mutating func admits(_ count: Int, ofFlow flow: UInt32, at now: UInt64) -> Bool {
        guard now < measuredAt &+ Self.lifetime else {
            bytes = .max
            return true
        }
        if now >= periodEnd { (offered, periodEnd) = (.zero, now &+ Self.longestDelay) }
        // Another hash in each period keeps two flows from colliding for long.
        let hash = (UInt64(flow) ^ periodEnd) &* 0x9E37_79B9_7F4A_7C15
        let (first, second) = (Int(hash >> 60), 16 &+ Int(hash >> 56 & 15))
        let used = min(offered[first], offered[second])
        offered[first] = UInt16(clamping: Int(offered[first]) &+ count)
        offered[second] = UInt16(clamping: Int(offered[second]) &+ count)
        // Together, all flows then get about half of the link's rate.
        return used < UInt16(clamping: bytes / 32)
    }

    /// Whether relayed traffic may lengthen the backlog. Beside the machine's own transfers, it must
    /// keep the delay below the target of ``QueueDelayControl``, which would slow them down.
    package func admitsRelayed(behind backlog: UInt32, besideOwnTraffic: Bool, at now: UInt64)
        -> Bool
    {
        now >= measuredAt &+ Self.lifetime || backlog <= (besideOwnTraffic ? bytes / 8 : bytes)
    }

    private static func limit(delay: UInt64, behind backlog: UInt32) -> UInt32 {
        max(UInt32(clamping: UInt64(backlog) &* longestDelay / max(delay, 1)), smallestBacklog &* 2)
    }
}
