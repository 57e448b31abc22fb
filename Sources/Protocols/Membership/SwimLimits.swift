import MeshBase

/// Hard limits of the failure detector, each with its reason.
enum SwimLimits {
    /// Fits one small datagram under every tunnel.
    static let messageBytes = 512
    /// Four times the largest mesh that is tested; a member costs about 200 bytes.
    static let members = 4_096
    /// Of more in one moment the next rumors tell.
    static let strangers = 64
    /// Spreads the work; every node is watched by as many as it watches.
    static let ringNeighbours = 8
    /// A probe round over these lasts about a minute; members heard from need no probe anyway.
    static let sessionTargets = 64
    /// Indirect probes in progress for others: three helpers, some twenty suspects.
    static let relays = 64
    /// Lifeguard's ceiling of the local health multiplier.
    static let localHealth = 8
    /// Table rows that fill the spare room of a message, so that a newcomer learns the table
    /// without a transfer of its own.
    static let fillerRumors = 4
    /// The same when nobody came or went for ``calm``: an idle mesh stays under 1 kB/s and node.
    static let calmFillerRumors = 1
    static let calm: Duration = .seconds(60)
    /// Longer than the round in which the members of a small mesh probe each other: whoever was heard
    /// since is believed to be there, whatever others say.
    static let silence: Duration = .seconds(10)
    /// A refutation a second for half a year.
    static let incarnationLead: UInt32 = 1 << 24
    /// Packets under way when a member leaves may arrive this much later.
    static let leaveGrace: Duration = .seconds(5)
    /// Longer than any scheduling delay: this node was suspended, not its peers.
    static let stall: Duration = .seconds(3)
}
