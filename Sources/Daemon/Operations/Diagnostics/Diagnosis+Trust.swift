import AdminLog
import MeshBase
import MeshNode
import ProcessSupport

/// Membership and the admin log.
extension Diagnosis {
    var trustFindings: [Diagnostic] {
        guard let trust else { return [] }
        var findings: [Diagnostic] = []
        if trust.status == .pending {
            findings.append(
                Diagnostic(
                    .nodePending,
                    remedy: Remedy(.admin(.admit(trust.node, groups: [])))
                        .or(.useToken(.newInvitation, on: .thisMachine))))
        }

        let outdated = trust.members.filter { $0.outdated && $0.online }.map(\.label).sorted()
        if !outdated.isEmpty {
            findings.append(
                Diagnostic(
                    .membersOutdated,
                    "these members run a release before 0.6.0, which may ignore revocations and "
                        + "the access policy: \(outdated.joined(separator: ", "))",
                    remedy: Remedy(.manual("upgrade them"))))
        }
        if trust.needsRotation {
            findings.append(Diagnostic(.secretNotRotated))
        }
        if trust.tokenOpen, status.cluster.works {
            findings.append(Diagnostic(.tokenOpen))
        }
        return findings + secretFindings(trust) + quotaFindings(trust) + invitationFindings(trust)
    }

    private func secretFindings(_ trust: TrustModel) -> [Diagnostic] {
        trust.revoked.compactMap { node in
            node.secrets.map { secrets in
                Diagnostic(
                    .secretsNotReplaced,
                    "the revoked machine \(shortID(node.id)) was given "
                        + secrets.map(\.summary).joined(separator: "; "),
                    remedy: Remedy(.admin(.acknowledge(shortID(node.id), isDryRun: true)))
                        .then(.manual("follow the steps that it prints"))
                        .then(.admin(.acknowledge(shortID(node.id), isDryRun: false))))
            }
        }
    }

    private func quotaFindings(_ trust: TrustModel) -> [Diagnostic] {
        let usage = QuotaWarning.all(
            logPercent: trust.logPercent, quotaPercent: trust.quotaPercent)
        return usage.map { Diagnostic(.adminQuotaLow, $0.text, remedy: $0.remedy) }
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
                .invitationUnused,
                "invitation \(shortID(unused.id)) has no effect, because this machine has joined before",
                remedy: Remedy(
                    .admin(.admit(trust.node, groups: groups)),
                    "if the machine belongs in the invitation's groups"))
        ]
    }
}
