import ClusterHost
import ClusterModel
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import Runtime

extension RunningNode {
    /// Enables the operations that `datastore` supports: restores, upgrades and client configuration.
    ///
    /// - Returns: the services that must run for them.
    package mutating func attach(
        _ datastore: Datastore, access: DatastoreAccess, logger: Logger
    ) -> [any Service] {
        let executor = MaintenanceExecutor(runtime: runtime, host: access, datastore: datastore)
        maintenance = executor
        var services: [any Service] = [executor]
        if datastore.etcd != nil { etcd = access }
        if datastore.adminKubeconfig != nil {
            let controller = ServiceController(runtime: runtime, access: access, logger: logger)
            serviceController = controller
            services.append(controller)
        }
        if datastore.issuesCertificates {
            services.append(
                EtcdCertificateService(
                    runtime: runtime, datastore: access, zone: zone, logger: logger))
        }
        return services
    }

    /// The findings about the datastore's host.
    func datastoreFindings(_ status: NodeStatus) async -> [Diagnostic] {
        guard runtime.options.clusterRole != .none else { return [] }
        return await maintenance?.host.findings(isServing: status.cluster.isServing) ?? []
    }

    /// Runs a blocking request to this machine's datastore, which must be based on etcd.
    func withDatastore<Value: Sendable>(
        _ kind: APIError.Kind = .unavailable, fix: String,
        _ body: @escaping @Sendable (DatastoreAccess) throws(HostFailure) -> Value
    ) async throws(APIError) -> Value {
        guard let etcd else {
            throw APIError(
                .refused, "this node does not run a cluster that uses etcd",
                fix: "run the command on a server of an etcd or Kubernetes cluster")
        }
        do throws(HostFailure) {
            return try await runBlocking { () throws(HostFailure) in try body(etcd) }
        } catch {
            throw APIError(kind, error.description, fix: fix)
        }
    }
}
