import MeshBase

/// This node's view of another member's liveness.
package enum MemberState: UInt8, Sendable, CaseIterable {
    /// Admitted, but not seen or reported since this node started. Never emitted in an action.
    case unknown = 0
    case alive = 1
    /// Probes fail. The member is declared dead unless it responds before the suspicion expires.
    case suspect = 2
    case dead = 3
    /// Announced its departure.
    case left = 4

    var isPresent: Bool { self == .alive || self == .suspect }
}

package enum SwimAction: Hashable, Sendable {
    /// Send over an already known path, or drop the message if there is none.
    case send(to: NodeID, [UInt8])
    /// A hint for DNS, status output and repair. It never grants or removes authority.
    case memberChanged(NodeID, MemberState)
    /// The member responded only to an indirect probe, so the path to it may have failed.
    case reachedIndirectly(NodeID)
    case dropped(SwimDropReason)
}

package typealias SwimContext = CoreContext<BootInstant, SwimAction>

package enum SwimDropReason: Hashable, Sendable {
    /// From a node that was not admitted.
    case stranger
    case malformed(DecodingFailure)
    /// An unsolicited or late response.
    case unexpected
    /// Too many concurrent indirect probes.
    case busy
}

/// The members that a node monitors, and how closely.
package struct ProbePlan: Hashable, Sendable {
    /// The members that get probes and gossip.
    package var targets: Set<NodeID>
    /// The targets whose failure must be detected within seconds.
    package var critical: Set<NodeID>
    /// The targets that are reached over a metered link, at either end.
    package var metered: Set<NodeID>
    /// The other targets that are not on the LAN.
    package var remote: Set<NodeID> = []
    /// Whether this node's own uplink is metered.
    package var hasMeteredUplink: Bool = false

    package init(targets: Set<NodeID>, critical: Set<NodeID> = [], metered: Set<NodeID> = []) {
        self.targets = targets
        self.critical = critical
        self.metered = metered
    }

    var isAllMetered: Bool { !metered.isEmpty && metered.count == targets.count }

    /// Whether rumors from the rest of the mesh arrive only over metered links.
    var dependsOnMeteredLinks: Bool { isAllMetered || hasMeteredUplink && !metered.isEmpty }
}

/// The parameters of SWIM and Lifeguard (arXiv 1707.00788), with memberlist's LAN values.
package struct SwimTiming: Hashable, Sendable {
    package var probeInterval: Duration = .seconds(1)
    /// The interval between probes of members that are not critical, in a settled mesh.
    package var idleProbeInterval: Duration = .seconds(5)
    /// How long a member beyond the LAN may send nothing before it is probed. These probes also keep
    /// the NAT mappings alive.
    package var remoteProbeInterval: Duration = .seconds(20)
    /// How long a member on a metered link may send nothing before it is probed.
    package var meteredProbeInterval: Duration = .seconds(150)
    /// How long after a change of the table all members are probed at the full rate.
    package var settlingTime: Duration = .seconds(30)
    /// The time between a direct probe and the indirect ones.
    package var probeTimeout: Duration = .milliseconds(500)
    package var gossipInterval: Duration = .milliseconds(200)
    package var gossipFanout = 3
    package var indirectProbes = 3
    /// The minimum suspicion timeout in probe intervals, scaled by log10 of the mesh size.
    package var suspicionFactor = 4
    /// The maximum suspicion timeout as a multiple of the minimum.
    package var suspicionCeiling = 6
    /// How many times a rumor is sent, scaled by log10 of the mesh size.
    package var retransmitFactor = 4
    /// The shortest interval between pings to a random absent member.
    package var reviveInterval: Duration = .seconds(10)

    package init() {}
}
