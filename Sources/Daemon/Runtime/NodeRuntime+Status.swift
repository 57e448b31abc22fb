import DataPlane
import LinuxIO
import MeshBase
import MeshNode
import ProcessSupport
import Storage

/// Adds what only the runtime observes to the node's status.
extension NodeRuntime {
    package func status() -> NodeStatus {
        var status = node.status(at: SystemClock.boot())
        status.problems += diskProblems + missingParts.problems + peerWarnings + endpointWarnings
        if !store.quarantine.isEmpty {
            let count = counted(store.quarantine.count, "ledger entry is", "ledger entries are")
            status.problems.append(
                Diagnostic(
                    .ledgerQuarantine,
                    "\(count) quarantined because this node "
                        + "crashed while processing them; an upgrade may fix the crash: upgrade, then "
                        + "remove "
                        + store.directory.path(of: "quarantine")))
        }
        for reason in PacketDropReason.allCases {
            let count = dataPlane.drops(reason)
            if count > 0 { status.drops["packet \(reason)"] = count }
        }
        return status
    }

    func noteRelayDrops() {
        let drops = dataPlane.drops(.relayBudgetSpent)
        guard drops != relayDrops else { return }
        relayDrops = drops
        step(.relayLimitReached)
    }
}
