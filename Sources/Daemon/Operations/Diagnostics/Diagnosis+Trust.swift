import AdminLog
import MeshBase
import MeshNode
import ProcessSupport

/// Membership and the admin log.
extension Diagnosis {
    var trustFindings: [Diagnostic] {
        guard let trust else { return [] }
        var findings = trust.alarms.map {
            Diagnostic(
                code: $0.code, section: DoctorCode.tokenOpen.section, level: .problem,
                text: $0.text, remedy: Remedy(.manual($0.fix)))
        }
        // A node that is still joining reports the exact reason.
        if trust.status == .pending,
            details?.warnings.contains(where: { $0.has(.notJoined) }) != true
        {
            findings.append(
                Diagnostic(
                    .nodePending, .problem,
                    "this node is not a member: its token or invitation is closed, expired or "
                        + "used up",
                    fix: "run `edgevpn-swift admit \(trust.node)` on a member that has the admin "
                        + "key, or start this node with a new invitation"))
        }

        let outdated = trust.members.filter(\.outdated).map(\.label).sorted()
        if !outdated.isEmpty {
            findings.append(
                Diagnostic(
                    .membersOutdated, trust.tokenOpen ? .note : .problem,
                    "these members run a release that accepts a closed token and rejects invited "
                        + "nodes: \(outdated.joined(separator: ", "))", fix: "upgrade them"))
        }
        if trust.needsRotation {
            findings.append(
                Diagnostic(
                    .secretNotRotated, .note,
                    "no rotated discovery secret is current, so anyone who has the token can "
                        + "locate the members", fix: "run `edgevpn-swift rotate`"))
        }
        if trust.tokenOpen, status.cluster.works {
            findings.append(
                Diagnostic(
                    .tokenOpen, .note, "anyone who has the token can still join the mesh",
                    fix: "when all machines have joined, run `edgevpn-swift token close`"))
        }
        return findings + secretFindings(trust) + quotaFindings(trust) + invitationFindings(trust)
    }

    private func secretFindings(_ trust: TrustModel) -> [Diagnostic] {
        (trust.revoked ?? []).compactMap { node in
            node.secrets.map { secrets in
                let command = "edgevpn-swift admin acknowledge \(shortID(node.id))"
                return Diagnostic(
                    .secretsNotReplaced, .note,
                    "the revoked machine \(shortID(node.id)) was given "
                        + secrets.map(\.summary).joined(separator: "; "),
                    fix:
                        "follow the steps that `\(command) --dry-run` prints, then run `\(command)`"
                )
            }
        }
    }

    private func quotaFindings(_ trust: TrustModel) -> [Diagnostic] {
        let usage = QuotaWarning.all(
            logPercent: trust.logPercent ?? 0, quotaPercent: trust.quotaPercent ?? [:])
        return usage.map { Diagnostic(.adminQuotaLow, .note, $0.text, fix: $0.fix) }
    }

    /// An image may carry an invitation for new machines, so only other groups are worth a note.
    private func invitationFindings(_ trust: TrustModel) -> [Diagnostic] {
        guard let unused = trust.invitations.first(where: { $0.id == trust.unusedInvitation }),
            let own = access?.machines.first
        else { return [] }
        let groups = unused.groups ?? ["by-token"]
        guard groups != own.groups, unused.groups ?? [] != own.invitedGroups else { return [] }
        return [
            Diagnostic(
                .invitationUnused, .note,
                "invitation \(shortID(unused.id)) has no effect, because this machine has joined before",
                fix:
                    "to move the machine to its groups, run `edgevpn-swift admit \(trust.node) --group "
                    + "\(groups.joined(separator: ","))` with the admin key")
        ]
    }
}
