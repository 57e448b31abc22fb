import AdminLog
import Cryptography
import Membership
import MeshBase
import NetAddress
import WireGuard

/// Admits members: certificates, tunnel keys and table capacity.
extension Peering {
    /// Bounds memory use. A mesh hits other limits before it reaches this size.
    static let memberLimit = 4_096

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
            guard known.count < Peering.memberLimit || isHeard && evictUnseenMember() else {
                context.drop("too many members")
                return false
            }
            known[member] = Member(certificate: certificate, at: context.now.boot)
            swim.admit(member)
            if !isSmall { scheduleSearch(at: context.now.boot) }
            context.log(.debug, "learned of member \(member.short)")
        }
        keys.assign(certificate.staticKey, to: member)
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
        keys.assign(key, to: nil)
        known[member] = nil
        ephemeral.remove(member)
        neighborhood.forget(member)
    }

    /// Sets the pre-shared key and cipher suite of a member's tunnel.
    mutating func configureTunnel(with member: NodeID) {
        guard let member = known[member] else { return }
        configureTunnel(
            with: member.certificate.staticKey, supporting: member.suites ?? .chaCha20Poly1305)
    }

    mutating func configureTunnel(with key: StaticPublicKey, supporting theirs: PacketSuites) {
        // Most pairs of members in a large mesh never have a session.
        tunnels.setPeer(keys.peer(key, supporting: theirs), defersKeyAgreement: true)
    }

    /// Ends probation for the claims restored from a previous run, which predate any new claim.
    mutating func trustRestoredAddresses(at now: BootInstant) {
        for member in known.all.keys { known[member]?.address?.provenAt = now }
    }

    // MARK: - Tunnel keys

    /// Whether another node has the tunnel key of `certificate`.
    private func isKeyTaken(
        _ certificate: MembershipCertificate, _ context: inout StepContext
    ) -> Bool {
        let claim = keys.claim(of: certificate)
        guard claim != .available else { return false }
        context.drop("tunnel key of another member")
        if case .contestable(let holder) = claim, known[certificate.nodeID] == nil {
            context.emit(.keyContested(certificate, holder: holder))
        }
        return true
    }

    /// Handles a message from `rival` that was sealed under the key derived from both tunnel keys,
    /// which proves possession. Removes the member that falsely claimed the key first.
    mutating func keyProven(
        by rival: NodeID, at address: SocketAddress?, _ context: inout StepContext
    ) {
        guard known[rival] == nil, let certificate = keys.removeClaimant(rival) else { return }
        if let holder = keys.holder(of: certificate.staticKey) {
            context.log(
                .warning, "member \(label(of: holder)) presented the tunnel key of \(rival.short)")
            forget(holder)
        }
        context.emit(.certificateFound(certificate, isHeard: true))
        if let address { context.emit(.path(.selected(rival, address))) }
        context.emit(.memberMissing(rival, isForced: true))
    }

    // MARK: - Ephemeral members

    /// Records what a member has declared, in its signed facts or its signed introduction.
    mutating func setEphemeral(_ isEphemeral: Bool, _ member: NodeID, _ context: inout StepContext)
    {
        if isEphemeral, known[member] != nil {
            if ephemeral.insert(member).inserted { announceEphemeral(member, &context) }
        } else {
            ephemeral.remove(member)
        }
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
        return keys.removeClaimants(rejectedBy: rules)
    }
}
