import MeshBase

/// Hard limits of the failure detector.
enum SwimLimits {
    /// Fits in one small datagram on any tunnel.
    static let messageBytes = 512
    /// Four times the largest mesh that is tested; a member costs about 200 bytes.
    static let members = 4_096
    /// Any excess is picked up from later rumors.
    static let nonMembers = 64
    /// Concurrent indirect probes for other nodes: three helpers, about twenty suspects.
    static let relays = 64
    /// Lifeguard's ceiling of the local health multiplier.
    static let localHealth = 8
    /// A repair sends whole buckets until it has this many rows, which take four messages.
    static let repairRows = 48
    /// The same limit for a member that asked for rows.
    static let requestedRows = 512
    /// Members choose a random neighbor for each request, so several may arrive at once.
    static let requestBurst = 8
    /// The pause between repairs of a settled table. Two nodes that admit different members never
    /// agree.
    static let idleRepairInterval: Duration = .seconds(30)
    /// The pause between pings to absent members grows to this while nothing changes.
    static let longestRevivePause: Duration = .seconds(60)
    /// The longest pause between a metered node's requests for the row of an unknown member.
    static let longestRequestPause: Duration = .seconds(600)
    /// Longer than a probe round in a small mesh. A member seen within this time is considered
    /// present, regardless of rumors.
    static let silence: Duration = .seconds(10)
    /// Allows one refutation per second for half a year.
    static let incarnationLead: UInt32 = 1 << 24
    /// Packets in flight when a member leaves may arrive this much later.
    static let leaveGrace: Duration = .seconds(5)
    /// Longer than any scheduling delay. A timer this late means that this node was suspended.
    static let stall: Duration = .seconds(3)
}
