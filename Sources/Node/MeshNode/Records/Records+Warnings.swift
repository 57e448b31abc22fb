import ClusterPlan
import MeshBase
import NetAddress

/// Warnings about addresses and hostnames that several machines claim.
extension Records {
    /// Reports an address that must change. In a cluster, that takes a new join.
    func addressChangeProblem(_ mesh: MeshView, at now: BootInstant) -> Diagnostic? {
        guard let ipv4 = address.ipv4 else { return nil }
        let rejoin = Remedy.Action.run(.clusterRejoin, on: .thisMachine)
        func set(_ address: IPAddress?) -> Remedy.Action {
            .run(.set(.address(address?.description ?? "ADDRESS")), on: .thisMachine)
        }

        if let rival = conflictingClaimant(in: mesh.members) {
            let other = Remedy.Machine(
                rival, name: hostnames(among: mesh.members)[rival] ?? rival.short)
            let action: Remedy.Action =
                if mesh.cluster.coordinator.lists(node, at: ipv4) {
                    .run(.doctor, on: .machine(other))
                } else if address.priority == .used, fixedIPv4 != ipv4 { rejoin } else {
                    set(freeAddress(for: node, mesh, at: now))
                }
            return Diagnostic(
                .duplicateAddress, .problem,
                "member \(rival.short) also claims this machine's address \(ipv4)",
                remedy: Remedy(action))
        }
        guard let fixedIPv4, fixedIPv4 != ipv4 else { return nil }
        return Diagnostic(
            .addressIgnored, .problem,
            "this machine keeps \(ipv4) instead of \(fixedIPv4), because it joined the cluster with that address",
            remedy: Remedy(set(ipv4)).or(
                rejoin, "if you need the new address, and the other servers have a quorum"))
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
