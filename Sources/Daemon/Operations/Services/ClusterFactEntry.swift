import Ledger
import Logging
import MeshBase
import MeshNode
import Runtime

/// A node's entry in the ledger bucket `cluster`.
struct ClusterFactEntry: Sendable {
    var owner: NodeID
    var value: [UInt8]
}

extension NodeRuntime {
    func clusterFacts(_ key: String) -> [ClusterFactEntry] {
        ledgerEntries(bucket: LedgerBucket.cluster).filter { $0.key == key && !$0.isTombstone }
            .map { ClusterFactEntry(owner: $0.owner, value: $0.value) }
    }

    /// Publishes a value to all current and future nodes, unless it is unchanged.
    func publish(_ key: String, _ value: [UInt8], _ logger: Logger) {
        let own = status().id
        if clusterFacts(key).contains(where: { $0.owner == own && $0.value == value }) { return }
        do throws(LedgerWriteError) {
            try perform { state, now, actions throws(LedgerWriteError) in
                try state.put(
                    bucket: LedgerBucket.cluster, key: key, value: value, at: now, into: &actions)
            }
        } catch {
            logger.error("cannot publish \(key): \(error)")
        }
    }
}
