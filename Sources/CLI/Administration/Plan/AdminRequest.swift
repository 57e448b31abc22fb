import AccessPolicy
import AdminLog
import Membership
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import RecoveryPlanning

/// A signed command, with the effects that the operator has asked for. Any other effect is a risk.
package struct AdminRequest {
    /// The first line of the report.
    let summary: String
    package let command: AdminCommand
    /// A revocation for the ledger.
    var withdrawal: RevocationList?
    /// The question of a command that always needs confirmation.
    package var question: String?
    /// The IDs of the machines that are meant to lose their membership.
    package var excluded: Set<String> = []
    /// The IDs of the machines whose ledger entries the command erases.
    var forgotten: Set<String> = []
    /// Whether the command is meant to close the token or invitations.
    package var closesCredentials: Bool = false
    /// What the command changes in the cluster, other than by excluding machines.
    var change: AdminChange?
    /// The risks that do not follow from the admin log.
    var otherRisks: [AdminRisk] = []
    /// The role changes that the nodes derive from the entries.
    var scaling: ScalingPlanModel?

    package init(_ summary: String, _ command: AdminCommand) {
        (self.summary, self.command) = (summary, command)
    }

    func plan(from before: MeshState, to after: MeshState, at now: WallTime) -> AdminPlan {
        var plan = AdminPlan(from: before, to: after, forgetting: forgotten, at: now)
        plan.scaling = scaling
        return plan
    }

    /// The risks in the mesh. ``ChangeReview`` has those in the cluster.
    ///
    /// - Parameter checkpoint: one that is submitted before the command.
    package func risks(
        of plan: AdminPlan, from before: MeshState, to after: MeshState,
        checkpoint: AdminEntry? = nil
    )
        -> [AdminRisk]
    {
        sideEffects(plan, before, after) + accessRisks(plan)
            + quotaRisks(after, checkpoint)
            + otherRisks
    }

    private func sideEffects(_ plan: AdminPlan, _ before: MeshState, _ after: MeshState)
        -> [AdminRisk]
    {
        let isVoiding = before.log.entries.values.contains { entry in
            if case .join = entry.body { false } else { after.log.entries[entry.hash] == nil }
        }
        let lost = plan.machines.filter { $0.isExcluded && !excluded.contains($0.id) }
        let returning = plan.machines.filter { $0.before.status == .revoked }
        var effects: [String] = []
        if !lost.isEmpty { effects.append("the command also excludes \(list(lost))") }
        if !returning.isEmpty {
            effects.append("the command undoes the revocation of \(list(returning))")
        }
        if isVoiding {
            let changed = plan.machines.filter {
                $0.before.status != .revoked && $0.after.status == .member
            }
            if !changed.isEmpty {
                effects.append("the command changes the rights of \(list(changed))")
            }
            effects += plan.credentials.added.map { "the command reopens \(credentialName($0))" }
            if let policy = plan.policy {
                effects.append("the command reverts the access policy: \(policy.text)")
            }
        } else if !closesCredentials {
            // An invitation ends with its last sponsor anyway.
            let closed = before.trust.invitations.filter {
                plan.credentials.removed.contains($0.id) && !excluded.isSuperset(of: $0.sponsors)
            }
            effects += closed.map {
                "the command closes \(credentialName($0.id)), which has other sponsors"
            }
        }
        return effects.map { AdminRisk(.confirmation, $0, fix: "check that you intend this") }
    }

    private func accessRisks(_ plan: AdminPlan) -> [AdminRisk] {
        let leaving = plan.machines.filter(\.isExcluded)
        var risks = plan.routes.filter { route in
            route.ends && !leaving.contains { $0.id == route.router.id }
        }.map {
            AdminRisk(
                .none, "\($0.text) ends",
                fix: "to keep it, check networks, exits and settings in the policy")
        }
        for (credential, rights) in plan.newMachines.sorted(by: { $0.key < $1.key })
        where !rights.access.isEmpty {
            risks.append(
                AdminRisk(
                    .none,
                    "a machine that joins with \(credentialName(credential)) gets \(rights.access.names.joined(separator: " and ")) access",
                    fix: "check that you intend this"))
        }
        let writers = leaving.filter { $0.before.access.contains(.write) }
        if !writers.isEmpty {
            risks.append(
                AdminRisk(
                    .none,
                    "the options that \(list(writers)) set on other machines stay, except for trusted networks",
                    fix:
                        "check `edgevpn-swift doctor --on all` and `edgevpn-swift config show --on all`"
                ))
        }
        let users = leaving.filter { $0.before.access.contains(.kubectl) }
        if !users.isEmpty {
            risks.append(
                AdminRisk(
                    .none,
                    "the kubectl certificate of \(list(users)) works for up to an hour wherever port 6443 is open outside the mesh",
                    fix:
                        "delete its role bindings, or run `edgevpn-swift set --cluster-ports closed` on each server"
                ))
        }
        return risks
    }

    func risks(in review: ChangeReview) -> [AdminRisk] {
        // A command that asks nothing about the machines that it names must not start now.
        guard question == nil, !excluded.isEmpty else { return review.risks }
        return review.risks.map { AdminRisk(.none, $0.text, fix: $0.fix) }
    }

    private func quotaRisks(_ after: MeshState, _ checkpoint: AdminEntry?) -> [AdminRisk] {
        guard let signer = command.entries.first?.signer else { return [] }
        let budget = AdminBudget(after.log, after: checkpoint)
        let quota = budget.quotaPercent(of: signer)
        return QuotaWarning.all(
            logPercent: budget.logPercent, quotaPercent: ["\(signer)": quota]
        )
        .map { AdminRisk(.none, $0.text, fix: $0.fix) }
    }
}
