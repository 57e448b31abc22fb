import ClusterHost
import ClusterPlan
import Logging
import Runtime

extension RunningNode {
    /// Enables the operations that `datastore` supports: restores and client configuration.
    ///
    /// - Returns: the services that must run for them.
    package mutating func attach(
        _ datastore: Datastore, access: DatastoreAccess, logger: Logger
    ) -> [any Service] {
        var services: [any Service] = []
        if datastore.restore != nil {
            let service = RestoreService(runtime: runtime, host: access, logger: logger)
            restore = service
            services.append(service)
        }
        if datastore.servesEtcdClients {
            etcd = access
            services.append(
                EtcdCertificateService(
                    runtime: runtime, datastore: access, zone: zone, logger: logger))
        }
        return services
    }
}
