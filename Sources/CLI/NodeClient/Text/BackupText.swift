import ClusterModel
import FoundationEssentials
import Operations
import ProcessSupport

package func backupTable(_ backups: [StoredBackupModel]) -> String {
    table(
        ["ID", "CREATED", "SIZE", "CLUSTER", "OWNER KEY", "STATE"],
        backups.map { (backup: StoredBackupModel) -> [String] in
            let cluster: String = backup.isOfRunningCluster.map { $0 ? "running" : "other" } ?? "-"
            return [
                backup.id, backup.created, backup.sizeBytes.map(byteCount) ?? "-", cluster,
                backup.owner.map(shortID) ?? "-", backup.isDamaged ? "damaged" : "ok",
            ]
        })
}

/// Returns why the newest intact copy, `id`, may not be the one that the operator wants.
package func warnings(aboutCopy id: String, among backups: [StoredBackupModel]) -> [String] {
    guard let index = backups.lastIndex(where: { $0.id == id && !$0.isDamaged }) else { return [] }
    let saved = backups[index]
    var warnings: [String] = []
    if backups[index...].contains(where: \.isDamaged) {
        warnings.append("a newer copy is damaged, so this is the one from \(saved.created)")
    }
    // A cluster that has copies on both sides of another was restored over that one.
    let first =
        saved.isOfRunningCluster == true
        ? backups.firstIndex { $0.isOfRunningCluster == true } : nil
    let other = backups[..<(first ?? backups.endIndex)].last {
        !$0.isDamaged && BackupID($0.id)?.series != BackupID(id)?.series
            && !($0.isOfRunningCluster == true && saved.isOfRunningCluster == true)
    }
    if let other {
        warnings.append(
            "this is the newest copy, and after a reset or a new bootstrap it holds an empty "
                + "cluster; for the other cluster's copy from \(other.created), add --id \(other.id)"
        )
    }
    return warnings
}

extension StoredBackupModel {
    /// The writer chooses the time, so any value must be printable.
    fileprivate var created: String {
        guard createdUnixSeconds < 253_402_300_800 else { return "invalid" }
        return Date(timeIntervalSince1970: Double(createdUnixSeconds)).formatted(.iso8601)
    }
}
