import MeshNode
import Operations
import ProcessSupport

extension AdminPlan {
    /// One indented line for each change.
    package var lines: [String] {
        let changes = machineLines + effectLines + credentialLines + keyLines + clusterLines
        return (changes.isEmpty ? ["no membership, group, role or key changes"] : changes).map {
            "  \($0.printable)"
        }
    }

    /// Whether someone is locked out, so that the remaining ways in matter.
    private var locksOut: Bool {
        machines.contains { $0.after.status == .revoked || $0.isExcluded } || !keys.removed.isEmpty
            || !credentials.removed.isEmpty
    }

    private var machineLines: [String] {
        Dictionary(grouping: machines, by: \.change).map { "\(list($1)): \($0)" }.sorted()
    }

    private var effectLines: [String] {
        func sorted(_ machines: [AdminOutcome.Machine]) -> String {
            list(machines.sorted { $0.label < $1.label })
        }
        var lines = Dictionary(grouping: settings, by: \.change).map {
            "\(sorted($1.map(\.machine))): setting \($0.text)"
        }.sorted()
        let access = Dictionary(grouping: grants) { grant in
            let targets =
                grant.targets.count > 8
                ? counted(grant.targets.count, "machine") : sorted(grant.targets)
            return "access \(names(grant.before)) -> \(names(grant.after)) on \(targets)"
        }
        lines += access.map { "\(sorted($1.map(\.machine))): \($0)" }.sorted()
        return lines + routes.map { "\($0.text): \($0.ends ? "ends" : "comes into use")" }
    }

    private var credentialLines: [String] {
        let kept = (locksOut ? credentials.kept : []).map { id in
            let command = id == "token" ? "token close" : "invite close \(shortID(id))"
            return
                "\(credentialName(id)): still admits any machine that has it; to close it, run `edgevpn-swift \(command)`"
        }
        let moved: [String] = handovers.map {
            "\(credentialName($0.invitation)): \($0.sponsor.label) becomes the sponsor of \(counted($0.uses, "use"))"
        }
        return credentials.removed.map { "\(credentialName($0)): admits no more machines" }
            + newMachines.map { "\(credentialName($0)): admits machines; \($1.text)" }.sorted()
            + moved + kept
    }

    private var keyLines: [String] {
        var lines = keys.removed.map { "key \(shortID($0)): no longer valid" }
        lines += keys.added.map {
            "key \(shortID($0)): \($0 == newOwner ? "the new owner" : "a new admin")"
        }
        if locksOut, !keys.kept.isEmpty {
            lines.append("keys that stay valid: \(keys.kept.map(shortID).joined(separator: ", "))")
        }
        if let policy { lines.append("access policy: \(policy.text)") }
        return lines + (rotatesSecret ? ["discovery secret: rotated"] : [])
    }

    private var clusterLines: [String] {
        var lines: [String] = removals.map { "datastore: removes \($0)" }
        lines += scaling?.lines ?? []
        if let quorum {
            lines.append(
                "datastore: \(quorum.isKept ? "keeps" : "loses") its quorum, with \(quorum.online) of "
                    + "\(counted(quorum.servers, "server")) online")
        }
        if !exposures.added.isEmpty {
            lines.append(
                "cluster ports: closed outside the mesh on every machine, except to its trusted networks"
            )
        }
        lines += exposures.removed.map { "secrets of \(shortID($0)): no longer reported" }
        if !exposures.removed.isEmpty, exposures.kept.isEmpty {
            lines.append("cluster ports: open again on machines with `cluster-ports: open`")
        }
        return lines
    }
}

extension AdminPlan.Machine {
    fileprivate var change: String {
        guard before.status == after.status else {
            // A pending machine cannot write to the ledger, which would show that it has returned.
            let status =
                before.status == .pending && after.status == .forgotten ? .member : after.status
            return "\(before.status) -> \(status)" + (status == .member ? "; \(after.text)" : "")
        }
        return [
            ("groups", before.groups, after.groups), ("allowed roles", before.roles, after.roles),
        ]
        .filter { $1 != $2 }.map { "\($0) \(names($1)) -> \(names($2))" }.joined(separator: "; ")
    }
}

extension MachineRights {
    fileprivate var text: String { "groups \(names(groups)); allowed roles \(names(roles))" }
}

private func names(_ items: [String]) -> String {
    items.isEmpty ? "none" : items.joined(separator: ", ")
}

extension AdminPlan.PolicyChange {
    var text: String {
        [before, after].map { $0.map { "version \($0)" } ?? "none (all traffic is allowed)" }
            .joined(separator: " -> ")
    }
}

func credentialName(_ id: String) -> String {
    id == "token" ? "the token" : "invitation \(shortID(id))"
}

func list(_ machines: [AdminPlan.Machine]) -> String {
    list(
        machines.map { AdminOutcome.Machine(id: $0.id, hostname: $0.hostname) }.sorted {
            $0.label < $1.label
        })
}
