import Ledger
import Logging
import MeshBase
import MeshNode
import Runtime

extension NodeRuntime {
    /// Returns each node's entry for `key` in the ledger bucket `cluster`.
    func clusterFacts(_ key: String) -> [LedgerEntry] {
        ledgerEntries(bucket: LedgerBucket.cluster).filter { $0.key == key && !$0.isTombstone }
    }

    /// Publishes a value to all current and future nodes, unless it is unchanged.
    func publish(_ key: String, _ value: [UInt8], _ logger: Logger) {
        let own = status().id
        if clusterFacts(key).contains(where: { $0.owner == own && $0.value == value }) { return }
        do throws(LedgerWriteError) {
            try perform { state throws(LedgerWriteError) in
                try state.records.put(
                    bucket: LedgerBucket.cluster, key: key, value: value, &state.context)
            }
        } catch {
            logger.error("cannot publish \(key): \(error)")
        }
    }
}
