import ClusterHost
import ClusterPlan
import Configuration
import Cryptography
import DataPlane
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import NetAddress
import Operations
import PortForwarding
import ProcessSupport
import Runtime
import Storage
import Synchronization

/// A node with its API and its datastore's services. It changes no signal handler or limit, and
/// never exits the process.
package struct AssembledNode: Sendable {
    package let service: NodeService
    /// `nil` if the options do not come from flags and files.
    let settings: SettingsController?
    private let renewal: IdentityRenewal.Watch
    private let services: [any Service]

    /// Whether the node stopped because its state is a copy. It gets a new identity when it is
    /// assembled again.
    package var needsRestart: Bool { renewal.wantsRestart }

    /// Creates the components, running the steps that can fail first.
    ///
    /// - Parameter isEmbedded: whether the process belongs to an application, which connects to
    ///   members through the proxy.
    /// - Throws: ``NodeServiceError``, or ``CommandFailure`` for the API and the datastore.
    package init(
        _ config: DaemonOptions, token: NetworkToken, ciphers: [CipherSpeed] = [],
        settings: StartSettings? = nil, isEmbedded: Bool = false, logger: Logger
    ) async throws {
        let zone = config.dnsZone ?? "\(token.name).internal"
        let datastore = Datastore.of(config.clusterKind)
        let setup = Self.datastoreSetup(config, zone: zone, token: token)
        if config.clusterRole != .none { try datastore.map { try Self.check($0, setup) } }
        // Report an address conflict before the node changes anything.
        let servers = try await APIListeners.bind(config, token: token, logger)
        let service: NodeService
        var config = config
        let executors = ExecutorSlot()
        // A datastore requires the mesh interface.
        let k3s = config.interfaceName.flatMap { _ in datastore?.k3s?(setup) }
        do {
            let runner = config.interfaceName.flatMap { _ in datastore?.runner(setup) }
            service = try await Self.startService(
                &config, token, runner ?? .etcd, datastorePaths: k3s?.datastorePaths ?? [],
                isEmbedded: isEmbedded, executors, logger)
        } catch {
            for server in servers { try? await server.close() }
            throw error
        }
        logger.notice("starting \(config.hostname) in the mesh \(token.name)")
        if config.clusterKind.isExperimental {
            logger.warning(
                "--cluster \(config.clusterKind.choice) is experimental: it has been tested only against a stand-in"
            )
        }
        for line in MeshProxy.introduction(config) where !isEmbedded { logger.notice("\(line)") }
        for server in servers {
            guard case .tcp = server.address else { continue }
            let location = try StateLocation.find(chosen: config.stateDirectory)
            server.admit(bearer: try APIToken.forNode(stateDirectory: location.path))
            server.admit(
                readOnlyBearer: try APIToken.forNode(
                    stateDirectory: location.path, fileName: APIToken.readOnlyFileName))
        }
        var node = RunningNode(service.runtime, zone: zone, version: productVersion)
        node.proxy = service.proxy
        node.ciphers = ciphers.map(PacketCipherModel.init)
        let renewal = IdentityRenewal.Watch(service.runtime)
        var services: [any Service] = [service, renewal]
        if let firewall = FirewallService(config, service, logger) {
            node.firewall = firewall
            services.append(firewall)
        }
        if let executor = executors.executor, datastore?.needsSnapshots == true || k3s != nil {
            services.append(
                MaintenanceService(
                    runtime: service.runtime,
                    host: DatastoreMaintenance(k3s: k3s, directory: executor.directory),
                    logger: logger))
        }
        if let executor = executors.executor, let k3s {
            let k3sServices = K3sServices(
                upgrade: UpgradeService(
                    runtime: service.runtime, executor: executor, k3s: k3s, logger: logger))
            node.k3s = k3sServices
            services.append(k3sServices.upgrade)
        }
        if let executor = executors.executor, let datastore, config.interfaceName != nil {
            services += node.attach(
                datastore, setup, executor: executor, prefixLength: token.ipv4Range.length,
                logger: logger)
        }
        self.settings = settings.map {
            SettingsController($0, service, launched: config, logger: logger)
        }
        node.settings = self.settings
        let routes = Routes(on: node)
        services.append(WebPageService(server: node.webPage))
        services += servers.map { APIService(server: $0, routes: routes) }
        self.service = service
        self.renewal = renewal
        self.services = services
    }

    /// Runs the node until the task is cancelled or a service ends. Call it once.
    ///
    /// - Parameter others: the owner's services, which stop before the node's.
    package func run(alongside others: [any Service] = []) async throws {
        try await runServices(services + others)
    }

    /// Starts the node. Waits for a state directory whose disk is not mounted yet, instead of
    /// creating it.
    private static func startService(
        _ config: inout DaemonOptions, _ token: NetworkToken, _ datastore: DatastoreRunner,
        datastorePaths: [String], isEmbedded: Bool, _ executors: ExecutorSlot, _ logger: Logger
    ) async throws -> NodeService {
        var hasWarned = false
        let hostname = config.hostname
        while true {
            do {
                config.hostname = try await IdentityRenewal.complete(
                    stateDirectory: config.stateDirectory, hostname: hostname, runner: datastore,
                    logger: logger)
                return try NodeService(
                    config, token: token, datastorePaths: datastorePaths, logger: logger,
                    isEmbedded: isEmbedded
                ) { directory, key, report in
                    var host = ClusterExecutor.Settings(
                        directory: "\(directory)/cluster", privateKey: key,
                        clusterToken: "edgevpn-\(token.meshID.hex)")
                    host.runner = datastore
                    host.log = { logger.warning("\($0)") }
                    let executor = ClusterExecutor(settings: host, report: report)
                    executors.fill(executor)
                    return LocalExecutor(executor)
                }
            } catch let problem as NodeServiceError {
                guard problem.isRetryable else { throw problem }
                if !hasWarned { logger.warning("\(problem); waiting") }
                hasWarned = true
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    private static func check(
        _ datastore: Datastore, _ setup: DatastoreSetup
    ) throws(CommandFailure) {
        do throws(DatastorePreflightError) {
            try datastore.check(setup)
        } catch {
            throw .operating(error.message, fix: error.fix)
        }
    }

    private static func datastoreSetup(
        _ config: DaemonOptions, zone: String, token: NetworkToken
    ) -> DatastoreSetup {
        let places = K3sDirectories(
            dataDirectory: config.k3sDataDirectory, configDirectory: config.k3sConfigDirectory)
        var setup = DatastoreSetup(
            config: config,
            stateDirectory: try? StateLocation.find(chosen: config.stateDirectory).path,
            apiNames: apiNames(hostname: config.hostname, zone: zone, token: token),
            gate: places.gate(stateDirectory: config.stateDirectory))
        setup.zone = zone
        setup.apiAddress = { [length = token.ipv4Range.length] server in
            IPPrefix(server, length: length).flatMap { Node.serviceAddress(in: $0) }
        }
        return setup
    }

    /// Returns the Kubernetes API's names, in addition to the one this machine had when it became a
    /// server. The current hostname comes first, so that certificates follow a rename.
    private static func apiNames(
        hostname: String, zone: String, token: NetworkToken
    ) -> @Sendable (IPAddress) -> [String] {
        let names = ["\(hostname).\(zone)", "\(Node.controlPlaneName).\(zone)"]
        let length = token.ipv4Range.length
        return { server in
            let plan = IPPrefix(server, length: length)
            let shared = plan.flatMap { Node.serviceAddress(in: $0) }
            return names + [shared].compactMap { $0.map { "\($0)" } }
        }
    }
}

/// Holds the executor, which is created during the node's startup.
final class ExecutorSlot: Sendable {
    private let content = Mutex<ClusterExecutor?>(nil)

    var executor: ClusterExecutor? { content.withLock { $0 } }

    func fill(_ executor: ClusterExecutor) {
        content.withLock { $0 = executor }
    }
}

/// Adapts ClusterHost's executor to the runtime's protocol.
private struct LocalExecutor: HostCommandExecutor {
    private let executor: ClusterExecutor

    init(_ executor: ClusterExecutor) {
        self.executor = executor
    }

    func execute(_ command: HostCommand) { executor.execute(command) }
    func shutDown() { executor.shutDown() }
}
