import AdminLog
import Cryptography
import Membership
import MeshBase
import NetAddress

/// Reports the members, and the nodes that are not members.
extension Trust {
    func report(
        at now: WallTime, _ machines: MachineDirectory, _ records: Records, _ cluster: Cluster
    ) -> TrustReport {
        let certificates = [rules.own] + machines.members.values.map(\.certificate)
        return TrustReport(
            members: reportMembers(
                certificates.sorted { $0.nodeID < $1.nodeID }, root: records.token.root, at: now,
                machines),
            pending: pendingNodes, revoked: revokedNodes(machines),
            ownerObjects: ownerObjects(
                certificates + records.retiredCertificates, records, cluster),
            ownStatus: rules.ownStatus,
            alarms: alarms)
    }

    private func reportMembers(
        _ certificates: [MembershipCertificate], root: NodeID, at now: WallTime,
        _ machines: MachineDirectory
    ) -> [TrustReport.Member] {
        let emptyDigest = AdminState(owner: root).digest
        let secretHash = log.state.rotation?.secretHash
        return certificates.map { certificate in
            let (node, delegation) = (certificate.nodeID, certificate.delegation)
            let facts = machines.facts(of: node)
            let confirmed = node == self.node ? LogConfirmation(log) : facts.logConfirmation
            return TrustReport.Member(
                id: node, certificate: certificate,
                credential: rules.credential(of: delegation)
                    ?? .invitation(issuer: delegation.issuer),
                firstContact: firstContacts[node] ?? now, release: facts.release,
                confirmedDigest: facts.areKnown
                    ? confirmed?.digest ?? emptyDigest : nil,
                holdsSecret: secretHash != nil && confirmed?.secretHash == secretHash)
        }
    }

    var pendingNodes: [TrustReport.Pending] {
        rejected.sorted.compactMap { entry in
            let status = rules.status(of: entry.certificate)
            guard status == .pending || status == .unknownInvitation else { return nil }
            return TrustReport.Pending(
                id: entry.certificate.nodeID,
                credential: rules.credential(of: entry.certificate.delegation),
                address: entry.address, firstSeen: entry.firstSeen, lastSeen: entry.lastSeen)
        }
    }

    private func revokedNodes(_ machines: MachineDirectory) -> [TrustReport.Revoked] {
        let certificates = Dictionary(
            rejected.sorted.map { ($0.certificate.nodeID, $0.certificate) }
        ) { $1 }
        return rules.revokedNodes.filter { machines.members[$0] == nil }.sorted().map { node in
            TrustReport.Revoked(
                id: node,
                credential: certificates[node].map {
                    rules.credential(of: $0.delegation) ?? .invitation(issuer: $0.delegation.issuer)
                },
                isInLedger: rules.withdrawals.serials[node] == .max)
        }
    }

    private func ownerObjects(
        _ certificates: [MembershipCertificate], _ records: Records, _ cluster: Cluster
    ) -> Set<Bytes32> {
        let token = records.token
        let delegations = Set(
            certificates.map(\.delegation) + token.issuers.map(\.delegation) + token.voterGrants)
        let origins = delegations.compactMap(rules.origin).filter {
            rules.state.credential(of: $0) == .token
        }
        let policies = records.ledger.entries(bucket: LedgerBucket.policy).map { $0.encode() }
        let orders = cluster.appliedOrders(
            in: records.ledger.entries(bucket: LedgerBucket.cluster), owner: rules.state.owner)
        return Set(origins.map(\.delegationHash) + (policies + orders).map { sha256($0) })
    }

    /// The warning of a node that its own log excludes.
    var exclusion: Diagnostic? {
        switch rules.ownStatus {
        case .revoked:
            return Diagnostic(
                .nodeRevoked, "this machine's certificate was revoked with the admin key",
                remedy: Remedy.rejoinAsNewMachine("if this machine should be a member again"))
        case .pending:
            let credential = rules.credential(of: rules.own.delegation)
            // An open invitation still lets this node join.
            if let credential, log.state.closings[credential] == nil { return nil }
            return Diagnostic(
                .nodeRevoked,
                "this machine is not a member, because its token or invitation is closed",
                remedy: Remedy(.run(.admit(node), on: .admin)))
        case .member, .unknownInvitation:
            return nil
        }
    }
}

extension NodeParameters {
    /// The invitation that this node was started with, if it is a member through another credential.
    package var unusedInvitation: NodeID? {
        let issuer = token.invitationIssuer
        return issuer == certificate.delegation.issuer ? nil : issuer
    }

    func logUnusedInvitation(_ context: inout StepContext) {
        guard let unused = unusedInvitation else { return }
        context.log(
            .notice,
            "invitation \(unused.short) has no effect, because this machine has joined before; to "
                + "change its groups, run `edgevpn-swift admit \(identity.node) --group NAME` "
                + "with the admin key; if this machine was revoked, stop the node and run "
                + "`edgevpn-swift leave-mesh` instead"
        )
    }
}
