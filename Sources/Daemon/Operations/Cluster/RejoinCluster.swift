import ClusterPlan
import HTTPAPI

/// Starts to replace this machine's datastore data with a copy from the other servers, or cancels
/// a pending leave.
package struct RejoinCluster: NodeOperation {
    package static let route: Route = "POST /v1/cluster/rejoin"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        // The other servers would remove this one, which could then not store their data.
        try await node.requireStateSaved()
        do throws(ClusterRejoinError) {
            try await node.runtime.perform { state throws(ClusterRejoinError) in
                try state.rejoinCluster()
            }
        } catch {
            let fix =
                switch error {
                case .notInside: "run `edgevpn-swift cluster status` to see what it is doing"
                case .tokenNotLoaded: "restart K3s on each server in turn; nothing was changed"
                case .wrongVersion:
                    "install the cluster's version, then run `edgevpn-swift reload`; nothing was changed"
                case .splitBrain:
                    "choose one first, as `edgevpn-swift doctor` shows; nothing was changed"
                case .noQuorum: "start or repair the other servers first; nothing was changed"
                }
            throw APIError(.refused, error.text, fix: fix)
        }
        return await ShowCluster().perform(on: node)
    }
}
