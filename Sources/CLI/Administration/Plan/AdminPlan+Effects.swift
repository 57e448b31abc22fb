import AccessPolicy
import MeshBase
import NetAddress
import Operations

/// The parts of a plan that compare two ``MemberEffects``.
extension AdminPlan {
    /// A change of what the policy sets for a member.
    package struct SettingChange: Encodable, Hashable, Sendable {
        package let machine: AdminOutcome.Machine
        package let change: ConfigPlanModel.Change
    }

    /// A change of what a member may do on others.
    package struct GrantChange: Encodable, Hashable, Sendable {
        package let machine: AdminOutcome.Machine
        package let targets: [AdminOutcome.Machine]
        package let before: [String]
        package let after: [String]
    }

    package struct RouteChange: Encodable, Hashable, Sendable {
        package let router: AdminOutcome.Machine
        /// A prefix, or `internet` for an exit node.
        package let network: String
        /// `false` if the route comes into use.
        package let ends: Bool

        var text: String {
            "the route to \(network == "internet" ? "the Internet" : network) through \(router.label)"
        }
    }

    struct Comparison {
        let before: MemberEffects
        let after: MemberEffects
        let members: [NodeID: TrustMemberModel]

        private func named(_ id: NodeID) -> AdminOutcome.Machine {
            .init(id: "\(id)", hostname: members[id]?.hostname)
        }

        var settings: [SettingChange] {
            after.options.sorted { $0.key < $1.key }.flatMap { id, new in
                let old = before.options[id] ?? [:]
                return Set(old.keys).union(new.keys).sorted().filter { old[$0] != new[$0] }.map {
                    SettingChange(
                        machine: named(id),
                        change: .init(option: $0, before: old[$0], after: new[$0]))
                }
            }
        }

        /// Omits the machines that lose their membership, and with it all access.
        var grants: [GrantChange] {
            after.options.keys.sorted().flatMap { id in
                let (old, new) = (before.access(of: id), after.access(of: id))
                let changed = Set(old.keys).union(new.keys).sorted().filter {
                    after.options[$0] != nil && old[$0] != new[$0]
                }
                return Dictionary(grouping: changed) {
                    [old[$0]?.names ?? [], new[$0]?.names ?? []]
                }
                .sorted { $0.value.lexicographicallyPrecedes($1.value) }
                .map {
                    GrantChange(
                        machine: named(id), targets: $1.map(named), before: $0[0], after: $0[1])
                }
            }
        }

        var routes: [RouteChange] {
            let old = before.routesInUse
            return old.symmetricDifference(after.routesInUse).map {
                RouteChange(
                    router: named($0.router), network: $0.network?.description ?? "internet",
                    ends: old.contains($0))
            }.sorted { $0.text < $1.text }
        }
    }
}
