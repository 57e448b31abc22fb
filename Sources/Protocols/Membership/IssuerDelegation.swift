import Cryptography
import MeshBase

/// The roles that a certificate grants. Unknown bits are rejected, not ignored, because this
/// release cannot enforce a role that it does not know.
package struct MembershipRoles: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    /// May open tunnels and write its own ledger entries.
    package static let member = MembershipRoles(rawValue: 1 << 0)
    /// May vote in the election of the founder.
    package static let voter = MembershipRoles(rawValue: 1 << 1)

    /// Valid only in a delegation: the issuer may certify only itself. This lets the admin key
    /// appoint a voter without handing out a key that could appoint others.
    package static let personal = MembershipRoles(rawValue: 1 << 2)

    package static let all: MembershipRoles = [.member, .voter]

    var isWellFormed: Bool { !isEmpty && isSubset(of: .all) }
    /// Whether these roles are valid in a delegation.
    var isDelegable: Bool { subtracting(.personal).isWellFormed }
}

/// Authorizes `issuer` to issue certificates with `roles`. Signed with the admin key.
///
///     size  field
///     32    issuer, an Ed25519 public key
///     1     roles that the issuer may grant, and whether only to itself
///     4     epoch
///     64    admin key signature over the label, the mesh ID and the fields above
package struct IssuerDelegation: Hashable, Sendable {
    package let issuer: NodeID
    package let roles: MembershipRoles
    /// The admin raises the epoch to invalidate all earlier issuers.
    package let epoch: UInt32
    package let rootSignature: Signature

    package static let encodedCount = 101

    package static func issue(
        issuer: NodeID, roles: MembershipRoles, epoch: UInt32, meshID: [UInt8], rootKey: SigningKey
    ) -> IssuerDelegation {
        precondition(roles.isDelegable, "a delegation grants known roles")
        let message = signedBytes(issuer: issuer, roles: roles, epoch: epoch, meshID: meshID)
        return IssuerDelegation(
            issuer: issuer, roles: roles, epoch: epoch, rootSignature: rootKey.sign(message))
    }

    package func isValid(meshID: [UInt8], root: NodeID) -> Bool {
        let message = Self.signedBytes(issuer: issuer, roles: roles, epoch: epoch, meshID: meshID)
        return roles.isDelegable && rootSignature.isValid(for: message, by: root)
    }

    /// Whether the issuer may certify this node at all.
    package func mayCertify(_ node: NodeID) -> Bool {
        !roles.contains(.personal) || node == issuer
    }
}

extension IssuerDelegation {
    package func encode(into writer: inout ByteWriter) {
        writer.write(issuer)
        writer.write(roles.rawValue)
        writer.write(epoch)
        writer.write(raw: rootSignature.bytes)
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        issuer = try reader.readNodeID()
        roles = MembershipRoles(rawValue: try reader.readByte())
        guard roles.isDelegable else { throw .field("delegated roles") }
        epoch = try reader.readUInt32()
        rootSignature = try reader.readSignature()
    }

    private static func signedBytes(
        issuer: NodeID, roles: MembershipRoles, epoch: UInt32, meshID: [UInt8]
    ) -> [UInt8] {
        var writer = signedObject("issuer delegation", meshID: meshID)
        writer.write(issuer)
        writer.write(roles.rawValue)
        writer.write(epoch)
        return writer.bytes
    }
}

/// Starts the bytes to sign with the object kind and the mesh ID, so that a signature cannot be
/// reused for another kind of object or in another mesh.
func signedObject(_ kind: String, meshID: [UInt8]) -> ByteWriter {
    precondition(meshID.count == MeshAddressing.meshIDCount, "a mesh id has 16 bytes")
    var writer = ByteWriter()
    writer.write(shortText: "edgevpn-swift \(kind) 1")
    writer.write(raw: meshID)
    return writer
}
