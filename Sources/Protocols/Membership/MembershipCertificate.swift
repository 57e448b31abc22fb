import Cryptography
import MeshBase
import NetAddress

/// The reason why a certificate is invalid.
package enum CertificateProblem: Error, Hashable, Sendable {
    case malformed(DecodingFailure)
    /// The admin key did not sign the delegation for this mesh.
    case delegation
    /// The issuer did not sign the certificate for this mesh.
    case signature
    /// The certificate has roles that the issuer may not grant.
    case roles
    /// The certificate and its delegation belong to different epochs.
    case epoch
    /// The address is not the one derived from the node key.
    case address
    /// The signing key is not the delegated issuer's, or the issuer may certify only itself.
    case issuer
}

/// Binds a machine's two keys to its address and its roles.
///
/// Certificates do not expire. The holder proves possession of the node key with the first thing
/// that it signs (a hello or a ledger entry), and of the static key in the handshake.
///
///     size  field
///     1     layout version, 1
///     32    node ID, an Ed25519 public key
///     32    static key, an X25519 public key
///     16    IPv6 address
///     1     roles
///     8     serial
///     4     epoch
///     101   delegation
///     64    issuer signature over the label, the mesh ID and everything above
package struct MembershipCertificate: Hashable, Sendable {
    package let nodeID: NodeID
    package let staticKey: StaticPublicKey
    package let ipv6: IPAddress
    package let roles: MembershipRoles
    /// Distinguishes the certificates of one node. A revocation covers every serial up to its own.
    package let serial: UInt64
    package let epoch: UInt32
    package let delegation: IssuerDelegation
    package let signature: Signature

    package static let encodedCount = 259
    private static let layoutVersion: UInt8 = 1

    /// Issues a certificate in the epoch of `delegation`.
    ///
    /// - Throws: `.roles` or `.issuer` when the delegation does not cover the request.
    package static func issue(
        nodeID: NodeID, staticKey: StaticPublicKey, roles: MembershipRoles, serial: UInt64,
        meshID: [UInt8], delegation: IssuerDelegation, issuerKey: SigningKey
    ) throws(CertificateProblem) -> MembershipCertificate {
        guard roles.isWellFormed, roles.isSubset(of: delegation.roles) else { throw .roles }
        guard issuerKey.publicKey == delegation.issuer, delegation.mayCertify(nodeID) else {
            throw .issuer
        }
        let ipv6 = MeshAddressing.address(of: nodeID, meshID: meshID)
        var writer = signedObject(kind, meshID: meshID)
        encodeFields(
            nodeID: nodeID, staticKey: staticKey, ipv6: ipv6, roles: roles, serial: serial,
            epoch: delegation.epoch, delegation: delegation, into: &writer)
        return MembershipCertificate(
            nodeID: nodeID, staticKey: staticKey, ipv6: ipv6, roles: roles, serial: serial,
            epoch: delegation.epoch, delegation: delegation,
            signature: issuerKey.sign(writer.bytes))
    }

    /// Verifies the chain to `root`.
    package func verify(meshID: [UInt8], root: NodeID) throws(CertificateProblem) {
        try verifyFields(meshID: meshID)
        guard delegation.isValid(meshID: meshID, root: root) else { throw .delegation }
        try verifyIssuance(meshID: meshID)
    }

    /// Verifies everything except the signature of the delegation.
    package func verifyIssuance(meshID: [UInt8]) throws(CertificateProblem) {
        try verifyFields(meshID: meshID)
        var writer = signedObject(Self.kind, meshID: meshID)
        encodeFields(into: &writer)
        guard signature.isValid(for: writer.bytes, by: delegation.issuer) else { throw .signature }
    }

    private func verifyFields(meshID: [UInt8]) throws(CertificateProblem) {
        guard roles.isWellFormed, roles.isSubset(of: delegation.roles) else { throw .roles }
        guard delegation.mayCertify(nodeID) else { throw .issuer }
        guard epoch == delegation.epoch else { throw .epoch }
        guard ipv6 == MeshAddressing.address(of: nodeID, meshID: meshID) else { throw .address }
    }

    /// Returns the 259-byte encoding.
    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedCount)
        encodeFields(into: &writer)
        writer.write(raw: signature.bytes)
        return writer.bytes
    }
}

extension MembershipCertificate {
    /// Decodes a certificate without verifying it.
    package init(decoding bytes: [UInt8]) throws(CertificateProblem) {
        do throws(DecodingFailure) {
            var reader = ByteReader(bytes)
            guard try reader.readByte() == Self.layoutVersion else {
                throw .field("layout version")
            }
            nodeID = try reader.readNodeID()
            staticKey = StaticPublicKey(try reader.readBytes32())
            guard let ipv6 = IPAddress(bytes: try reader.readBytes(16)) else { throw .truncated }
            self.ipv6 = ipv6
            roles = MembershipRoles(rawValue: try reader.readByte())
            guard roles.isWellFormed else { throw .field("roles") }
            serial = try reader.readUInt64()
            epoch = try reader.readUInt32()
            delegation = try IssuerDelegation(from: &reader)
            signature = try reader.readSignature()
            try reader.finish()
        } catch {
            throw .malformed(error)
        }
    }

    private static let kind = "membership certificate"

    private func encodeFields(into writer: inout ByteWriter) {
        Self.encodeFields(
            nodeID: nodeID, staticKey: staticKey, ipv6: ipv6, roles: roles, serial: serial,
            epoch: epoch, delegation: delegation, into: &writer)
    }

    private static func encodeFields(
        nodeID: NodeID, staticKey: StaticPublicKey, ipv6: IPAddress, roles: MembershipRoles,
        serial: UInt64, epoch: UInt32, delegation: IssuerDelegation,
        into writer: inout ByteWriter
    ) {
        writer.write(layoutVersion)
        writer.write(nodeID)
        writer.write(staticKey.bytes)
        writer.write(raw: ipv6.bytes)
        writer.write(roles.rawValue)
        writer.write(serial)
        writer.write(epoch)
        delegation.encode(into: &writer)
    }
}
