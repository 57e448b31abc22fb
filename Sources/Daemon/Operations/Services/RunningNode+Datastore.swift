import ClusterHost
import ClusterPlan
import Logging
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
        if datastore.servesEtcdClients {
            etcd = access
            services.append(
                EtcdCertificateService(
                    runtime: runtime, datastore: access, zone: zone, logger: logger))
        }
        return services
    }
}
