import ClusterModel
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
                .duplicateAddress,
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
            .addressIgnored,
            "this machine ignores the configured address \(fixedIPv4), because \(reason)",
            remedy: Remedy(set(ipv4)).or(change))
    }

    func rename(_ machine: Remedy.Machine, to name: String, _ cluster: Cluster) -> Remedy.Action {
        let target: Remedy.Target = machine.id == node ? .thisMachine : .machine(machine)
        // A node that runs a datastore reads its hostname only when it starts.
        let role = machine.id.flatMap(cluster.coordinator.siteFact)?.preference
        return role == nil || role == RolePreference.none
            ? .run(.set(.hostname(name)), on: target) : .configure(.hostname(name), on: target)
    }
}
