import ClusterModel
import MeshBase
import NetAddress

/// Removes machines that are gone.
extension DatastoreHost {
    /// Keeps a large cluster from delaying a bootstrap or the probes.
    private static let podDeletionLimit: Duration = .seconds(30)
    static let kubeletPort: Int = 10250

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

}
