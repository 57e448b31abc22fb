import MeshBase
import Operations
import ProcessSupport

/// Follows `cluster rejoin` through the node's status.
///
/// The node accepts a rejoin while servers that have just failed still count as ready. It then gives
/// up and restarts with its own data, which only the status shows.
package struct RejoinProgress {

    private var hasBegun: Bool = false

    package init() {}

    /// - Returns: what the node waits for.
    /// - Throws: if the node is a member again, of a cluster without a quorum.
    package mutating func observe(_ cluster: ClusterModel)
        throws(CommandFailure) -> String?
    {
        let lostQuorum = cluster.findings?.first { $0.code == "quorum-lost" }
        if cluster.phase != .ready, cluster.phase != .joined {
            hasBegun = true
        } else if hasBegun, let lostQuorum {
            throw .refused(
                "the rejoin has stopped: \(lostQuorum.text.printable)",
                fix: "start or repair the other servers, then run this command again; "
                    + "nothing was deleted")
        }
        return (lostQuorum?.text ?? cluster.reason).flatMap { $0.isEmpty ? nil : $0 }
    }
}
