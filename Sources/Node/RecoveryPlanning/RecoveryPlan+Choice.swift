import AdminLog
import Consensus
import MeshBase
import MeshNode

/// The plan that ends a split brain.
extension RecoveryPlan {
    mutating func planChoice(of founder: NodeID, _ state: RecoveryState) throws(RecoveryRefusal) {
        let duties = state.duties
        guard let policyHash = duties.policyHash else {
            throw RecoveryRefusal(
                "this mesh has no bootstrap policy", fix: "there is no cluster to keep")
        }
        summary = "kept the cluster that \(state.label(founder)) bootstrapped"
        // A node of 0.4.0 does not report the other cluster.
        let kept = state.isCurrent ? try Self.cluster(of: founder, state) : nil
        guard kept == nil || !duties.rivals.isEmpty || !duties.needsSupersession else { return }
        steps = [
            "the cluster that \(state.label(founder)) bootstrapped: keeps running",
            "the machines of every other cluster: stop their datastore, rename its data and join that one",
        ]
        question = .onTerminal("Keep this cluster, and discard the others?")
        if let kept, kept.server.flatMap(state.member)?.isOnline != true {
            risks.append(
                AdminRisk(
                    duties.needsSupersession ? .confirmation : .none,
                    "this node sees no server of the cluster that you keep",
                    fix: "if its servers are lost, no cluster remains; keep the other one instead"))
        }
        guard let kept, duties.needsSupersession else {
            orders = [
                .choice(
                    generation: duties.cluster.id.generation, founder: founder,
                    policyHash: policyHash)
            ]
            return
        }
        let others = ([duties.cluster] + duties.rivals).filter { $0.id != kept.id }
        guard
            !others.contains(where: {
                $0.id.generation == kept.id.generation && $0.caHash == kept.caHash
            })
        else {
            throw RecoveryRefusal(
                "both clusters have the same generation and CA, so their machines cannot tell them apart",
                fix:
                    "replace both with a later cluster; `edgevpn-swift doctor` shows the command"
            )
        }
        supersede(others.map(\.id), by: kept.id, .choice, state)
        if duties.generation > kept.id.generation
            || others.contains(where: { $0.id.generation == kept.id.generation })
        {
            steps.append(
                "leases: every held lease ends, and fencing numbers continue above those of both clusters"
            )
            orders.append(
                .appointment(
                    .leaseVoter, subject: (kept.server ?? founder).bytes,
                    generation: try duties.nextGeneration()))
        }
        warnOfMembers(before: .protectsRunningCluster, that: "ignores this choice", state)
    }

    private static func cluster(of founder: NodeID, _ state: RecoveryState) throws(RecoveryRefusal)
        -> KnownCluster
    {
        // The released choice can also select a founder whose bootstrap the conflict has stopped.
        let all = ([state.duties.cluster] + state.duties.rivals).filter {
            $0.caHash != nil || $0.founder != nil && !state.duties.needsSupersession
        }
        let matches = all.filter { $0.founder == founder }
        guard let match = matches.first else {
            let founders = state.labels(all.compactMap(\.founder))
            throw RecoveryRefusal(
                "this node knows of no cluster that \(state.label(founder)) has bootstrapped",
                fix: all.isEmpty
                    ? "run the command on a machine that reports the split brain"
                    : "specify a founder that it knows: \(founders)")
        }
        // Only this node's own certificate is verified, and any member can publish another.
        guard matches.count == 1 || match == state.duties.cluster else {
            throw RecoveryRefusal(
                "several clusters have the founder \(state.label(founder))",
                fix: "run the command on a machine of the cluster that you want to keep")
        }
        return match
    }
}
