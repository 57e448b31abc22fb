import ClusterModel
import LinuxIO
import MeshBase
import NetAddress

/// The one gate before this machine's data is renamed, and the proofs that open it.
extension DatastoreHost {
    static let removal: FailureCause = "this member was removed from the cluster"

    /// Stops the datastore, renames its data, and logs the new location.
    func setDataAside(generation: UInt32, on grounds: DiscardGrounds) throws(HostFailure) {
        stopDatastore()
        let record = try? loadRecord()
        if case .proof = grounds, record?.phase == .server, !hasProof {
            throw HostFailure("nothing proves that the cluster has all of this server's writes")
        }
        failures.clear { _ in true }
        let parent = paths.directory.parentPath
        let before = Set(directoryEntries(parent))
        if !isForeign {
            for problem in driver.stopWorkloads(record) {
                log("cleaning up after pods: \(problem)")
            }
            try driver.setDataAside(record, generation: generation)
        }
        try moveAside(paths.directory, suffix: ".fenced-g\(generation)")
        guard
            let name = directoryEntries(parent).first(where: {
                !before.contains($0) && $0.contains(".fenced-g")
            })
        else { return }
        let secrets = record?.role == .server ? "; it contains the cluster's keys and secrets" : ""
        log(
            "moved this machine's \(driver.name) data to a backup location (\(parent)/\(name), "
                + "and anything else named *fenced-g\(generation)*): \(grounds.reason)\(secrets)")
    }

    /// Returns why the datastore stays stopped, or `nil` if it may start.
    ///
    /// - Parameter servers: the ready servers that the mesh reports.
    func reportInsteadOfStart(_ rollback: RollbackDetector, servers: [IPAddress]) -> HostReport? {
        guard let pause = DatastorePause(in: paths.directory) else {
            guard rollback.isProven(by: recentOutput) else { return nil }
            stopDatastore()
            rollback.reset()
            // Without a proof, the other servers may need this member for their quorum.
            guard !descendants(among: servers).isEmpty else { return nil }
            return proven(.dataLost, FailureCause(RollbackDetector.reason))
        }
        stopDatastore()
        switch pause.kind {
        case .outdated: return proven(.removed, FailureCause(pause.reason))
        case .damaged where !descendants(among: servers).isEmpty:
            return proven(.dataLost, FailureCause(pause.reason, fault: .differentData))
        case .damaged, .held, .requested: return .paused(pause.kind, reason: pause.reason)
        }
    }

    /// Stops the datastore, and opens the gate until its next start.
    func proven(_ failure: StartFailure, _ cause: FailureCause) -> HostReport {
        service.stop()
        hasProof = true
        return .startFailed(failure, reason: cause)
    }

    /// Whether a quorum that has all of this server's writes no longer lists it. Absence from any
    /// other list proves nothing: that server may have returned from a disk image.
    func isRemoved(_ record: HostRecord, by servers: [IPAddress]) -> Bool {
        guard record.phase == .server, let etcd = driver.etcd,
            let members = etcd.currentMembers(among: descendants(among: servers))
        else { return false }
        // The machine may have joined again since its own disk image was taken.
        let id = WriteAheadLog(dataDirectory: etcd.dataDirectory).memberID
        return members.allSatisfy { member in
            id.map { $0 != member.id } ?? (member.ipv4 != nil && member.ipv4 != record.address)
        }
    }

    /// The other servers whose history has passed through everything that this one holds.
    private func descendants(among servers: [IPAddress]) -> [IPAddress] {
        guard let record = try? loadRecord(), let own = HistoryFile(in: paths.directory)?.history
        else { return [] }
        return servers.filter {
            $0 != record.address && history(at: $0, record)?.descends(from: own) == true
        }
    }
}
