import AdminLog
import Membership
import MeshBase
import NetAddress

/// What admin commands need to know besides the log itself.
package struct TrustReport: Hashable, Sendable {
    package struct Member: Hashable, Sendable {
        package let id: NodeID
        package let certificate: MembershipCertificate
        /// An admitted node whose credential the log does not know has its issuer's invitation.
        package let credential: Credential
        /// When this node first learned of the member.
        package let firstContact: WallTime
        package let release: ProtocolRelease
        /// The state digest that the member has published; `nil` for a release without the log.
        package let confirmedDigest: Bytes32?
        /// Whether the member holds the secret of this node's current rotation.
        package let holdsSecret: Bool
    }

    package struct Pending: Hashable, Sendable {
        package let id: NodeID
        /// `nil` for an invitation that the log does not contain, or a delegation that a transfer
        /// omitted.
        package let credential: Credential?
        /// The source of its last hello, which is not authenticated.
        package let address: SocketAddress?
        package let firstSeen: WallTime
        package let lastSeen: WallTime
    }

    package struct Revoked: Hashable, Sendable {
        package let id: NodeID
        /// `nil` if this node has not seen its certificate since it started.
        package let credential: Credential?
        /// Whether the ledger revokes it, which no change of the admin log undoes.
        package let isInLedger: Bool
    }

    /// This node and every member, ascending by ID.
    package let members: [Member]
    /// The nodes that are neither members nor revoked, ascending by ID.
    package let pending: [Pending]
    package let revoked: [Revoked]
    /// The hashes of the delegations, ledger entries and cluster resets and choices that a transfer
    /// must list.
    package let ownerObjects: Set<Bytes32>
    package let ownStatus: MembershipStatus
    package let alarms: [AdminAlarm]
}
