import ClusterHost
import HTTPAPI

/// Takes a snapshot of this server's etcd. The node never deletes it.
package struct SaveSnapshot: NodeOperation {
    package static let route: Route = "POST /v1/cluster/snapshots"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> StoredSnapshot {
        try await node.withDatastore(
            fix: "run the command on a working server with free disk space"
        ) {
            datastore throws(HostFailure) in try datastore.saveSnapshot()
        }
    }
}

/// Lists the snapshots on this machine, oldest first.
package struct ListSnapshots: NodeOperation {
    package static let route: Route = "GET /v1/cluster/snapshots"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> [StoredSnapshot] {
        try await node.withDatastore(fix: "check the node's log") { datastore throws(HostFailure) in
            try datastore.snapshots()
        }
    }
}
