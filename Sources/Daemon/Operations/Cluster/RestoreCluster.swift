import HTTPAPI

/// Starts restoring the datastore; ``ShowRestore`` reports the progress. A request is rejected before
/// anything is stopped.
package struct RestoreCluster: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/restore"

    /// An absolute path on the node's machine; absent to use the current data.
    let snapshot: String?
    /// Servers that are stopped or lost, by host name or by their name in the datastore.
    let without: [String]
    /// Whether a snapshot of another etcd cluster is accepted; absent means no.
    let allowForeign: Bool?

    package init(snapshot: String?, without: [String], allowForeign: Bool) {
        self.snapshot = snapshot
        self.without = without
        self.allowForeign = allowForeign
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ProgressModel {
        guard let restore = node.restore else {
            throw APIError(
                .refused, "this node does not run a datastore that can be restored",
                fix: "run the command on a server of an etcd or K3s cluster")
        }
        return try await restore.begin(self)
    }
}

package struct ShowRestore: NodeOperation {
    package static let route: Route = "GET /v1/cluster/restore"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> ProgressModel {
        await node.restore?.state ?? ProgressModel(state: .none)
    }
}

/// The progress of a long-running cluster operation.
package struct ProgressModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// No operation has started since the node started.
        case none
        case running, done, failed
    }

    package var state: State
    /// Human-readable descriptions of the completed steps, in order.
    package var steps: [String] = []
    /// Why it failed.
    package var problem: String?
}

/// The services that manage a K3s cluster.
package struct K3sServices: Sendable {
    package let upgrade: UpgradeService

    package init(upgrade: UpgradeService) {
        self.upgrade = upgrade
    }
}

extension RunningNode {
    func requireK3s() throws(APIError) -> K3sServices {
        guard let k3s else {
            throw APIError(
                .refused, "this node does not run K3s", fix: "run the command on a K3s server")
        }
        return k3s
    }
}
