import AccessPolicy
import AdminLog
import Configuration
import HTTPAPI
import MeshBase
import Operations
import PolicyFile
import ProcessSupport

extension AdminSession {
    /// - Parameter text: replaces the content of the file.
    package func applyPolicy(path: String, text: String? = nil) async throws -> AdminOutcome {
        let access = try await client.access()
        let file = try PolicyFile(path: path, text: text, access: access)
        let review = try PolicyReview(file, access: access, mesh: mesh, connections: .current)
        prompt.show(review.text(withLockouts: false))
        guard file.content != state.policy?.content else {
            return AdminOutcome("the access policy is unchanged")
        }
        var request = AdminRequest(
            "applied access policy version \((state.policy?.version ?? 0) &+ 1)",
            try sign { signer, _ in try signer.setPolicy(file.content, names: file.resolvedNames) })
        request.question = "Apply this policy to every member?"
        request.otherRisks = review.lockouts.map {
            AdminRisk(.force, $0, fix: "correct the policy")
        }
        request.otherRisks += try await backupRisks(of: request.command.entries)
        var outcome = try await perform(request)
        outcome.changes = review.changes
        outcome.warnings = review.warnings + review.lockouts
        return outcome
    }

    /// - Parameter replaces: whether the machine loses the kinds of access that `names` omits.
    package func grant(_ names: [String], to machine: String, replaces: Bool) async throws
        -> AdminOutcome
    {
        let (member, words) = (
            try trust.member(machine, "grant"), listed(in: names).map { $0.lowercased() }
        )
        let parsed = words.compactMap { MachineAccess(name: $0) }
        guard words == ["none"] || !words.isEmpty && parsed.count == words.count else {
            throw CommandFailure.usageError(
                "grant", "this kind of access does not exist",
                fix: "use read, write, kubectl or backup, or only none")
        }
        let node = try nodeID(member.id, "grant")
        var access = MachineAccess(parsed)
        // Read and write are two levels of one kind of access. The others are kinds of their own.
        for kind in [MachineAccess.write, .kubectl, .backup]
        where !replaces && !parsed.isEmpty && access.isDisjoint(with: kind) {
            access.formUnion(mesh.grant(of: node).intersection(kind))
        }
        let summary =
            access.isEmpty
            ? "removed the grant of"
            : "granted \(access.names.joined(separator: " and ")) access to"
        var request = AdminRequest(
            "\(summary) \(list([member]))",
            try sign { signer, _ in try signer.grant(access.rawValue, to: node) })
        let total = MachineAccess(
            mesh.applying(request.command.entries).rights(of: [node]).map(\.access))
        if total != access {
            let kept = total.names.filter { !access.names.contains($0) }.joined(separator: " and ")
            request.otherRisks = [
                AdminRisk(
                    .none, "the access policy still grants \(member.label) \(kept) access",
                    fix: "to end that, remove it from the policy's grants")
            ]
        }
        request.otherRisks += try await backupRisks(of: request.command.entries)
        return try await perform(request)
    }

    package func removePolicy() async throws -> AdminOutcome {
        guard state.policy?.content.isEmpty == false else {
            return AdminOutcome("no access policy is in force")
        }
        var request = AdminRequest(
            "removed the access policy: all traffic is allowed",
            try sign { signer, _ in try signer.setPolicy([]) })
        request.question =
            "Remove the access policy, so that every member and guest can reach every port and "
            + "join the cluster?"
        return try await perform(request)
    }

    /// Warns about an invitation whose groups would not have the intended effect.
    func warnings(aboutGroups groups: Set<String>) async throws -> [String] {
        guard !groups.isEmpty else { return [] }
        guard let policy = try await client.access().policy else {
            return [
                "warning: no access policy is in force, so the machine can reach everything until "
                    + "you run `edgevpn-swift access apply FILE`"
            ]
        }
        return groups.subtracting(policy.groups.keys).subtracting(["by-token"]).sorted().map {
            "warning: the access policy does not define the group \($0); "
                + suggestion(
                    for: $0, among: policy.groups.keys.sorted(), else: "add it to the file")
        }
    }
}

extension APIClient {
    package func access() async throws -> AccessModel {
        try await ask(ShowAccess())
    }
}

extension AccessModel {
    /// The policy as a file that can be applied again, with each machine's groups and the grants of
    /// `access grant` in comments.
    package var text: String {
        let grants = machines.compactMap { machine in
            machine.granted.map {
                "#   \(machine.label) (\(shortID(machine.id))): \(list($0))".printable
            }
        }
        let heading = grants.isEmpty ? [] : ["", "# granted on all machines with `access grant`:"]
        return ([policyText] + heading + grants.sorted()).joined(separator: "\n")
    }

    private var policyText: String {
        guard let policy else { return "no access policy is in force, so all traffic is allowed" }
        guard policy.readable else {
            return "this node cannot read access policy version \(policy.version), so it denies "
                + "all traffic; upgrade it"
        }
        let rows =
            machines.map {
                [$0.label, shortID($0.id), $0.enforces ? "yes" : "no", list($0.groups)]
            }
            + guests.map { [$0.name ?? "-", "guest", "-", list($0.groups)] }
        let members = table(
            ["NAME", "ID", "ENFORCES", "GROUPS"], rows.sorted { $0.lexicographicallyPrecedes($1) })
        let lines =
            ["# access policy version \(policy.version)"]
            + policy.yaml.split(separator: "\n").map(String.init)
            + [""] + members.split(separator: "\n").map { "# \($0)" }
        return lines.map(\.printable).joined(separator: "\n")
    }

    package var denialTable: String {
        guard !denials.isEmpty else {
            return "this node has denied nothing under the current policy"
        }
        return table(AccessDenialModel.header, denials.map(\.row))
    }

    private func list(_ groups: [String]) -> String {
        groups.isEmpty ? "-" : groups.joined(separator: ", ")
    }
}

extension AccessDenialModel {
    package static let header: [String] = ["LAST SEEN", "DIRECTION", "FROM", "TO", "SERVICE"]

    package var row: [String] {
        [
            age(lastSeenSeconds), direction.rawValue, sourceName ?? source,
            destinationName ?? destination, service ?? "-",
        ]
    }
}
