import Cryptography
import Membership
import MeshBase
import WireGuard

/// Who is a member: certificates, tunnel keys, and room for those who are there.
extension Members {
    /// Bounds the tables of one process; a mesh of this size has other limits first.
    static let memberLimit = 4_096
    /// Certificates that wait for a proof of their tunnel key. Honest machines never share one.
    private static let keyRivalLimit = 64

    /// Adds the holder of a verified certificate; a member that is known keeps its sessions.
    ///
    /// - Parameter isHeard: somebody heard the machine, so that it is more than a name. It gets the
    ///   room of one that is not.
    mutating func admit(
        _ certificate: MembershipCertificate, isHeard: Bool, _ context: inout StepContext
    ) {
        let member = certificate.nodeID
        guard member != node, !revoked.covers(certificate), !isKeyTaken(certificate, &context)
        else { return }
        if let present = known[member]?.certificate {
            // A machine's keys are made once.
            guard present != certificate, certificate.serial >= present.serial,
                present.staticKey == certificate.staticKey
            else { return }
            known[member]?.certificate = certificate
        } else {
            guard
                known.count < Members.memberLimit || isHeard && forgetUnheardMember(&context)
            else {
                context.drop("too many members")
                return
            }
            known[member] = Member(certificate: certificate, at: context.now.boot)
            swim.admit(member)
            context.log(.debug, "learned of member \(member.short)")
        }
        nodesByKey[certificate.staticKey] = member
        configureTunnel(with: member)
        context.emit(.memberAdmitted(certificate, isHeard: isHeard))
        context.act(.forwardingChanged)
    }

    /// Makes room by forgetting the member of which nothing but its certificate is known for longest.
    private mutating func forgetUnheardMember(_ context: inout StepContext) -> Bool {
        let unheard = known.filter { _, member in
            member.state == .unknown && member.suites == nil && member.endpoint == nil
        }
        let oldest = unheard.min {
            ($0.value.lastPresent, $0.key) < ($1.value.lastPresent, $1.key)
        }
        guard let oldest else { return false }
        forget(oldest.key, &context)
        return true
    }

    /// Ends the membership of a node: sessions, paths, liveness, names.
    private mutating func forget(_ member: NodeID, _ context: inout StepContext) {
        guard let key = known[member]?.certificate.staticKey else { return }
        disconnect(member, &context)
        // What is left to do for its sessions is done by leaving them out of the forwarding table.
        var unused: [TunnelAction] = []
        tunnels.removePeer(key, into: &unused)
        swim.expel(member)
        nodesByKey[key] = nil
        known[member] = nil
        context.emit(.memberForgotten(member))
        context.act(.forwardingChanged)
    }

    /// Gives the tunnel to a member its pre-shared key and its suite.
    mutating func configureTunnel(with member: NodeID) {
        guard let member = known[member] else { return }
        let key = member.certificate.staticKey
        tunnels.setPeer(
            TunnelPeerConfiguration(
                publicKey: key, presharedKey: presharedKey(with: key),
                suite: suites.chosen(with: member.suites ?? .chaCha20Poly1305)))
    }

    /// psk = HKDF(admission secret, "psk" | mesh id | epoch | smaller key | larger key).
    private func presharedKey(with peer: StaticPublicKey) -> SecretBytes {
        let own = identity.staticKey.publicKey
        var context = ByteWriter()
        context.write(raw: token.meshID)
        context.write(token.epoch)
        context.write(min(own, peer).bytes)
        context.write(max(own, peer).bytes)
        return deriveKey(from: token.admissionSecret, label: "psk", context: context.bytes)
    }

    /// Who has which IPv4 address was decided.
    mutating func addressAssigned(
        _ address: AssignedAddress?, to member: NodeID, _ context: inout StepContext
    ) {
        if known[member]?.ipv4 != address?.ipv4 { context.act(.forwardingChanged) }
        known[member]?.address = address
    }

    // MARK: - Tunnel keys

    /// Whether another member has the tunnel key of `certificate`. A certificate does not prove that
    /// its owner holds the key: whoever comes first with it has it until somebody proves it.
    private func isKeyTaken(
        _ certificate: MembershipCertificate, _ context: inout StepContext
    ) -> Bool {
        let key = certificate.staticKey
        let holder = nodesByKey[key]
        guard key == identity.staticKey.publicKey || holder != nil, holder != certificate.nodeID
        else { return false }
        context.drop("tunnel key of another member")
        if let holder, known[certificate.nodeID] == nil,
            !keyRivals.contains(where: { $0.nodeID == certificate.nodeID })
        {
            context.emit(.keyContested(certificate, holder: holder))
        }
        return true
    }

    /// Waits for a proof that somebody has the tunnel key of a member that has not proven it.
    ///
    /// - Returns: who is waited for no more, since there are too many.
    mutating func addKeyRival(_ certificate: MembershipCertificate) -> NodeID? {
        keyRivals.append(certificate)
        return keyRivals.count > Members.keyRivalLimit ? keyRivals.removeFirst().nodeID : nil
    }

    /// A message of `rival` was sealed under the key that both ends derive from their tunnel keys, so it
    /// holds the one in its certificate. Whoever came first with that key without having it goes.
    mutating func keyProven(by rival: NodeID, _ context: inout StepContext) {
        guard known[rival] == nil,
            let index = keyRivals.firstIndex(where: { $0.nodeID == rival })
        else { return }
        let certificate = keyRivals.remove(at: index)
        if let holder = nodesByKey[certificate.staticKey] {
            context.log(
                .warning, "member \(holder.short) presented the tunnel key of \(rival.short)")
            forget(holder, &context)
        }
        context.emit(.keyRivalWon(certificate))
    }

    // MARK: - Revocation

    /// Acts upon the root's word: whoever is covered is a stranger from this moment on.
    mutating func revoke(_ list: RevocationList, _ context: inout StepContext) {
        let former = revoked
        revoked.formUnion(list)
        guard revoked != former else { return }
        for member in known.keys.sorted() {
            guard let certificate = known[member]?.certificate, revoked.covers(certificate) else {
                continue
            }
            context.log(.notice, "member \(member.short) was revoked with the admin key")
            forget(member, &context)
        }
        if isRevoked {
            context.log(.error, "this machine's certificate was revoked with the admin key")
        }
        context.emit(.certificatesRevoked(revoked))
    }

    // MARK: - This machine's certificate

    /// Certifies this machine as a voter, with the issuer in the token, and shows it to everybody.
    mutating func becomeVoter(_ context: inout StepContext) {
        let roles: MembershipRoles = [.member, .voter]
        guard !certificate.roles.contains(.voter), let issuer = token.issuer(for: roles),
            let renewed = try? MembershipCertificate.issue(
                nodeID: node, staticKey: identity.staticKey.publicKey, roles: roles,
                serial: certificate.serial + 1, meshID: token.meshID,
                delegation: issuer.delegation, issuerKey: issuer.key)
        else { return }
        certificate = renewed
        context.act(.persist(.certificate(renewed.encode())))
        context.log(.notice, "this node is a voter for the cluster bootstrap")
        context.emit(.certificateRenewed(renewed))
    }
}
