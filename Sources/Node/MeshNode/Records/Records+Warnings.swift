import ClusterPlan
import MeshBase

/// Warnings about addresses and hostnames that several machines claim.
extension Records {
    func duplicateAddressWarning(among members: [NodeID: Member]) -> String? {
        guard let rival = conflictingClaimant(in: members), let ipv4 = address.ipv4 else {
            return nil
        }
        return "member \(rival.short) also claims this machine's address \(ipv4): assign a "
            + "different address to one of the two"
    }

    /// All but one machine with the same hostname get a generated name.
    func duplicateHostnameProblem(_ mesh: MeshView) -> Diagnostic? {
        let (members, wanted) = (mesh.members, hostname.lowercased())
        let others = members.filter {
            $0.value.isPresent && $0.value.record?.hostname.lowercased() == wanted
        }.keys.sorted()
        guard !others.isEmpty else { return nil }
        let names = hostnames(among: members)
        // The machine that keeps the name needs no action.
        let renamed = ([node] + others).map { Remedy.Machine($0, name: names[$0] ?? $0.short) }
            .filter { $0.name.lowercased() != wanted }
        guard let first = renamed.first else { return nil }
        let (option, target) = (
            Remedy.Option.hostname(first.name),
            first.id == node ? Remedy.Target.thisMachine : .machine(first)
        )
        // A node that runs a datastore reads its hostname only when it starts.
        let role = first.id.flatMap(mesh.cluster.coordinator.siteFact)?.preference
        let isLive = role == nil || role == RolePreference.none
        return Diagnostic(
            .duplicateHostname, .problem,
            "\(others.count + 1) nodes use the hostname \(hostname), so the mesh assigned "
                + renamed.names(joinedBy: "and"),
            remedy: Remedy(isLive ? .run(.set(option), on: target) : .configure(option, on: target))
        )
    }
}
