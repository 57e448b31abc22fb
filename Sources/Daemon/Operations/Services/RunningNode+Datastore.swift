import ClusterHost
import ClusterPlan
import Logging
import Runtime

extension RunningNode {
    /// Enables the operations that `datastore` supports: restores and client configuration.
    ///
    /// - Parameter prefixLength: of the mesh's IPv4 range.
    /// - Returns: the services that must run for them.
    package mutating func attach(
        _ datastore: Datastore, _ setup: DatastoreSetup, executor: ClusterExecutor,
        prefixLength: Int, logger: Logger
    ) -> [any Service] {
        let directory = executor.directory
        var services: [any Service] = []
        if let host = datastore.restore?(setup, directory) {
            let service = RestoreService(
                runtime: runtime, executor: executor, host: host, logger: logger)
            restore = service
            services.append(service)
        }
        if datastore.servesEtcdClients {
            etcdDirectory = directory
            services.append(
                EtcdCertificateService(
                    runtime: runtime, directory: directory, zone: zone, logger: logger))
        }
        if let path = datastore.adminKubeconfig?(setup) {
            do throws(HostFailure) {
                try KubeconfigSource(path: path, prefixLength: prefixLength).store(in: directory)
            } catch {
                logger.warning("`cluster kubeconfig` cannot use the shared API address: \(error)")
            }
        }
        return services
    }
}
