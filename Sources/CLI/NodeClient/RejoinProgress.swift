import MeshBase
import Operations
import ProcessSupport

/// Follows `cluster rejoin` through the node's status.
///
/// The node accepts a rejoin while servers that have just failed still count as ready. It then gives
/// up and restarts with its own data, which only the status shows.
package struct RejoinProgress {
    /// An ordinary rejoin takes about this long.
    private static let quietPeriod: Duration = .seconds(5)

    private var hasBegun: Bool = false
    private var shown: Set<String> = []

    package init() {}

    /// - Returns: a line for the operator, if the node waits for something new.
    /// - Throws: if the node is a member again, of a cluster without a quorum.
    package mutating func observe(_ cluster: ClusterModel, after elapsed: Duration)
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
        guard elapsed >= Self.quietPeriod, let cause = lostQuorum?.text ?? cluster.reason,
            !cause.isEmpty, shown.insert(cause).inserted
        else { return nil }
        return "still waiting: \(cause.printable)"
    }
}
