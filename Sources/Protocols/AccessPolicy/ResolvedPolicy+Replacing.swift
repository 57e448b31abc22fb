import MeshBase

extension ResolvedPolicy {
    /// Returns the policy with `successor` in every group, rule, role, grant and setting of `machine`.
    package func replacing(_ machine: NodeID, with successor: NodeID) -> ResolvedPolicy {
        func replace(_ selector: AccessSelector) -> AccessSelector {
            selector == .machine(machine) ? .machine(successor) : selector
        }
        var result = ResolvedPolicy(
            groups: groups.mapValues { Set($0.map { $0 == machine ? successor : $0 }) },
            networks: networks.mapValues {
                PolicyNetwork(ranges: $0.ranges, via: $0.via.map(replace))
            },
            guests: guests.mapValues { PolicyGuest(groups: $0.groups, via: $0.via.map(replace)) },
            rules: rules.map {
                AccessRule(
                    from: $0.from.map(replace), to: $0.to.map(replace), allow: $0.allow,
                    line: $0.line)
            },
            servers: servers.map(replace), agents: agents.map(replace), exits: exits.map(replace))
        result.grants = grants.map {
            PolicyGrant(from: $0.from.map(replace), to: $0.to.map(replace), access: $0.access)
        }
        result.settings = settings.map {
            PolicySetting(target: replace($0.target), option: $0.option, values: $0.values)
        }
        return result
    }
}
