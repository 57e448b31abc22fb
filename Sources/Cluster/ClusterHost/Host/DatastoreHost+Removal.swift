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

    /// Whether the cluster no longer lists this server. Only another member can report a removal to
    /// etcd, and every member that this server knows may have been replaced while it was off.
    ///
    /// - Parameter servers: the ready servers that the mesh reports.
    func isUnlisted(_ record: HostRecord, by servers: [IPAddress]) -> Bool {
        guard record.phase == .server,
            let members = driver.etcd?.currentMembers(
                among: servers.filter { $0 != record.address })
        else { return false }
        return members.allSatisfy { $0.ipv4 != nil && $0.ipv4 != record.address }
    }
}
