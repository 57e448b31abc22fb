import ClusterModel
import MeshBase

/// The state of a join, which contacts one server at a time.
struct JoinAttempt: Hashable, Sendable {
    var cluster: ClusterIdentity
    var identity: HostIdentity?
    var signingRequest: [UInt8]?
    var target: NodeID?
    /// Servers that did not admit this node, in the order tried. The list resets after the last
    /// one.
    var tried: [NodeID] = []
    var nonce: [UInt8] = []
    var replaces: UInt64 = 0
    var sendAt: BootInstant?
    var giveUpAt: BootInstant?
    var role: DatastoreRole?
    var parts: [[UInt8]?] = []
    var answer = Answer.none
    private(set) var quickRetries: Int = 0

    /// The last server's response, or why no request was sent.
    enum Answer: Hashable, Sendable {
        case none
        case noServer
        case wait(PostponeReason)
        case refused(JoinRejectionReason)
        /// This machine's previous member is being removed first.
        case replaces

        var text: String {
            switch self {
            case .none: "requesting to join through a server"
            case .noServer: "no ready server is reachable"
            case .wait(let reason): reason.text
            case .refused(let reason): reason.text
            case .replaces: "replacing this machine's previous member"
            }
        }
    }

    var sealedGrant: [UInt8]? {
        let known = parts.compactMap { $0 }
        guard !known.isEmpty, known.count == parts.count else { return nil }
        return known.flatMap { $0 }
    }

    /// Counts a postponed request, and returns the range of the pause before the next one.
    mutating func nextRetryRange(after reason: PostponeReason) -> ClosedRange<Duration> {
        switch reason {
        case .full: return ClusterTiming.fullRetryRange
        case .anotherJoining, .unhealthy, .notServing:
            guard quickRetries < ClusterTiming.quickRetryLimit else {
                return ClusterTiming.retryRange
            }
            quickRetries += 1
            return ClusterTiming.quickRetryRange
        case .busy, .addressUnsettled, .other: return ClusterTiming.retryRange
        }
    }

    /// Sets when to send the next request, and from then the time limit for a response.
    mutating func scheduleRequest(at instant: BootInstant) {
        sendAt = instant
        giveUpAt = instant + ClusterTiming.joinResponseTimeout
    }

    /// Drops the current server. Its nonce, and therefore any grant from it, becomes invalid.
    mutating func leaveTarget() {
        if let target { tried.append(target) }
        target = nil
        parts = []
        role = nil
        replaces = 0
        sendAt = nil
        giveUpAt = nil
    }
}
