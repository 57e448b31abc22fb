import AdminLog
import MeshBase
import MeshNode
import ProcessSupport

/// Membership and the admin log.
extension Diagnosis {
    var trustFindings: [Diagnostic] {
        guard let trust else { return [] }
        var findings: [Diagnostic] = []
        // A node that is still joining reports the exact reason.
        if trust.status == .pending,
            details?.warnings.contains(where: { $0.has(.notJoined) }) != true
        {
            findings.append(
                Diagnostic(
                    .nodePending, .problem,
                    "this node is not a member: its token or invitation is closed, expired or "
                        + "used up",
                    remedy: Remedy(.subcommand("admit \(trust.node)", on: .admin))
                        .or(.useToken(.newInvitation, on: .thisMachine))))
        }

        let outdated = trust.members.filter(\.outdated).map(\.label).sorted()
        if !outdated.isEmpty {
            findings.append(
                Diagnostic(
                    .membersOutdated, trust.tokenOpen ? .note : .problem,
                    "these members run a release that accepts a closed token and rejects invited "
                        + "nodes: \(outdated.joined(separator: ", "))",
                    action: .manual("upgrade them")))
        }
        if trust.needsRotation {
            findings.append(
                Diagnostic(
                    .secretNotRotated, .note,
                    "no rotated discovery secret is current, so anyone who has the token can "
                        + "locate the members", action: .subcommand("rotate", on: .admin)))
        }
        if trust.tokenOpen, status.cluster.works {
            findings.append(
                Diagnostic(
                    .tokenOpen, .note, "anyone who has the token can still join the mesh",
                    remedy: Remedy(
                        .subcommand("token close", on: .admin), "if all machines have joined")))
        }
        return findings + secretFindings(trust) + quotaFindings(trust) + invitationFindings(trust)
    }

    private func secretFindings(_ trust: TrustModel) -> [Diagnostic] {
        (trust.revoked ?? []).compactMap { node in
            node.secrets.map { secrets in
                let command = "admin acknowledge \(shortID(node.id))"
                return Diagnostic(
                    .secretsNotReplaced, .note,
                    "the revoked machine \(shortID(node.id)) was given "
                        + secrets.map(\.summary).joined(separator: "; "),
                    remedy: Remedy(.subcommand("\(command) --dry-run", on: .admin))
                        .then(.manual("follow the steps that it prints"))
                        .then(.subcommand(command, on: .admin)))
            }
        }
    }

    private func quotaFindings(_ trust: TrustModel) -> [Diagnostic] {
        let usage = QuotaWarning.all(
            logPercent: trust.logPercent ?? 0, quotaPercent: trust.quotaPercent ?? [:])
        return usage.map { Diagnostic(.adminQuotaLow, .note, $0.text, action: .manual($0.fix)) }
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
                remedy: Remedy(
                    .subcommand(
                        "admit \(trust.node) --group \(groups.joined(separator: ",").shellWord)",
                        on: .admin),
                    "if the machine belongs in the invitation's groups"))
        ]
    }
}
