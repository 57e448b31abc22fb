import NetAddress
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
    /// - Returns: whether the table has changed.
    mutating func admit(
        _ certificate: MembershipCertificate, isHeard: Bool, _ context: inout StepContext
    ) -> Bool {
        let member = certificate.nodeID
        guard member != node, !isKeyTaken(certificate, &context) else { return false }
        if let present = known[member]?.certificate {
            // A machine's keys never change.
            guard present != certificate, certificate.serial >= present.serial,
                present.staticKey == certificate.staticKey
            else { return false }
            known[member]?.certificate = certificate
        } else {
            guard known.count < Members.memberLimit || isHeard && evictUnseenMember() else {
                context.drop("too many members")
                return false
            }
            known[member] = Member(certificate: certificate, at: context.now.boot)
            swim.admit(member)
            if !isSmall { scheduleSearch(at: context.now.boot) }
            context.log(.debug, "learned of member \(member.short)")
        }
        nodesByKey[certificate.staticKey] = member
        configureTunnel(with: member)
        return true
    }

    /// Evicts the oldest member that is known only by its certificate.
    private mutating func evictUnseenMember() -> Bool {
        let unheard = known.all.filter { _, member in
            member.state == .unknown && member.suites == nil && member.endpoint == nil
        }
        let oldest = unheard.min {
            ($0.value.lastPresent, $0.key) < ($1.value.lastPresent, $1.key)
        }
        guard let oldest else { return false }
        forget(oldest.key)
        return true
    }

    /// Removes a member with its sessions, paths, liveness state and DNS names.
    mutating func forget(_ member: NodeID) {
        guard let key = known[member]?.certificate.staticKey else { return }
        // Omitting the sessions from the forwarding table makes these actions unnecessary.
        var unused: [TunnelAction] = []
        tunnels.removePeer(key, into: &unused)
        swim.expel(member)
        nodesByKey[key] = nil
        known[member] = nil
        ephemeral.remove(member)
        neighbors[member] = nil
    }

    /// Sets the pre-shared key and cipher suite of a member's tunnel.
    mutating func configureTunnel(with member: NodeID) {
        guard let member = known[member] else { return }
        configureTunnel(
            with: member.certificate.staticKey, supporting: member.suites ?? .chaCha20Poly1305)
    }

    mutating func configureTunnel(with key: StaticPublicKey, supporting theirs: PacketSuites) {
        // Most pairs of members in a large mesh never have a session.
        tunnels.setPeer(
            TunnelPeerConfiguration(
                publicKey: key, presharedKey: presharedKey(with: key),
                suite: suites.chosen(with: theirs)), defersKeyAgreement: true)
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

    /// Ends probation for the claims restored from a previous run, which predate any new claim.
    mutating func trustRestoredAddresses(at now: BootInstant) {
        for member in known.all.keys { known[member]?.address?.provenAt = now }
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
    mutating func keyProven(
        by rival: NodeID, at address: SocketAddress?, _ context: inout StepContext
    ) {
        guard known[rival] == nil,
            let index = keyClaimants.firstIndex(where: { $0.nodeID == rival })
        else { return }
        let certificate = keyClaimants.remove(at: index)
        if let holder = nodesByKey[certificate.staticKey] {
            context.log(
                .warning, "member \(label(of: holder)) presented the tunnel key of \(rival.short)")
            forget(holder)
        }
        context.emit(.certificateFound(certificate, isHeard: true))
        if let address { context.emit(.path(.selected(rival, address))) }
        context.emit(.memberMissing(rival, isForced: true))
    }

    // MARK: - Revocation

    /// Removes every node that is not a member under `rules`.
    ///
    /// - Returns: the key claimants among them.
    mutating func removeNonMembers(under rules: MembershipRules, _ context: inout StepContext)
        -> [NodeID]
    {
        for (member, found) in known.all.sorted(by: { $0.key < $1.key }) {
            let status = rules.status(of: found.certificate)
            guard !rules.accepts(found.certificate) else { continue }
            let change = status == .revoked ? "was revoked with the admin key" : "is pending"
            if status != .member { context.log(.notice, "member \(label(of: member)) \(change)") }
            forget(member)
            let address = found.endpoint.flatMap { $0.isVirtual ? nil : $0 }
            context.emit(.nodeRejected(found.certificate, at: address ?? found.candidates.first))
        }
        defer { keyClaimants.removeAll { !rules.accepts($0) } }
        return keyClaimants.filter { !rules.accepts($0) }.map(\.nodeID)
    }
}
