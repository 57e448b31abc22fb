import Cryptography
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
        token.isDerived = false
        return token
    }

    package var isInvitation: Bool { invitationOwner != nil }

    /// The key that identifies this invitation in the admin log; `nil` for any other token.
    package var invitationIssuer: NodeID? { isInvitation ? issuers.first?.delegation.issuer : nil }
}
