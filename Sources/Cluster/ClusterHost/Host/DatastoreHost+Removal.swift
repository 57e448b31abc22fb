import ClusterPlan
import MeshBase
import NetAddress

/// Removes machines that are gone, and detects that this server was removed.
extension DatastoreHost {
    /// Keeps a large cluster from delaying a bootstrap or the probes.
    private static let podDeletionLimit: Duration = .seconds(30)
    static let kubeletPort: Int = 10250
    static let removalMessage: String = "this member was removed from the cluster"

    /// Removes machines that no longer run their pods, and deletes those Pods.
    ///
    /// Kubernetes would keep the Pods for another minute, or for longer if a Node of the same name
    /// registers. Meanwhile their controllers do not replace them, and Services forward to their
    /// addresses, which the next Node gives to other Pods.
    func removeLost(_ nodes: [DatastoreNode], _ record: HostRecord, reason: String)
        throws(HostFailure)
    {
        // All Nodes go first, so that no replacement is scheduled on one of them.
        for node in nodes { try driver.remove(node, record, reason: reason, log: settings.inform) }
        guard let api = driver.kubernetes(.server) else { return }
        let deadline = bootTime + Self.podDeletionLimit
        for node in nodes where node.isRegistered {
            do throws(HostFailure) {
                try api.deletePods(on: node.objectName, until: deadline)
            } catch {
                return log("cannot delete the Pods of \(node.name), so Kubernetes will: \(error)")
            }
        }
    }

    /// Whether a quorum of this server's history no longer lists it. Only another member can report
    /// a removal to etcd, and every member that this server knows may have been replaced while it
    /// was off.
    ///
    /// - Parameter servers: the ready servers that the mesh reports.
    func isUnlisted(_ record: HostRecord, by servers: [IPAddress]) -> Bool {
        guard record.phase == .server else { return false }
        let others = servers.filter { $0 != record.address && isOwnHistory(at: $0, record) == true }
        guard let members = driver.etcd?.currentMembers(among: others) else { return false }
        return members.allSatisfy { $0.ipv4 != nil && $0.ipv4 != record.address }
    }

    /// The removal that the datastore reports, unless it may come from another history, whose
    /// restore has dropped this member.
    func confirmedRemoval(_ record: HostRecord, servers: [IPAddress]) -> String? {
        guard let removal = driver.removal(record) else { return nil }
        guard hasMetOtherHistory(record, servers: servers), !isUnlisted(record, by: servers) else {
            return removal
        }
        driver.forgetRemoval()
        return nil
    }

    /// A datastore that has recorded a removal needs a restart, whichever history has caused it.
    func reportedRemoval(_ record: HostRecord, servers: [IPAddress]) -> String? {
        guard let removal = driver.removal(record) else { return nil }
        return hasMetOtherHistory(record, servers: servers)
            ? "a server of another history does not accept this member" : removal
    }
}
