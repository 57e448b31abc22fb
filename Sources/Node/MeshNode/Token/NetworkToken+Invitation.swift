import AdminLog
import Cryptography
import Ledger
import Membership
import MeshBase

/// Invitations: tokens whose only issuer signs its own delegation. The issuer's certificates count
/// only as far as the admin log authorizes them.
extension NetworkToken {
    /// Returns an invitation to this token's mesh, without any of this token's issuers.
    ///
    /// - Parameters:
    ///   - issuerKey: A fresh key, whose public half goes into the `invite` entry.
    ///   - owner: The mesh's current owner.
    package func invitation(issuerKey: SigningKey, owner: NodeID) -> NetworkToken {
        let delegation = IssuerDelegation.issue(
            issuer: issuerKey.publicKey, roles: .member, epoch: epoch, meshID: meshID,
            rootKey: issuerKey)
        var token = self
        token.issuers = [TokenIssuer(delegation: delegation, key: issuerKey)]
        token.voterGrants = []
        token.invitationOwner = owner
        token.derivedOwnerKey = nil
        return token
    }

    package var isInvitation: Bool { invitationOwner != nil }

    /// The key that identifies this invitation in the admin log; `nil` for any other token.
    package var invitationIssuer: NodeID? { isInvitation ? issuers.first?.delegation.issuer : nil }

    /// - Parameter owner: the `owner` setting.
    package func adminLogConfiguration(owner: NodeID?) -> AdminLogConfiguration {
        AdminLogConfiguration(
            meshID: meshID, root: root, owner: owner, invitationOwner: invitationOwner)
    }

    /// Whether a machine that starts with this token needs a new certificate, because `stored` is
    /// from another credential and has not made it a member. A member keeps its certificate, so a
    /// new invitation in an image costs it neither a use nor its voter role.
    ///
    /// - Parameter restored: the machine's state, with its admin log.
    package func supersedes(_ stored: MembershipCertificate, restored: RestoredState) -> Bool {
        let issuer = stored.delegation.issuer
        let wasInvited = stored.delegation.isValid(meshID: meshID, root: issuer)
        guard invitationIssuer != (wasInvited ? issuer : nil) else { return false }
        let state = restored.adminLog?.state ?? AdminState(owner: root)
        let credential: Credential = wasInvited ? .invitation(issuer: issuer) : .token
        if state.status(of: stored.nodeID, credential: credential) == .pending { return true }
        // A node that the mesh has always rejected does not know that the token is closed.
        return state.entries.isEmpty
            && !restored.ledgerEntries.contains {
                (try? LedgerEntry(decoding: $0))?.owner != stored.nodeID
            }
    }
}
