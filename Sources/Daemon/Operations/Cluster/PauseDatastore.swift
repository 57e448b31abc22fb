import ClusterHost
import HTTPAPI

/// Stops this machine's datastore, and keeps it stopped across reboots. Returns once it has exited.
package struct PauseDatastore: NodeOperation {
    package static let route: Route = "POST /v1/cluster/pause"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        try await node.setDatastorePaused(true)
    }
}

/// Ends ``PauseDatastore``. The datastore starts within seconds.
package struct ResumeDatastore: NodeOperation {
    package static let route: Route = "POST /v1/cluster/resume"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        try await node.setDatastorePaused(false)
    }
}

extension RunningNode {
    fileprivate func setDatastorePaused(_ isPaused: Bool) async throws(APIError)
        -> ClusterStatusModel
    {
        guard let host = maintenance?.host else {
            throw APIError(
                .refused, "this node does not run a cluster",
                fix: "run the command on a server or an agent")
        }
        do throws(HostFailure) {
            try await runBlocking { () throws(HostFailure) in try host.setPaused(isPaused) }
        } catch {
            throw APIError(
                .refused, error.description,
                fix: "nothing was changed; run `edgevpn-swift doctor` to see this machine's state")
        }
        return await ShowCluster().perform(on: self)
    }
}
