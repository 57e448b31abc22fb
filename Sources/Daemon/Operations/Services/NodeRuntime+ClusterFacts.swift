import Ledger
import MeshBase
import MeshNode
import Runtime

extension NodeRuntime {
    /// Returns each node's entry for `key` in the ledger bucket `cluster`.
    func clusterFacts(_ key: String) -> [LedgerEntry] {
        ledgerEntries(bucket: LedgerBucket.cluster).filter { $0.key == key && !$0.isTombstone }
    }

    /// Publishes a value to all current and future nodes, unless it is unchanged.
    func publish(_ key: String, _ value: [UInt8]) {
        let own = status().id
        if clusterFacts(key).contains(where: { $0.owner == own && $0.value == value }) { return }
        perform {
            $0.records.publish(bucket: LedgerBucket.cluster, key: key, value: value, &$0.context)
        }
    }
}
