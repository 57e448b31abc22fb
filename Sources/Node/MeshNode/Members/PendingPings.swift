import MeshBase

/// The pings that the API has requested and that have no response yet.
package struct PendingPings: Sendable {
    private static let lifetime: Duration = .seconds(60)

    private var sentAt: [UInt32: BootInstant] = [:]

    package init() {}

    package var deadline: BootInstant? { sentAt.values.min().map { $0 + Self.lifetime } }

    package mutating func begin(_ id: UInt32, at now: BootInstant) { sentAt[id] = now }

    /// Returns the round-trip time, or `nil` if the ping is not pending.
    package mutating func finish(_ id: UInt32, at now: BootInstant) -> Duration? {
        sentAt.removeValue(forKey: id).map { now - $0 }
    }

    package mutating func expire(at now: BootInstant) {
        for (id, time) in sentAt where time + Self.lifetime <= now { sentAt[id] = nil }
    }
}
