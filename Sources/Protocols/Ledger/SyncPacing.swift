import MeshBase

/// Limits the digests that a node starts and the rumors that it forwards, across all peers.
///
/// In a large ledger, both slow down with the peers' response time. When a whole site starts, the
/// nodes therefore exchange fewer and larger batches, instead of adding to each other's load.
struct SyncPacing: Sendable {
    private var digests = RateLimit()
    private var rumors = RateLimit()
    /// A decaying maximum of the time from a digest to the peer's next message.
    private var latency = Duration.zero

    private static let longestLatency = Duration.seconds(1)
    /// A digest costs time in proportion to the owners.
    private static let digestIntervalPerOwner = Duration.milliseconds(4)
    private static let longestDigestInterval = Duration.seconds(1)
    private static let digestBurst = 2
    /// Rumors beyond this rate spread through digests, which deliver each entry about once.
    private static let rumorInterval = Duration.milliseconds(500)
    private static let rumorBurst = 8

    mutating func record(latency sample: Duration) {
        latency = min(max(sample, latency * 3 / 4), Self.longestLatency)
    }

    func nextDigest(owners: Int) -> BootInstant {
        digests.allowedFrom(interval: digestInterval(owners: owners), burst: Self.digestBurst)
    }

    mutating func countDigest(owners: Int, at now: BootInstant) {
        digests.charge(at: now, interval: digestInterval(owners: owners))
    }

    /// Whether the limit for rumors is reached.
    func isCongested(at now: BootInstant) -> Bool {
        !rumors.allows(at: now, interval: Self.rumorInterval, burst: Self.rumorBurst)
    }

    /// Counts a forwarded rumor. Returns `false` if the limit is reached.
    mutating func spendRumor(owners: Int, at now: BootInstant) -> Bool {
        guard owners > LedgerLimits.smallLedgerOwners else { return true }
        guard !isCongested(at: now) else {
            return false
        }
        rumors.charge(at: now, interval: max(Self.rumorInterval, latency * 8))
        return true
    }

    private func digestInterval(owners: Int) -> Duration {
        guard owners > LedgerLimits.smallLedgerOwners else { return .zero }
        return max(
            min(Self.digestIntervalPerOwner * owners, Self.longestDigestInterval), latency * 2)
    }
}
