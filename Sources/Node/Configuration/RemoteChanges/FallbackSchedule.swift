import MeshBase
import MeshNode

/// Decides when a node that is cut off uses ``OptionHistory/fallback(for:)``.
///
/// The cause may also be an ordinary outage, so attempts are brief and ever rarer. The fallback stays
/// only if members appear during one.
package struct FallbackSchedule: Hashable, Sendable {
    private enum State: Hashable {
        case connected
        case waiting(until: BootInstant)
        case trying(until: BootInstant, from: MeshReach)
        case holding
    }

    private static let firstDelay: Duration = .seconds(30)
    private static let longestDelay: Duration = .seconds(1_800)
    /// Longer than a peer waits between two attempts to connect over TCP.
    private static let attemptTime: Duration = .seconds(90)

    private var state: State = .connected
    private var delay: Duration = Self.firstDelay

    package init() {}

    package var usesFallback: Bool {
        switch state {
        case .connected, .waiting: false
        case .trying, .holding: true
        }
    }

    package mutating func observe(_ reach: MeshReach, expected: MeshReach, at now: BootInstant) {
        switch state {
        case .connected:
            if reach < expected { state = .waiting(until: now + delay) }
        case .waiting(let end):
            if reach >= expected {
                self = FallbackSchedule()
            } else if end <= now {
                state = .trying(until: now + Self.attemptTime, from: reach)
            }
        case .trying(let end, let before):
            if reach > before {
                state = .holding
            } else if end <= now {
                delay = min(delay * 4, Self.longestDelay)
                state = .waiting(until: now + delay)
            }
        case .holding: break
        }
    }
}
