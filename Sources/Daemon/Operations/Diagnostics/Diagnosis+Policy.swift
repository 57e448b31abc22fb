/// The access policy.
extension Diagnosis {
    /// Older denials are probably not what the operator is looking for.
    private static let denialAgeLimit: Int64 = 600
    private static let denialLimit = 5

    var policyFindings: [DoctorFinding] {
        guard let access, let policy = access.policy, policy.readable,
            let own = access.machines.first
        else { return [] }
        var findings = [
            DoctorFinding(
                .policyActive, .good,
                "access policy version \(policy.version) is in force; this machine's groups: "
                    + own.groups.joined(separator: ", "))
        ]
        let names = Set(own.groups + [own.id, own.label.lowercased(), "everyone"])
        let apply = "and run `edgevpn-swift access apply FILE`"
        let lists = policy.rules.flatMap { [$0.from, $0.to] } + [policy.servers, policy.agents]
        if (lists + [policy.exits] + policy.networks.values.map(\.via)).allSatisfy(names.isDisjoint)
        {
            findings.append(
                DoctorFinding(
                    .policyIsolates, .problem,
                    "no rule of the access policy applies to this machine, so all its traffic is denied",
                    fix: "add \(own.label) to a group in the policy file \(apply)"))
        }
        if status.node.exit != nil, names.isDisjoint(with: policy.exits) {
            findings.append(
                DoctorFinding(
                    .policyDeniesExit, .problem,
                    "the access policy does not allow this machine to be an exit node",
                    fix: "add \(own.label) to exits in the policy file \(apply)"))
        }
        let outdated = access.machines.filter { !$0.enforces }.map(\.label).sorted()
        if !outdated.isEmpty {
            findings.append(
                DoctorFinding(
                    .policyNotEnforced, .problem,
                    "these members run a release that does not enforce the access policy, so they "
                        + "cannot protect themselves, their subnets or their guests: "
                        + outdated.joined(separator: ", "), fix: "upgrade them"))
        }
        var seen: Set<String> = []
        let recent = access.denials.filter {
            $0.lastSeenSeconds < Self.denialAgeLimit && seen.insert($0.text).inserted
        }
        return findings
            + recent.prefix(Self.denialLimit).map {
                DoctorFinding(
                    .trafficDenied, .note, "denied \($0.lastSeenSeconds) s ago: \($0.text)",
                    fix: $0.fix)
            }
    }
}
