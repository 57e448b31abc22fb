import ClusterModel
import LinuxIO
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
    /// A standalone etcd listens on the mesh address only.
    package var hasOtherLocalEtcd: Bool

    /// - Parameter directory: `state-dir/cluster`.
    /// - Throws: while this machine has no client certificate.
    init(_ etcd: LocalEtcd, directory: String) throws(HostFailure) {
        guard let record = try HostRecord.stored(in: directory),
            record.phase == .server || record.phase == .agent
        else {
            throw HostFailure("this machine has not joined the cluster")
        }
        guard record.phase == .server || etcd.isStandalone else {
            throw HostFailure("in a Kubernetes cluster, only servers have access to etcd")
        }
        let own = record.phase == .server ? [etcd.clientAddress(record.address)] : []
        let others = etcd.servesMesh ? record.endpoints.filter { !own.contains($0) } : []
        let absolute = { (path: String) in SystemFile.realPath(path) ?? path }
        endpoints = (own + others).map(EtcdPlan.clientURL)
        caFile = absolute(etcd.clientFiles.authority)
        certificateFile = absolute(etcd.clientFiles.certificate)
        keyFile = absolute(etcd.clientFiles.key)
        hasOtherLocalEtcd =
            etcd.isStandalone && answers(.v4(0x7F00_0001), port: EtcdPlan.clientPort)
    }
}
