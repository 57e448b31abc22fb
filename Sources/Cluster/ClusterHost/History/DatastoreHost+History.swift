import ClusterPlan
import LinuxIO
import MeshBase
import NetAddress

/// Keeps the ``HistoryKey`` in etcd and the ``HistoryFile`` in step, and compares them with those of
/// other servers.
extension DatastoreHost {
    private static let readLimit: Duration = .seconds(2)

    /// Call while this server has a quorum.
    func recordHistory(_ record: HostRecord, revision: UInt64) throws(HostFailure) {
        let stored = HistoryFile(in: paths.directory)
        var history = stored?.history ?? LocalHistory(mark: .original)
        history.mark = try shareHistory(history.mark, record)
        if history.revision != revision {
            history.revision = revision
            history.lastWriteUnixSeconds = UInt64(clamping: SystemClock.wall().seconds)
        }
        let file = HistoryFile(history: history)
        if file != stored { try file.store(in: paths.directory) }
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

    /// - Returns: `nil` if the etcd at `address` does not respond.
    func isOwnHistory(at address: IPAddress, _ record: HostRecord) -> Bool? {
        guard let etcd = driver.etcd, etcd.servesMesh else { return nil }
        let stored: HistoryKey?
        do throws(HostFailure) { stored = try storedHistory(in: etcd, at: address) } catch {
            return nil
        }
        let mark = HistoryFile(in: paths.directory)?.history.mark
        let own = HistoryKey(cluster: record.cluster, mark: mark ?? .original)
        // Servers before 0.6.0 write no key.
        return stored.map { $0 == own } ?? (mark == nil || own.isImplied)
    }

    /// The result is stored, because the other server may be gone when its effects are noticed.
    func hasMetOtherHistory(_ record: HostRecord, servers: [IPAddress]) -> Bool {
        let stored = HistoryFile(in: paths.directory)
        guard stored?.hasMetRival != true else { return true }
        let others = Set(servers + record.endpoints).subtracting([record.address])
        guard record.phase == .server,
            others.contains(where: { isOwnHistory(at: $0, record) == false })
        else { return false }
        var file = stored ?? HistoryFile(history: LocalHistory(mark: .original))
        file.hasMetRival = true
        attend(to: .clusterRecord) { () throws(HostFailure) in try file.store(in: paths.directory) }
        return true
    }

    private func storedHistory(in etcd: LocalEtcd, at address: IPAddress) throws(HostFailure)
        -> HistoryKey?
    {
        HistoryKey(try etcd.client.value(of: HistoryKey.name, at: address, limit: Self.readLimit))
    }
}
