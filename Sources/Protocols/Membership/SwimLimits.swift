import MeshBase

/// Hard limits of the failure detector.
enum SwimLimits {
    /// Fits in one small datagram on any tunnel.
    static let messageBytes = 512
    /// Four times the largest mesh that is tested; a member costs about 200 bytes.
    static let members = 4_096
    /// Any excess is picked up from later rumors.
    static let strangers = 64
    /// Spreads the load: each node monitors as many nodes as monitor it.
    static let ringNeighbors = 8
    /// A probe round over this many takes about a minute. Recently seen members are skipped.
    static let sessionTargets = 64
    /// Concurrent indirect probes for other nodes: three helpers, about twenty suspects.
    static let relays = 64
    /// Lifeguard's ceiling of the local health multiplier.
    static let localHealth = 8
    /// Table rows that fill spare room in a message, so that a new member learns the table without
    /// a separate transfer.
    static let fillerRumors = 4
    /// Filler rows after no change for ``idlePeriod``. Keeps an idle mesh under 1 kB/s per node.
    static let idleFillerRumors = 1
    static let idlePeriod: Duration = .seconds(60)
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
