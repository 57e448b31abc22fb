import ClusterModel
import LinuxIO
import MeshBase
import NetAddress

/// Keeps the ``HistoryKey`` and the ``StartsKey`` in etcd and the ``HistoryFile`` in step.
extension DatastoreHost {

    /// Call while this server has a quorum.
    func recordHistory(_ record: HostRecord) throws(HostFailure) -> LocalHistory? {
        guard let etcd = driver.etcd else { return nil }
        let address = etcd.clientAddress(record.address)
        let stored = HistoryFile(in: paths.directory)
        var history = stored?.history ?? LocalHistory(mark: .original)
        history.mark = try shareHistory(history.mark, record)
        var key = try StartsKey(in: etcd, at: address)
        // A client may have deleted all keys, and a full etcd rejects the write.
        if !isStartRecorded || key.starts.isEmpty,
            (try? key.addStart(in: etcd, at: address)) == true
        {
            isStartRecorded = true
            key = try StartsKey(in: etcd, at: address)
        }
        let ownWrites = key.starts.count { $0.revision > history.revision }
        if key.revision != history.revision + UInt64(ownWrites) {
            history.lastWriteUnixSeconds = UInt64(clamping: SystemClock.wall().seconds)
        }
        (history.starts, history.revision) = (key.starts, key.revision)
        let file = HistoryFile(history: history)
        if file != stored { try file.store(in: paths.directory) }
        return history
    }

    /// Writes `mark` to etcd, unless that has a later one.
    ///
    /// - Returns: the mark that etcd has now.
    @discardableResult
    func shareHistory(_ mark: RestoreMark, _ record: HostRecord) throws(HostFailure) -> RestoreMark
    {
        guard let etcd = driver.etcd else { return mark }
        let address = etcd.clientAddress(record.address)
        let stored = try storedHistory(in: etcd, at: address)
        let key = HistoryKey(cluster: record.cluster, mark: mark).merged(with: stored)
        if key != stored, stored != nil || !key.isImplied {
            try etcd.client.put(HistoryKey.name, key.value, at: [address])
        }
        return key.mark
    }

    /// - Returns: `nil` if the etcd at `address` does not respond, or belongs to another cluster.
    func history(at address: IPAddress, _ record: HostRecord) -> LocalHistory? {
        guard let etcd = driver.etcd, etcd.servesMesh,
            let starts = try? StartsKey(in: etcd, at: address)
        else { return nil }
        let key: HistoryKey?
        do throws(HostFailure) { key = try storedHistory(in: etcd, at: address) } catch {
            return nil
        }
        guard key?.cluster ?? record.cluster == record.cluster else { return nil }
        var history = LocalHistory(mark: key?.mark ?? .original)
        (history.starts, history.revision) = (starts.starts, starts.revision)
        return history
    }

    private func storedHistory(in etcd: LocalEtcd, at address: IPAddress) throws(HostFailure)
        -> HistoryKey?
    {
        HistoryKey(try etcd.client.entry(HistoryKey.name, at: address).value)
    }
}
