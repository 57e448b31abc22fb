import AdminLog
import Cryptography
import Membership
import MeshBase
import WireGuard

/// Admits members: certificates, tunnel keys and table capacity.
extension Members {
    /// Bounds memory use. A mesh hits other limits before it reaches this size.
    static let memberLimit = 4_096
    /// Bounds the certificates awaiting proof of their tunnel key. Honest machines never share one.
    private static let keyClaimantLimit = 64

    /// Adds the holder of a verified certificate. A known member keeps its sessions.
    ///
    /// - Parameter isHeard: some node has seen the machine running. If the table is full, it evicts
    ///   a member that has never been seen.
    mutating func admit(
        _ certificate: MembershipCertificate, isHeard: Bool, _ context: inout StepContext
    ) {
        let member = certificate.nodeID
        guard member != node, rules.accepts(certificate), !isKeyTaken(certificate, &context)
        else { return }
        if let present = known[member]?.certificate {
            // A machine's keys never change.
            guard present != certificate, certificate.serial >= present.serial,
                present.staticKey == certificate.staticKey
            else { return }
            known[member]?.certificate = certificate
        } else {
            guard
                known.count < Members.memberLimit || isHeard && evictUnseenMember(&context)
            else {
                context.drop("too many members")
                return
            }
            known[member] = Member(certificate: certificate, at: context.now.boot)
            swim.admit(member)
            if !isSmall { scheduleSearch(at: context.now.boot) }
            context.log(.debug, "learned of member \(member.short)")
        }
        nodesByKey[certificate.staticKey] = member
        configureTunnel(with: member)
        context.emit(.memberAdmitted(certificate, isHeard: isHeard))
        context.act(.forwardingChanged)
    }

    /// Evicts the oldest member that is known only by its certificate.
    private mutating func evictUnseenMember(_ context: inout StepContext) -> Bool {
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

    /// Removes a member with its sessions, paths, liveness state and DNS names.
    mutating func forget(_ member: NodeID, _ context: inout StepContext) {
        guard let key = known[member]?.certificate.staticKey else { return }
        disconnect(member, &context)
        // Omitting the sessions from the forwarding table makes these actions unnecessary.
        var unused: [TunnelAction] = []
        tunnels.removePeer(key, into: &unused)
        swim.expel(member)
        nodesByKey[key] = nil
        known[member] = nil
        ephemeral.remove(member)
        neighbors[member] = nil
        context.emit(.memberForgotten(member))
        context.act(.forwardingChanged)
    }

    /// Sets the pre-shared key and cipher suite of a member's tunnel.
    mutating func configureTunnel(with member: NodeID) {
        guard let member = known[member] else { return }
        configureTunnel(
            with: member.certificate.staticKey, supporting: member.suites ?? .chaCha20Poly1305)
    }

    mutating func configureTunnel(with key: StaticPublicKey, supporting theirs: PacketSuites) {
        tunnels.setPeer(
            TunnelPeerConfiguration(
                publicKey: key, presharedKey: presharedKey(with: key),
                suite: suites.chosen(with: theirs)))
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

    /// Records the IPv4 address assigned to a member.
    mutating func addressAssigned(
        _ address: AssignedAddress?, to member: NodeID, _ context: inout StepContext
    ) {
        if known[member]?.ipv4 != address?.ipv4 { context.act(.forwardingChanged) }
        known[member]?.address = address
    }

    // MARK: - Tunnel keys

    /// Whether another member has the tunnel key of `certificate`. A certificate does not prove
    /// possession, so the first claimant keeps the key until another proves that it holds it.
    private func isKeyTaken(
        _ certificate: MembershipCertificate, _ context: inout StepContext
    ) -> Bool {
        let key = certificate.staticKey
        let holder = nodesByKey[key]
        guard key == identity.staticKey.publicKey || holder != nil, holder != certificate.nodeID
        else { return false }
        context.drop("tunnel key of another member")
        if let holder, known[certificate.nodeID] == nil,
            !keyClaimants.contains(where: { $0.nodeID == certificate.nodeID })
        {
            context.emit(.keyContested(certificate, holder: holder))
        }
        return true
    }

    /// Adds a certificate that contests a member's unproven tunnel key.
    ///
    /// - Returns: the claimant that was evicted to make room, if any.
    mutating func addKeyClaimant(_ certificate: MembershipCertificate) -> NodeID? {
        keyClaimants.append(certificate)
        return keyClaimants.count > Members.keyClaimantLimit
            ? keyClaimants.removeFirst().nodeID : nil
    }

    /// Handles a message from `rival` that was sealed under the key derived from both tunnel keys,
    /// which proves possession. Removes the member that falsely claimed the key first.
    mutating func keyProven(by rival: NodeID, _ context: inout StepContext) {
        guard known[rival] == nil,
            let index = keyClaimants.firstIndex(where: { $0.nodeID == rival })
        else { return }
        let certificate = keyClaimants.remove(at: index)
        if let holder = nodesByKey[certificate.staticKey] {
            context.log(
                .warning, "member \(label(of: holder)) presented the tunnel key of \(rival.short)")
            forget(holder, &context)
        }
        context.emit(.keyClaimProven(certificate))
    }

    // MARK: - Revocation

    /// Adopts new rules, and immediately removes every node that is no longer a member.
    mutating func follow(_ rules: MembershipRules, _ context: inout StepContext) {
        if rules.status(of: certificate) == .revoked, self.rules.status(of: certificate) != .revoked
        {
            context.log(.error, "this machine's certificate was revoked with the admin key")
        }
        self.rules = rules
        for (member, found) in known.sorted(by: { $0.key < $1.key }) {
            let status = rules.status(of: found.certificate)
            guard !rules.accepts(found.certificate) else { continue }
            let change = status == .revoked ? "was revoked with the admin key" : "is pending"
            if status != .member { context.log(.notice, "member \(label(of: member)) \(change)") }
            forget(member, &context)
            let address = found.endpoint.flatMap { $0.isVirtual ? nil : $0 }
            context.emit(.nodeRejected(found.certificate, at: address ?? found.candidates.first))
        }
        for claimant in keyClaimants where !rules.accepts(claimant) {
            context.emit(.memberForgotten(claimant.nodeID))
        }
        keyClaimants.removeAll { !rules.accepts($0) }
    }

    // MARK: - This machine's certificate

    /// Issues this node a voter certificate with the token's issuer key, and publishes it.
    mutating func becomeVoter(_ context: inout StepContext) {
        let roles: MembershipRoles = [.member, .voter]
        guard !certificate.roles.contains(.voter), let issuer = token.issuer(for: roles),
            let renewed = try? MembershipCertificate.issue(
                nodeID: node, staticKey: identity.staticKey.publicKey, roles: roles,
                serial: certificate.serial + 1, meshID: token.meshID,
                delegation: issuer.delegation, issuerKey: issuer.key),
            // A transfer may have omitted the voters' delegation.
            rules.status(of: renewed) == .member
        else { return }
        certificate = renewed
        context.act(.persist(.certificate(renewed.encode())))
        context.log(.notice, "this node is a voter for the cluster bootstrap")
        context.emit(.certificateRenewed(renewed))
    }
}
