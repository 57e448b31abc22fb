import ClusterModel
import MeshBase
import NetAddress

/// Repairs the faults from which etcd does not recover by itself.
extension DatastoreHost {
    enum EtcdCondition { case usable, full, hanging }

    private static let statusLimit: Duration = .seconds(2)

    /// - Returns: `nil` if this machine has no etcd, or its etcd does not respond.
    func etcdStatus(_ record: HostRecord) -> EtcdClient.Status? {
        guard record.phase == .server, let etcd = driver.etcd else { return nil }
        return try? etcd.client.status(
            of: etcd.clientAddress(record.address), limit: Self.statusLimit)
    }

    /// Examines this server's etcd. Only the leader frees space, so members are defragmented one at a time.
    func maintainEtcd(_ record: HostRecord, status: EtcdClient.Status?) -> EtcdCondition {
        guard record.phase == .server, let etcd = driver.etcd else { return .usable }
        guard let status else {
            failures.clear { $0 == .etcdFiles }
            // The client port stays closed until a member has had a quorum.
            guard (try? etcd.members(at: record.address)) == nil else {
                etcdRepairs.noteStart()
                return .usable
            }
            return etcdRepairs.noteTimeout(at: bootTime) ? .hanging : .usable
        }
        etcdRepairs.noteResponse(isFull: status.isFull)
        repairFiles(of: etcd, databaseSize: status.databaseSize, own: record.address)
        etcdConsistency.noteAlarm(isRaised: status.alarm != nil, at: bootTime)
        if etcd.servesMesh, status.leader != 0, etcdConsistency.isDue(at: bootTime) {
            checkConsistency(of: etcd, own: record.address)
        }
        // New members and slow followers get their data from the leader.
        if failures.has(.etcdData) || failures.has(.etcdDataElsewhere) {
            for damaged in differingServers { etcd.moveLeadership(from: damaged, settings) }
        }
        guard status.isFull else {
            failures.clear { $0 == .etcdSpace }
            return .usable
        }
        // CORRUPT also rejects a compaction.
        guard etcd.servesMesh, status.leader == status.member, status.alarm != .corrupt,
            etcdRepairs.beginReclaiming(
                size: status.databaseSize, revision: status.revision, at: bootTime)
        else { return .full }
        var condition = EtcdCondition.full
        attend(to: .etcdSpace) { () throws(HostFailure) in
            let size = try reclaimSpace(in: etcd, before: status.revision, own: record.address)
            guard etcdRepairs.hasRoom(atSize: size) else { return }
            try etcd.client.clearSpaceAlarms(at: record.address)
            log(
                "etcd had reached its quota; discarded its history, and shrank it from \(status.databaseSize >> 20) to \(size >> 20) MiB"
            )
            condition = .usable
        }
        return condition
    }

    private func repairFiles(of etcd: LocalEtcd, databaseSize: UInt64, own: IPAddress) {
        let files = EtcdDataFiles(dataDirectory: etcd.dataDirectory)
        attend(to: .etcdFiles) { () throws(HostFailure) in
            try files.repair(databaseSize: databaseSize) { () throws(HostFailure) in
                log("etcd's database file was deleted, so it is being recreated")
                try etcd.client.defragment(etcd.clientAddress(own))
            }
        }
    }

    /// Keeps clients from reading wrong values. The next start finds the pause, and rejoins.
    func stopDamagedDatastore() {
        attend(to: .clusterRecord) { () throws(HostFailure) in
            try DatastorePause.damaged.store(in: paths.directory)
        }
        end(because: FailureCause(DatastorePause.damaged.reason, fault: .differentData))
    }

    /// A new server would copy one side of a mismatch, and a removal could leave only that side.
    ///
    /// - Parameter leaving: a server whose data may differ.
    func requireConsistentData(_ record: HostRecord, except leaving: IPAddress? = nil)
        throws(HostFailure)
    {
        guard let etcd = driver.etcd, etcd.servesMesh else { return }
        if !etcdConsistency.hasRecentMismatch(at: bootTime) {
            checkConsistency(of: etcd, own: record.address)
        }
        guard etcdConsistency.hasRecentMismatch(at: bootTime), differingServers != [leaving] else {
            return
        }
        throw HostFailure("the servers have different data")
    }

    private func checkConsistency(of etcd: LocalEtcd, own: IPAddress) {
        let (verdict, differing) = (try? compareData(in: etcd, own: own)) ?? (.unknown, [])
        etcdConsistency.note(verdict, at: bootTime)
        guard verdict != .unknown else { return }
        differingServers =
            verdict == .divergent ? [own] : verdict == .undecided ? [own] + differing : differing
        let addresses = differing.map(\.description).joined(separator: ", ")
        attend(to: .etcdData) { () throws(HostFailure) in
            guard verdict == .divergent else { return }
            throw HostFailure("its hash differs from that of most servers")
        }
        attend(to: .etcdDataElsewhere) { () throws(HostFailure) in
            guard verdict == .othersDiverge else { return }
            throw HostFailure("the hash at \(addresses) differs from that of most servers")
        }
        attend(to: .etcdDataUndecided) { () throws(HostFailure) in
            guard verdict == .undecided else { return }
            throw HostFailure("the hash at \(addresses) differs, and no majority agrees")
        }
    }

    /// - Returns: also the servers whose data differs from this server's.
    private func compareData(in etcd: LocalEtcd, own: IPAddress) throws(HostFailure)
        -> (EtcdConsistencyCheck.Verdict, [IPAddress])
    {
        let client = etcd.client
        let voters = try etcd.members(at: own).filter(\.isVoter).compactMap(\.ipv4)
        guard voters != [own] else { return (.consistent, []) }
        var revisions: [IPAddress: UInt64] = [:]
        for address in voters {
            revisions[address] = try? client.status(of: address, limit: Self.statusLimit).revision
        }
        let revision = Set(revisions.values).count > 1 ? revisions.values.min() : nil
        let hash = try client.hash(of: own, at: revision)
        // The others hash the same revision, because writes may arrive in the meantime.
        let isCompacted = hash.compactedRevision == hash.revision
        var others: [IPAddress: EtcdHash] = [:]
        for address in revisions.keys where address != own {
            others[address] = try? client.hash(of: address, at: isCompacted ? nil : hash.revision)
        }
        return (
            EtcdConsistencyCheck.verdict(
                own: hash, others: Array(others.values), voters: voters.count),
            others.filter { $1.isComparable(with: hash) && $1 != hash }.keys.sorted()
        )
    }

    /// A member that is down raises the alarm again when it returns.
    ///
    /// - Returns: the size of the largest database afterward.
    private func reclaimSpace(in etcd: LocalEtcd, before revision: UInt64, own: IPAddress)
        throws(HostFailure) -> UInt64
    {
        let client = etcd.client
        let others = try etcd.members(at: own).filter(\.isVoter).compactMap(\.ipv4).filter {
            $0 != own && (try? client.status(of: $0, limit: Self.statusLimit)) != nil
        }
        var largest: UInt64 = 0
        for address in others + [own] {
            // The call waits for that member's own compaction.
            try client.compact(before: revision, at: address)
            try client.defragment(address)
            largest = max(
                largest, try client.status(of: address, limit: Self.statusLimit).databaseSize)
        }
        return largest
    }
}
