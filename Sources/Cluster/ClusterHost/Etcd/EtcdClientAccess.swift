import ClusterPlan
import Glibc
import MeshBase
import NetAddress

/// What an etcd client on this machine needs to reach the cluster. It holds paths, never keys.
package struct EtcdClientAccess: Codable, Hashable, Sendable {
    /// The client URLs of all voting servers; on a server, its own comes first.
    package var endpoints: [String]
    package var caFile: String
    package var certificateFile: String
    package var keyFile: String
    /// Whether another process accepts connections at etcdctl's default endpoint, `127.0.0.1:2379`.
    /// The cluster's etcd listens on the mesh address only.
    package var hasOtherLocalEtcd: Bool

    /// - Parameter directory: `state-dir/cluster`.
    /// - Throws: while this machine is neither a server nor an agent.
    package init(directory: String) throws(HostFailure) {
        guard let record = try? HostRecord(in: directory),
            record.phase == .server || record.phase == .agent,
            let absolute = realpath(directory, nil)
        else { throw HostFailure("this machine has not joined the cluster") }
        defer { free(absolute) }
        let paths = HostPaths(directory: String(cString: absolute))
        let own = record.phase == .server ? [record.address] : []
        endpoints = (own + record.endpoints.filter { !own.contains($0) }).map(EtcdPlan.clientURL)
        caFile = paths.caCertificate
        certificateFile = paths.certificate
        keyFile = paths.key
        hasOtherLocalEtcd = answers(.v4(0x7F00_0001), port: UInt16(EtcdPlan.clientPort))
    }
}
