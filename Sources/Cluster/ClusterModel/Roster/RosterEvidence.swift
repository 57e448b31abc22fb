import Cryptography
import MeshBase

/// What the rest of the node adds to the coordinator's own observations for the ``Roster``.
package struct RosterEvidence: Hashable, Sendable {
    /// The raw values are for the bootstrap log.
    package enum Split: UInt8, Hashable, Sendable, CaseIterable {
        /// There is one history, or only this node's has a quorum.
        case none
        case withoutOwnQuorum
        case withTwoQuorums
    }

    /// The machines that did not respond to the last refresh, and that are not declared dead yet.
    package var unresponsive: Set<NodeID> = []
    /// The servers whose data belongs to another history than this node's.
    package var inOtherHistory: Set<NodeID> = []
    package var split: Split = .none

    package init() {}
}
