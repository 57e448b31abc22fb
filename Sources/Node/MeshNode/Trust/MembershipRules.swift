import AdminLog
import Cryptography
import Membership
import MeshBase
import PathDiscovery

/// Decides whether the holder of a certificate is a member, pending or revoked.
///
/// First contact, the member table and the ledger all use this one decision. It is a function of
/// the admin log and of the revocations in the ledger, so a node can regain its membership.
struct MembershipRules: Sendable {
    private let node: NodeID
    private let meshID: [UInt8]
    /// This node's certificate.
    var own: MembershipCertificate
    private var isInvited = false
    /// Every pinned owner, from the root key to the current owner.
    private(set) var owners: [NodeID]
    private(set) var state: AdminState
    /// Whether the configured owner's transfer has not arrived yet.
    private(set) var isAwaitingOwner: Bool
    /// The union of the ledger's `withdrawn-` entries that have the owner's authority.
    var withdrawals = RevocationList()
    /// The delegations in use, so that a change of the log verifies no signature again.
    private var origins: [IssuerDelegation: CertificateOrigin] = [:]

    init(_ configuration: NodeParameters, log: AdminLogInstance) {
        node = configuration.identity.node
        meshID = configuration.token.meshID
        own = configuration.certificate
        (owners, state) = (log.pinnedOwners, log.state)
        isAwaitingOwner = log.awaitedOwner != nil
        remember(configuration.certificate.delegation)
        for issuer in configuration.token.issuers { remember(issuer.delegation) }
        isInvited = isInvitation(own.delegation)
    }

    mutating func update(from log: AdminLogInstance) {
        (owners, state) = (log.pinnedOwners, log.state)
        isAwaitingOwner = log.awaitedOwner != nil
    }

    /// The hashes of the previous owners' objects that still count; `nil` before any transfer.
    var keptObjects: Set<Bytes32>? { owners.count > 1 ? state.keptObjects ?? [] : nil }

    /// The nodes that the log or the ledger revokes by ID.
    var revokedNodes: Set<NodeID> { state.revoked.union(withdrawals.serials.keys) }

    /// Whether former members may exist, whose certificates the ledger no longer has.
    var mayHaveFormerMembers: Bool {
        !state.revoked.isEmpty || !state.closings.isEmpty || !withdrawals.serials.isEmpty
            || owners.count > 1
    }

    // MARK: - Delegations

    /// Returns `nil` unless a pinned owner or, for an invitation, the issuer signed the delegation.
    func origin(of delegation: IssuerDelegation) -> CertificateOrigin? {
        if let known = origins[delegation] { return known }
        let signer = ([delegation.issuer] + owners).last {
            delegation.isValid(meshID: meshID, root: $0)
        }
        guard let signer else { return nil }
        var writer = ByteWriter(capacity: IssuerDelegation.encodedCount)
        delegation.encode(into: &writer)
        return CertificateOrigin(
            issuer: delegation.issuer, delegator: signer, delegationHash: sha256(writer.bytes))
    }

    mutating func remember(_ delegation: IssuerDelegation) {
        guard origins[delegation] == nil, origins.count < Peering.memberLimit else { return }
        origins[delegation] = origin(of: delegation)
    }

    /// Returns `nil` for an invitation that the log does not contain, and for a delegation that a
    /// transfer omitted.
    func credential(of delegation: IssuerDelegation) -> Credential? {
        origin(of: delegation).flatMap(state.credential)
    }

    /// Whether the issuer signed its own delegation. The log need not contain the invitation.
    func isInvitation(_ delegation: IssuerDelegation) -> Bool {
        origin(of: delegation)?.delegator == delegation.issuer
            && !owners.contains(delegation.issuer)
    }

    // MARK: - Certificates

    /// Whether this node was invited, and its log does not make it a member yet. It then accepts no
    /// peer, because the log may also lack that peer's revocation.
    var isJoining: Bool {
        isInvited && [.pending, .unknownInvitation].contains(ownStatus)
    }

    var ownStatus: MembershipStatus { status(of: own) }

    /// Decodes a certificate and verifies its signatures. Its holder need not be a member.
    func authenticate(_ bytes: [UInt8]) -> MembershipCertificate? {
        guard let certificate = try? MembershipCertificate(decoding: bytes),
            (try? certificate.verifyIssuance(meshID: meshID)) != nil,
            origin(of: certificate.delegation) != nil
        else { return nil }
        return certificate
    }

    /// - Parameter certificate: one that has been authenticated.
    func status(of certificate: MembershipCertificate) -> MembershipStatus {
        if withdrawals.covers(certificate) { return .revoked }
        guard let origin = origin(of: certificate.delegation) else { return .pending }
        let status = state.status(of: certificate.nodeID, origin: origin)
        // An invitation's key signs its own delegation, so it could otherwise appoint voters.
        let isFalseVoter =
            certificate.roles.contains(.voter) && state.credential(of: origin) != .token
        return status == .member && isFalseVoter ? .pending : status
    }

    /// Whether to deal with the holder of an authenticated certificate. A node always accepts
    /// itself, so that its ledger entries are complete when it becomes a member.
    func accepts(_ certificate: MembershipCertificate) -> Bool {
        certificate.nodeID == node || !isJoining && status(of: certificate) == .member
    }

    /// Returns the certificate if it is authentic and accepted.
    func verify(_ bytes: [UInt8]) -> MembershipCertificate? {
        authenticate(bytes).flatMap { accepts($0) ? $0 : nil }
    }

    /// The same decision in the form that first contact uses.
    var credentialVerifier: @Sendable ([UInt8]) -> PeerCredential? {
        { bytes in authenticate(bytes).map { PeerCredential($0, isMember: accepts($0)) } }
    }
}

extension PeerCredential {
    init(_ certificate: MembershipCertificate, isMember: Bool = true) {
        self.init(node: certificate.nodeID, staticKey: certificate.staticKey, isMember: isMember)
    }
}
