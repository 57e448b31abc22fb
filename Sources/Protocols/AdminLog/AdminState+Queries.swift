import MeshBase

/// Where a certificate comes from. The caller has verified the certificate's own signature.
package struct CertificateOrigin: Hashable, Sendable {
    /// The key that signed the certificate.
    package var issuer: NodeID
    /// The key under which the delegation's signature is valid: the owner, a previous owner, or the
    /// issuer itself for an invitation.
    package var delegator: NodeID
    /// The SHA-256 of the encoded delegation, as a transfer lists it.
    package var delegationHash: Bytes32

    package init(issuer: NodeID, delegator: NodeID, delegationHash: Bytes32) {
        self.issuer = issuer
        self.delegator = delegator
        self.delegationHash = delegationHash
    }
}

/// What the log states about a node.
package enum MembershipStatus: Hashable, Sendable {
    case member
    /// Neither a member nor revoked. An `admit` entry makes it a member.
    case pending
    case revoked
    /// The certificate claims an invitation that this log does not contain.
    case unknownInvitation
}

extension AdminState {
    /// The credential behind a certificate, or `nil` if the log knows none.
    ///
    /// Only `.token` can grant the voter role, even if the node is a member.
    package func credential(of origin: CertificateOrigin) -> Credential? {
        if counts(object: origin.delegationHash, signedBy: origin.delegator) { return .token }
        let invitation = Credential.invitation(issuer: origin.issuer)
        let isKnown = invitationsByIssuer[origin.issuer] != nil || closings[invitation] != nil
        return isKnown ? invitation : nil
    }

    package func status(of node: NodeID, origin: CertificateOrigin) -> MembershipStatus {
        let credential = credential(of: origin)
        let status = status(of: node, credential: credential)
        let isUnknown = status == .pending && credential == nil && origin.delegator == origin.issuer
        return isUnknown ? .unknownInvitation : status
    }

    /// Never returns `.unknownInvitation`.
    package func status(of node: NodeID, credential: Credential?) -> MembershipStatus {
        if revoked.contains(node) { return .revoked }
        if admitted.contains(node) { return .member }
        guard let credential else { return .pending }
        return covers(credential, node) ? .member : .pending
    }

    /// Whether `node` is a member only because of one entry, which admits no other node.
    package func dependsOnOneAdmission(_ node: NodeID, credential: Credential) -> Bool {
        let admissions = entries.values.compactMap { entry -> Int? in
            guard case .admit(let nodes) = entry.body, nodes.contains(node) else { return nil }
            return nodes.count
        }
        return admissions == [1] && !revoked.contains(node) && !covers(credential, node)
    }

    /// Whether the credential alone makes `node` a member.
    private func covers(_ credential: Credential, _ node: NodeID) -> Bool {
        if let kept = closings[credential] { return kept.contains(node) }
        guard case .invitation(let issuer) = credential else { return true }
        return invitationsByIssuer[issuer, default: []].contains {
            invitations[$0]?.hasJoined(node) == true
        }
    }

    /// The groups that a member has from an `assign` entry or else from its invitation. An `admit`
    /// entry grants none, because holding an invitation's key must not grant its groups without a use.
    package func groups(of node: NodeID, credential: Credential?) -> Set<String> {
        if let assignment = assignments[node], !revoked.contains(node) { return assignment.groups }
        guard let credential, case .invitation(let issuer) = credential, !revoked.contains(node),
            covers(credential, node)
        else { return [] }
        return invitation(issuer: issuer)?.terms.groups ?? []
    }

    /// Whether a delegation, ledger entry, or cluster reset or choice has the owner's authority.
    ///
    /// - Parameters:
    ///   - hash: The SHA-256 of the object's encoding.
    ///   - signer: The key under which the object's signature is valid.
    package func counts(object hash: Bytes32, signedBy signer: NodeID) -> Bool {
        signer == owner || keptObjects?.contains(hash) == true
    }

    /// Whether `key` is the owner or an admin.
    package func isAdmin(_ key: NodeID) -> Bool { key == owner || admins.contains(key) }

    package var isTokenOpen: Bool { closings[.token] == nil }

    /// The exposures that the operator has not acknowledged.
    package var openExposures: [NodeID: Exposure] {
        exposures.filter { !acknowledged.contains($0.key) }
    }

    /// The keys to which the names in the current policy's file resolved; `nil` if none are recorded.
    package var policyNames: [String: Bytes32]? {
        for case .names(policy?.hash, let names) in history.map(\.body) { return names }
        return nil
    }

    /// Whether a retired machine has not written to the ledger since it was forgotten.
    package func isForgotten(_ node: NodeID, version: UInt64) -> Bool {
        forgotten[node].map { version <= $0 } ?? false
    }

    /// The valid entries for display: by date, then by hash.
    package var history: [AdminEntry] {
        entries.values.sorted { ($0.date, $0.hash) < ($1.date, $1.hash) }
    }
}
