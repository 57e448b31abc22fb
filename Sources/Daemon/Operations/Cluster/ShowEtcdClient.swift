import ClusterHost
import ClusterModel
import HTTPAPI
import LinuxIO
import MeshNode

/// Shows how an etcd client on this machine reaches the cluster.
package struct ShowEtcdClient: NodeOperation {
    package static let route: Route = "GET /v1/cluster/etcd-client"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> EtcdClientModel {
        let fix = "run `edgevpn-swift wait-for cluster` first, or run the command on a server"
        var client = try await node.withDatastore(fix: fix) { datastore throws(HostFailure) in
            EtcdClientModel(try datastore.etcdClientAccess())
        }
        // A client selects any of its endpoints for each request, so they must all have one history.
        let (roster, addresses) = await node.runtime.read {
            ($0.roster(at: SystemClock.boot()), $0.members.compactMapValues(\.ipv4))
        }
        let foreign = addresses.filter { roster.machines[$0.key]?.isInOtherHistory == true }
        client.endpoints.removeAll { url in foreign.values.contains { url.contains("//\($0):") } }
        let isServer = roster.machines[roster.node]?.role == .server
        guard isServer || roster.split != .withTwoQuorums,
            foreign.isEmpty || !client.endpoints.isEmpty
        else { throw APIError(Obstacle.splitBrain) }
        return client
    }
}

/// The settings of an etcd client. Paths are absolute and refer to the node's machine.
package struct EtcdClientModel: Codable, Hashable, Sendable {
    /// The client URLs of the voting servers that have this machine's history; on a server, its own comes first.
    package var endpoints: [String]
    package var caFile: String
    package var certificateFile: String
    package var keyFile: String
    /// Whether another process listens on `127.0.0.1:2379`, where etcdctl connects by default.
    package var hasOtherLocalEtcd: Bool

    init(_ access: EtcdClientAccess) {
        endpoints = access.endpoints
        caFile = access.caFile
        certificateFile = access.certificateFile
        keyFile = access.keyFile
        hasOtherLocalEtcd = access.hasOtherLocalEtcd
    }
}
