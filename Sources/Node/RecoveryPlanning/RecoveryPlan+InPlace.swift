import AdminLog
import MeshBase
import MeshNode

/// The plan of `cluster restore` on a server of the present cluster, which needs no order.
extension RecoveryPlan {
    mutating func planRestore(
        from snapshot: String?, without excluded: [String], _ state: RecoveryState
    ) {
        let own = state.duties.cluster
        histories = [own.name]
        let others = own.onlineServers.filter { server in
            server != state.node && !excluded.contains(where: state.names(of: server).contains)
        }
        steps = [
            "this machine: stops its datastore, and starts a new history with "
                + (snapshot.map { "the data of \($0)" } ?? "its present data")
        ]
        steps += others.map {
            "\(state.label($0)): stops its datastore, renames the data and joins again"
        }
        question = .onTerminal("Restore the cluster?")
        if snapshot != nil {
            risks.append(
                AdminRisk(
                    .none, "the writes since the snapshot are lost",
                    fix: "if you may need them, run `edgevpn-swift cluster snapshot save` first"))
        } else if !others.isEmpty, !state.duties.isServing {
            risks.append(
                AdminRisk(
                    own.hasQuorum ? .confirmation : .none,
                    "this machine has no quorum, and the restore fails if another server has later writes",
                    fix: own.hasQuorum
                        ? "they have a quorum; to repair only this machine, run `edgevpn-swift cluster rejoin`"
                        : "run the command on the server that has the latest intact data"))
        }
        if state.duties.rivals.contains(where: \.hasQuorum) {
            risks.append(
                AdminRisk(
                    .none,
                    "another history of the cluster has a quorum, and this restore does not replace it",
                    fix: "run `edgevpn-swift doctor` to choose between them"))
        }
        guard !excluded.isEmpty else { return }
        let names = excluded.map(\.printable).joined(separator: ", ")
        steps.append("\(names): not waited for")
        risks.append(
            AdminRisk(
                .none, "the writes that only \(names) received are missing from the new history",
                fix:
                    "a server that returns with such writes keeps its data until you choose a history"
            ))
    }
}
