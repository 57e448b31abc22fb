import ClusterHost
import ClusterModel
import Logging
import MeshNode
import Runtime

/// Keeps the machine's current DNS name in its etcd certificate. The name changes with the hostname
/// and the zone, and at run time when two machines use the same hostname.
actor EtcdCertificateService: Service {
    private let runtime: NodeRuntime
    private let datastore: DatastoreAccess
    private let zone: String
    private let logger: Logger
    private var lastProblem = ""

    /// Clients cannot use a new name for this long; a check reads two small files.
    private static let interval = Duration.seconds(5)

    init(runtime: NodeRuntime, datastore: DatastoreAccess, zone: String, logger: Logger) {
        self.runtime = runtime
        self.datastore = datastore
        self.zone = zone
        self.logger = logger
    }

    func run() async throws {
        repeat {
            await update()
        } while (try? await Task.sleep(for: EtcdCertificateService.interval)) != nil
    }

    private func update() async {
        let status = await runtime.status()
        guard status.cluster.role == .server, let label = status.names[status.id] else { return }
        let name = "\(label).\(zone)"
        do throws(HostFailure) {
            let isReissued = try await runBlocking { [datastore] () throws(HostFailure) in
                try datastore.updateCertificate(
                    node: status.id, ipv6: status.ipv6, dnsName: name)
            }
            if isReissued { logger.notice("reissued etcd's certificate for \(name)") }
            lastProblem = ""
        } catch {
            if error.description != lastProblem {
                logger.warning("cannot reissue etcd's certificate for \(name): \(error)")
            }
            lastProblem = error.description
        }
    }
}
