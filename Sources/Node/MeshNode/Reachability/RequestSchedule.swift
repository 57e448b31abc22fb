import MeshBase

/// When a node asks the other sites to punch to it.
///
/// A machine that starts or moves sends a request itself, so the others repeat theirs only as a
/// safety net, with exponential backoff.
struct RequestSchedule: Sendable {
    enum Cause {
        /// Other nodes cannot know this node's address: it is new, or the node was offline.
        case ownAddress
        /// The DHT lists a machine that this node does not know.
        case nonMember
        /// A member has lost its path. It may get one back within seconds.
        case missingMember
    }

    private(set) var deadline: BootInstant?
    /// Requests since the last cause.
    private(set) var count: Int = 0
    /// How many of them to send even if no member is missing.
    private var minimum: Int = 0
    /// Whether running meetings use an outdated address, so that a request must not wait for them.
    private(set) var isUrgent: Bool = false
    private var series: RateLimit = RateLimit()

    private static let firstPause: Duration = .seconds(20)
    private static let longestPause: Duration = .seconds(1_800)
    /// A request and the polls for its replies cost about 20 kB.
    private static let seriesInterval: Duration = .seconds(600)

    mutating func restart(for cause: Cause, at now: BootInstant) {
        // A member that comes and goes must leave room for a change of address.
        let allowed = series.allowedFrom(
            interval: Self.seriesInterval, burst: cause == .ownAddress ? 16 : 8)
        // The first second lets the address settle, and the LAN choose one node.
        let due = max(allowed, now + .seconds(cause == .missingMember ? 5 : 1))
        switch cause {
        case .ownAddress:
            minimum = 2
            isUrgent = true
        case .nonMember:
            guard deadline == nil else { return }
            minimum = 1
        case .missingMember:
            minimum = max(minimum - count, 0)
        }
        count = 0
        deadline = earlier(deadline, due)
    }

    mutating func stop() {
        deadline = nil
        minimum = 0
        isUrgent = false
    }

    mutating func postpone(at now: BootInstant) { deadline = now + .seconds(2) }

    /// Handles the deadline.
    ///
    /// - Returns: whether to send a request.
    mutating func beginRequest(
        isMissingMembers: Bool, at now: BootInstant, random: inout SeededGenerator
    ) -> Bool {
        guard count < minimum || isMissingMembers else {
            stop()
            return false
        }
        if count == 0 { series.charge(at: now, interval: Self.seriesInterval) }
        let pause = min(Self.firstPause * (1 << min(count, 10)), Self.longestPause)
        count += 1
        isUrgent = false
        deadline = now + pause + random.duration(in: .zero...(pause / 8))
        return true
    }
}
