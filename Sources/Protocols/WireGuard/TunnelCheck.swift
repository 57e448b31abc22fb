import MeshBase

/// Decides whether a tunnel that has fallen silent is dead. It exists from the first packet that got
/// no response.
///
///     wait  -> any packet arrives: the end
///           -> more data is sent, or the peer's passive keepalive is overdue: ping inside the tunnel
///     ping  -> the owner receives a pong: the end. Other packets prove only one direction.
///           -> no pong for five seconds: the tunnel has failed; wait, and ping again
///
/// The peer's keepalive ends most checks, so an idle tunnel is never pinged. A one-way stream costs
/// one ping every few seconds.
package struct TunnelCheck: Sendable {
    /// What the owner does after a ``poll(_:grace:at:)``.
    package enum Action: Hashable, Sendable {
        case wait
        /// Send this many pings, or request a session if there is none.
        case ping(count: Int)
        /// The pings got no response on the current path.
        case fail
        /// A packet has arrived, so discard the check.
        case end
    }

    /// The recent use of all sessions with the peer.
    package struct Activity: Sendable {
        /// When any data was last sent.
        package var sent: BootInstant?
        /// When data was last sent that an application or an election waits for.
        package var urgentSent: BootInstant?
        package var received: BootInstant?
        /// Whether traffic is waiting for a handshake.
        package var awaitsSession: Bool

        package init(
            sent: BootInstant?, urgentSent: BootInstant?, received: BootInstant?,
            awaitsSession: Bool
        ) {
            self.sent = sent
            self.urgentSent = urgentSent
            self.received = received
            self.awaitsSession = awaitsSession
        }
    }

    /// A little less than the interval between two polls.
    private static let tick: Duration = .milliseconds(900)
    /// The peer's keepalive timer is also polled, and its packet needs time to arrive.
    private static let keepaliveWait: Duration = WireGuardSpecification.keepaliveTimeout + tick * 3
    /// Covers the fast retransmissions of an initiation.
    private static let handshakeWait: Duration = tick * 4
    /// Background data that is still sent after this long is probably being retransmitted.
    private static let backgroundWait: Duration = tick * 3
    private static let pingTime: Duration = tick * 5
    /// After the first, pings go in bursts. All 13 fail once in 2,000 checks on a path that loses a
    /// third of its packets in each direction.
    private static let burst: Int = 3
    private static let longestPause: Duration = .seconds(30)

    /// When the pings first got no response; `nil` if they have not failed yet.
    package private(set) var failedAt: BootInstant?
    private var silentSince: BootInstant
    private var pingAt: BootInstant
    private var pingingSince: BootInstant?
    private var isDoubted: Bool = false

    /// - Parameter time: when the packet was sent that got no response.
    package init(silentSince time: BootInstant) {
        silentSince = time
        pingAt = time + Self.keepaliveWait
    }

    /// Gives a new path or a first session its own pings, at once if earlier ones were sent.
    package mutating func restart(at now: BootInstant) {
        if failedAt != nil || pingingSince != nil { pingAt = now }
        pingingSince = nil
    }

    /// Lets only a pong end the check. Packets from the peer do not show that those to it arrive.
    package mutating func doubt() { isDoubted = true }

    /// Call this once per second.
    ///
    /// - Parameter grace: extra time for the pings, because either node may be overloaded.
    package mutating func poll(_ activity: Activity, grace: Duration, at now: BootInstant) -> Action
    {
        guard let since = pingingSince else {
            if activity.received ?? .zero >= silentSince {
                guard failedAt != nil || isDoubted else { return .end }
                pingAt = now
            } else if activity.awaitsSession {
                pingAt = min(pingAt, silentSince + Self.handshakeWait)
            } else if activity.urgentSent ?? .zero >= silentSince + Self.tick
                || activity.sent ?? .zero >= silentSince + Self.backgroundWait
            {
                pingAt = min(pingAt, now + Self.tick)
            }
            guard pingAt <= now else { return .wait }
            pingingSince = now
            return .ping(count: 1)
        }
        if now - since < Self.pingTime { return .ping(count: Self.burst) }
        if now - since < Self.pingTime + grace { return .wait }
        let failure = failedAt ?? now
        failedAt = failure
        silentSince = now
        pingingSince = nil
        pingAt = now + min((now - failure) / 2, Self.longestPause)
        return .fail
    }
}
