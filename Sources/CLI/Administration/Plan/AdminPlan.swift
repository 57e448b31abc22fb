import AdminLog
import MeshBase
import Operations
import RecoveryPlanning

/// The difference between two states of the mesh. A command shows it before it submits anything,
/// derives its risks from it, and computes it again for its report.
package struct AdminPlan: Encodable, Hashable, Sendable {
    package struct Machine: Encodable, Hashable, Sendable {
        package let id: String
        package let hostname: String?
        package let before: MachineRights
        package let after: MachineRights

        var isExcluded: Bool {
            before.status == .member && [.pending, .revoked].contains(after.status)
        }

        /// See ``AdminOutcome/Machine``.
        package static func == (left: Machine, right: Machine) -> Bool {
            left.id == right.id && left.before == right.before && left.after == right.after
        }

        package func hash(into hasher: inout Hasher) { hasher.combine(id) }
    }

    /// The IDs in a set, sorted.
    package struct SetChange: Encodable, Hashable, Sendable {
        package let added: [String]
        package let removed: [String]
        package let kept: [String]

        init(from before: some Sequence<String>, to after: some Sequence<String>) {
            let (before, after) = (Set(before), Set(after))
            added = after.subtracting(before).sorted()
            removed = before.subtracting(after).sorted()
            kept = before.intersection(after).sorted()
        }
    }

    /// The versions of the access policy; `nil` where all traffic is allowed.
    package struct PolicyChange: Encodable, Hashable, Sendable {
        package let before: UInt64?
        package let after: UInt64?
    }

    /// The uses of an invitation that another sponsor takes over.
    package struct Handover: Encodable, Hashable, Sendable {
        let invitation: String
        let sponsor: AdminOutcome.Machine
        let uses: Int
    }

    /// Only the machines whose rights change.
    package let machines: [Machine]
    /// `token` and the invitations, as far as they can admit a new machine.
    package let credentials: SetChange
    /// By credential, the rights of the machines that it admits, if they are new or change.
    package let newMachines: [String: MachineRights]
    package let handovers: [Handover]
    package let settings: [SettingChange]
    package let grants: [GrantChange]
    package let routes: [RouteChange]
    /// The owner's key and the admin keys.
    package let keys: SetChange
    package let newOwner: String?
    package let policy: PolicyChange?
    package let rotatesSecret: Bool
    /// The revoked machines whose datastore secrets the operator has not acknowledged.
    package let exposures: SetChange
    /// Absent unless a server loses its membership.
    package var quorum: ChangeReview.Quorum?
    /// The names of the forgotten machines that the servers remove from the datastore.
    package let removals: [String]
    /// Present for `cluster scale`.
    package var scaling: ScalingPlanModel?

    /// - Parameter forgotten: the IDs of the machines that the command forgets.
    package init(
        from before: MeshState, to after: MeshState, forgetting forgotten: Set<String> = [],
        at now: WallTime
    ) {
        removals = before.trust.members.filter { forgotten.contains($0.id) }.compactMap(
            \.datastoreName)
        let ids = before.machines.union(after.machines).sorted()
        machines = zip(ids, zip(before.rights(of: ids), after.rights(of: ids)))
            .map {
                Machine(
                    id: "\($0)", hostname: before.members[$0]?.hostname, before: $1.0, after: $1.1)
            }
            .filter { $0.before != $0.after }
        credentials = SetChange(
            from: before.log.openCredentials(at: now).map(\.text),
            to: after.log.openCredentials(at: now).map(\.text))
        let admitted = before.rightsOfNewMachines(at: now)
        newMachines = after.rightsOfNewMachines(at: now).filter { admitted[$0] != $1 }
        handovers = Handover.all(from: before, to: after)
        let effects = Comparison(
            before: MemberEffects(before), after: MemberEffects(after), members: before.members)
        settings = effects.settings
        grants = effects.grants
        routes = effects.routes
        keys = SetChange(from: before.keys.map(\.description), to: after.keys.map(\.description))
        newOwner = before.log.owner == after.log.owner ? nil : "\(after.log.owner)"
        policy =
            before.policy == after.policy
            ? nil : PolicyChange(before: before.policy?.version, after: after.policy?.version)
        rotatesSecret = before.log.rotation != after.log.rotation
        exposures = SetChange(
            from: before.log.openExposures.keys.map(\.description),
            to: after.log.openExposures.keys.map(\.description))
    }
}

extension AdminPlan.Handover {
    fileprivate static func all(from before: MeshState, to after: MeshState) -> [Self] {
        let added = after.log.invitations.values.filter {
            before.log.invitations[$0.hash] == nil
                && before.log.invitation(issuer: $0.terms.issuer) != nil
        }
        return added.sorted { $0.hash < $1.hash }.flatMap { invitation in
            invitation.terms.sponsors.sorted { $0.key < $1.key }.map { id, uses in
                Self(
                    invitation: "\(invitation.terms.issuer)",
                    sponsor: AdminOutcome.Machine(
                        id: "\(id)", hostname: before.members[id]?.hostname), uses: Int(uses))
            }
        }
    }
}
