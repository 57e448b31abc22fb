import ClusterPlan
import MeshBase
import NetAddress

/// Warnings about addresses and hostnames that several machines claim.
extension Records {
    /// Reports an address that must change. In a cluster, that takes a new join.
    func addressChangeProblem(_ mesh: RecordInputs, at now: BootInstant) -> Diagnostic? {
        guard let ipv4 = address.ipv4 else { return nil }
        let rejoin = Remedy.Action.run(.clusterRejoin, on: .thisMachine)
        func set(_ address: IPAddress?) -> Remedy.Action {
            .run(.set(.address(address?.description ?? "ADDRESS")), on: .thisMachine)
        }

        func named(_ id: NodeID) -> Remedy.Machine {
            Remedy.Machine(id, name: hostnames(among: mesh.members)[id] ?? id.short)
        }
        let holder = fixedIPv4.flatMap { claimant(of: $0, in: mesh.members) }

        if let rival = conflictingClaimant(in: mesh.members) {
            let isServer = mesh.cluster.coordinator.lists(node, at: ipv4)
            let change =
                address.priority == .used && holder == nil
                ? rejoin : set(freeAddress(for: node, mesh, at: now))
            return Diagnostic(
                .duplicateAddress, .problem,
                "member \(rival.short) also claims this machine's address \(ipv4)",
                remedy: Remedy(isServer ? .run(.doctor, on: .machine(named(rival))) : change))
        }
        guard let fixedIPv4, fixedIPv4 != ipv4 else { return nil }
        let reason =
            holder.map { "\(named($0).name) has that address" }
            ?? "it joined the cluster with \(ipv4)"
        let isOnlyServer = mesh.cluster.coordinator.view.members.map(\.node) == [node]
        let change =
            holder == nil && !isOnlyServer
            ? Remedy(
                rejoin, "if you need the new address, and the cluster works without this machine")
            : Remedy()
        return Diagnostic(
            .addressIgnored, .problem,
            "this machine ignores the configured address \(fixedIPv4), because \(reason)",
            remedy: Remedy(set(ipv4)).or(change))
    }

    /// All but one machine with the same hostname get a generated name.
    func duplicateHostnameProblem(_ mesh: RecordInputs) -> Diagnostic? {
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
