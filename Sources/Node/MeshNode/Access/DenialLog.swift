import AccessPolicy
import MeshBase

/// A flow that the current policy denied.
package struct RecentDenial: Hashable, Sendable {
    package let denial: AccessDenial
    /// The packet threads report only samples, so more packets may have been denied.
    package fileprivate(set) var samples: UInt64 = 0
    package fileprivate(set) var lastSeen: BootInstant
    fileprivate var loggedAt: BootInstant?

    /// An application that was denied within this many seconds counts as still sending.
    package static let sendingSeconds: Int64 = 15

    /// Whether this machine's own packets are being dropped, which `doctor` reports as a problem.
    package func isCurrent(at now: BootInstant) -> Bool {
        denial.direction == .outbound && now - lastSeen < .seconds(Self.sendingSeconds)
    }
}

/// The most recently denied flows.
struct DenialLog: Sendable {
    /// Oldest first.
    private(set) var recent: [RecentDenial] = []
    private var lines = RateLimit()

    /// More than an operator reads.
    private static let capacity = 64
    /// Keeps a port scan from displacing the flows of other machines.
    private static let sourceLimit = 16
    private static let lineInterval = Duration.seconds(10)
    private static let lineBurst = 10
    private static let repeatInterval = Duration.seconds(300)

    /// Records a sample, and returns whether to log it.
    mutating func record(_ denial: AccessDenial, at now: BootInstant) -> Bool {
        var entry =
            recent.firstIndex { $0.denial == denial }.map { recent.remove(at: $0) }
            ?? RecentDenial(denial: denial, lastSeen: now)
        entry.samples &+= 1
        entry.lastSeen = now
        let isLogged =
            (entry.loggedAt.map { now - $0 >= Self.repeatInterval } ?? true)
            && lines.spend(at: now, interval: Self.lineInterval, burst: Self.lineBurst)
        if isLogged { entry.loggedAt = now }
        let sameSource = recent.indices.filter { recent[$0].denial.source == denial.source }
        if sameSource.count >= Self.sourceLimit, let oldest = sameSource.first {
            recent.remove(at: oldest)
        }
        recent = (recent + [entry]).suffix(Self.capacity)
        return isLogged
    }
}
