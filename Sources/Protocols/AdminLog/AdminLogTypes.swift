import Cryptography
import MeshBase

package struct AdminLogConfiguration: Hashable, Sendable {
    package var meshID: [UInt8]
    /// The token's root key, which is the first owner.
    package var root: NodeID
    /// The `owner` setting. It overrules the pin, unless the node has pinned that key before.
    package var owner: NodeID?
    /// The owner in an invitation's token. It applies only until the node pins its first transfer.
    package var invitationOwner: NodeID?

    package init(
        meshID: [UInt8], root: NodeID, owner: NodeID? = nil, invitationOwner: NodeID? = nil
    ) {
        self.meshID = meshID
        self.root = root
        self.owner = owner
        self.invitationOwner = invitationOwner
    }
}

/// What the caller must do, in order. A write must be durable before the next action.
package enum AdminLogAction: Sendable {
    /// Append these bytes to the log's file.
    case append([UInt8])
    /// Atomically create or replace the log's file.
    case rewrite([UInt8])
    /// Replace the saved discovery secret, which is not in the log's file.
    case saveSecret(SecretBytes)
    /// The state or the discovery secret changed. Recompute which nodes are members.
    case changed
    /// An alarm was added to ``AdminLogInstance/alarms``.
    case alarm(AdminAlarm)
    /// Send a control frame of kind 7. The body can contain the discovery secret: never log it.
    case send([UInt8], to: NodeID)
    /// ``AdminLogInstance/isSynchronized(with:)`` has become true for this peer.
    case synchronized(NodeID)
}

/// A condition that needs an operator. Alarms last until they are resolved or the node restarts.
package enum AdminAlarm: Hashable, Sendable {
    /// A previous owner also signed a transfer to `rival`, which this node did not follow.
    case rivalTransfer(from: NodeID, rival: NodeID)
    /// A dismissal or transfer voided this node's revocation. Revoke or admit the node to resolve.
    case revocationVoided(NodeID)
    /// A dismissal or transfer reopened a credential. Close it again to resolve.
    case closingVoided(Credential)
    /// Nodes may hold different entries of this admin. Dismiss it to resolve.
    case quotaExceeded(NodeID)
    /// The log has reached ``AdminLimits/logSize``. Transfer ownership to resolve.
    case logFull
    /// The configured owner's transfer has not arrived. Until then the log accepts no entry.
    case awaitingOwner(NodeID)
}

/// Why an entry was not stored.
package enum AdminRejection: Hashable, Sendable, CustomStringConvertible {
    case badSignature
    case notOwner
    case notAdmin
    case dismissed
    case transferNotAuthorized
    case rivalTransfer
    case awaitingOwner
    case quotaExceeded
    case logFull
    case unknownInvitation
    case notSponsor
    case sponsorRevoked
    case invitationClosed
    case useTaken
    case retired

    package var description: String {
        switch self {
        case .badSignature: "its signature is invalid, or it belongs to another mesh"
        case .notOwner: "only the current owner key can sign this kind of entry"
        case .notAdmin: "its signer is neither the owner nor an admin; use a current admin key"
        case .dismissed: "its signer was dismissed; use a current admin key"
        case .transferNotAuthorized:
            "the current owner did not sign this transfer to a new key; "
                + "to accept it, set `owner` to the new public key and restart the node"
        case .rivalTransfer:
            "the node has followed another transfer from the same owner; "
                + "to overrule it, set `owner` to the new public key and restart the node"
        case .awaitingOwner:
            "the node is waiting for the transfer to its configured owner; "
                + "import that transfer or correct `owner`"
        case .quotaExceeded: "its signer has used its quota of 1 MiB; appoint a new admin key"
        case .logFull: "the admin log is full; transfer ownership and keep fewer entries"
        case .unknownInvitation: "its invitation is not in the log"
        case .notSponsor: "its signer may not grant this use of the invitation"
        case .sponsorRevoked: "its sponsor is revoked"
        case .invitationClosed: "its invitation is closed"
        case .useTaken: "another node has this use of the invitation"
        case .retired: "a checkpoint has discarded it"
        }
    }
}

/// The result of importing entries, by entry hash.
package struct AdminImport: Hashable, Sendable {
    package internal(set) var added: [Bytes32] = []
    /// The entries that were stored already.
    package internal(set) var known: [Bytes32] = []
    package internal(set) var rejected: [Bytes32: AdminRejection] = [:]
}

/// Why the log's file cannot be restored.
package enum AdminFileProblem: Error, Hashable, Sendable {
    /// The file is not an admin log of this mesh, or a later release wrote it.
    case foreign
    /// The record at this byte offset is damaged and is not an interrupted append.
    case corrupt(offset: Int)
}
