import MeshBase

/// Recent latency and failure statistics for an upstream.
struct UpstreamHealth {
    /// Consecutive attempts without a reply.
    private(set) var failures = 0
    private(set) var backoffUntil: BootInstant?
    /// EDNS is disabled until this time, because the upstream returned FORMERR or NOTIMP (RFC 6891
    /// section 7).
    var ednsDisabledUntil: BootInstant?
    var refusals = UpstreamRefusals()
    /// Recent latencies in microseconds, unordered.
    private var samples: [UInt32] = []
    private var nextSample = 0
    private(set) var median: Duration?
    /// The delay before a hedged request goes to a second upstream.
    private(set) var hedgeDelay = UpstreamHealth.minimumHedgeDelay

    /// After this many consecutive failures, other upstreams are preferred.
    static let failureLimit = 3
    static let backoffPeriod: Duration = .seconds(30)
    static let ednsDisabledPeriod: Duration = .seconds(900)
    /// Hedging any sooner would cost more than it saves.
    static let minimumHedgeDelay: Duration = .milliseconds(200)
    /// Enough for a 95th percentile that adapts within a minute of use.
    private static let maximumSamples = 32

    func isInBackoff(at now: BootInstant) -> Bool {
        backoffUntil.map { now < $0 } ?? false
    }

    /// Whether the upstream reached the failure limit and has not replied since.
    var isUnhealthy: Bool { failures >= UpstreamHealth.failureLimit }

    mutating func recordFailure(at now: BootInstant) {
        failures += 1
        if isUnhealthy { backoffUntil = now + UpstreamHealth.backoffPeriod }
    }

    /// Records that a probe was sent, which defers the next one by the backoff period.
    mutating func noteProbe(at now: BootInstant) {
        backoffUntil = now + UpstreamHealth.backoffPeriod
    }

    mutating func noteReply(after latency: Duration) {
        failures = 0
        backoffUntil = nil
        let sample = UInt32(clamping: latency.clampedNanoseconds / 1000)
        if samples.count < UpstreamHealth.maximumSamples {
            samples.append(sample)
        } else {
            samples[nextSample] = sample
            nextSample = (nextSample + 1) % samples.count
        }
        let sorted = samples.sorted()
        median = .microseconds(Int64(sorted[sorted.count / 2]))
        let high = Duration.microseconds(Int64(sorted[sorted.count * 95 / 100]))
        hedgeDelay = max(UpstreamHealth.minimumHedgeDelay, high)
    }

    /// Whether `other` is enough faster to be preferred. Upstreams with similar latency keep their
    /// configured order.
    func isMuchSlower(than other: UpstreamHealth) -> Bool {
        guard let median, let faster = other.median else { return false }
        return faster * 2 + .milliseconds(20) < median
    }
}
