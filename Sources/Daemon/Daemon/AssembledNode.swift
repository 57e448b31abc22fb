import ClusterHost
import ClusterModel
import Configuration
import Cryptography
import DataPlane
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import Operations
import PortForwarding
import ProcessSupport
import Runtime
import Synchronization

/// A node with its API and its datastore's services. It changes no signal handler or limit, and
/// never exits the process.
package struct AssembledNode: Sendable {
    package let service: NodeService
    /// `nil` if the options do not come from flags and files.
    let settings: SettingsController?
    let running: RunningNode
    let readiness: Readiness
    private let renewal: IdentityRenewal.Watch
    private let services: [any Service]

    /// Whether the node stopped because its state is a copy. It gets a new identity when it is
    /// assembled again.
    package var needsRestart: Bool { renewal.wantsRestart }

    /// Creates the components, running the steps that can fail first.
    ///
    /// - Parameter isEmbedded: whether the process belongs to an application, which connects to
    ///   members through the proxy.
    /// - Throws: ``NodeServiceError``, or ``CommandFailure`` if another node has the API socket.
    package init(
        _ config: DaemonOptions, token: NetworkToken, ciphers: [CipherSpeed] = [],
        settings: StartSettings? = nil, isEmbedded: Bool = false,
        sandbox: (any NodeSandbox)? = nil, sandboxModel: SandboxModel? = nil, logger: Logger
    ) async throws {
        let privileges: any NodePrivileges = sandbox ?? OwnPrivileges()
        let launch = DatastoreLaunch(
            config, mesh: DatastoreLaunch.Mesh(config, token: token),
            stateDirectory: try? privileges.stateLocation(chosen: config.stateDirectory).path)
        // Report a second node before this one changes anything.
        let api = APIListeners(config: config, token: token, sandbox: sandbox, logger: logger)
        let listeners = try await api.bind()
        let checkDatastore = Self.datastoreCheck(launch, settings, sandbox)
        let obstacle = await checkDatastore()
        let service: NodeService
        var config = config
        let slot = DatastoreSlot()
        do {
            service = try await Self.startService(
                &config, settings, token, launch, obstacle?.text, sandbox, isEmbedded: isEmbedded,
                slot, logger)
        } catch {
            await listeners.close()
            throw error
        }
        logger.notice(
            "starting \(config.hostname) in the mesh\(token.name == "mesh" ? "" : " \(token.name)")"
        )
        if config.clusterKind.isExperimental {
            logger.warning(
                "--cluster \(config.clusterKind.choice) is experimental: it has been tested only against a stand-in"
            )
        }
        for line in MeshProxy.introduction(config) where !isEmbedded { logger.notice("\(line)") }
        if let obstacle { service.awaitDatastore(obstacle, check: checkDatastore) }
        var node = RunningNode(service.runtime, zone: launch.mesh.zone, version: productVersion)
        node.sandbox = sandboxModel
        node.proxy = service.proxy
        node.ciphers = ciphers.map(PacketCipherModel.init)
        readiness = Readiness(service.runtime)
        node.readiness = readiness
        let renewal = IdentityRenewal.Watch(service.runtime)
        var services: [any Service] = [service, renewal, readiness]
        if let firewall = FirewallService(config, service, logger) {
            node.firewall = firewall
            services.append(firewall)
        }
        if let access = slot.access, let datastore = launch.datastore {
            if datastore.needsSnapshots || datastore.k3s != nil {
                services.append(
                    MaintenanceService(runtime: service.runtime, host: access, logger: logger))
            }
            services += node.attach(datastore, access: access, logger: logger)
        }
        self.settings = settings.map {
            SettingsController($0, service, launched: config, logger: logger)
        }
        node.settings = self.settings
        running = node
        let routes = APIRoutes(on: node)
        services += [CallService(node, logger: logger), BackupKeeper(node, logger: logger)]
        services.append(BackupMonitor(node))
        if !isEmbedded, token.policy != nil, token.afterBootstrap != nil {
            services.append(
                InstalledToken(
                    runtime: service.runtime, meshID: token.meshID, sandbox: sandbox, logger: logger
                ))
        }
        if let settings = self.settings {
            services.append(SettingsService(controller: settings, runtime: service.runtime))
        }
        services.append(node.webPage)
        services += await api.services(listeners, routes, of: service)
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

    private static func datastoreCheck(
        _ launch: DatastoreLaunch, _ settings: StartSettings?, _ sandbox: (any NodeSandbox)?
    ) -> MissingParts.Attempt {
        guard launch.datastore != nil else { return { nil } }
        return { [loader = settings?.loader, inputs = settings?.inputs] in
            let obstacle = try? await runBlocking {
                if let sandbox {
                    sandbox.datastoreObstacle()
                } else {
                    launch.obstacle(loader, inputs)
                }
            }
            return obstacle.map(Diagnostic.init)
        }
    }

    /// Starts the node. Waits for a state directory whose disk is not mounted yet, instead of
    /// creating it.
    private static func startService(
        _ config: inout DaemonOptions, _ settings: StartSettings?, _ token: NetworkToken,
        _ launch: DatastoreLaunch, _ obstacle: String?,
        _ sandbox: (any NodeSandbox)?, isEmbedded: Bool, _ slot: DatastoreSlot, _ logger: Logger
    ) async throws -> NodeService {
        var hasWarned = false
        let hostname = config.hostname
        while true {
            do {
                config.hostname = try await IdentityRenewal.complete(
                    stateDirectory: config.stateDirectory, hostname: hostname, launch, sandbox,
                    logger: logger)
                return try NodeService(
                    config, token: token, datastorePaths: launch.dataPaths,
                    datastoreObstacle: obstacle, logger: logger,
                    isEmbedded: isEmbedded, privileges: sandbox ?? OwnPrivileges(),
                    addingPolicy: { settings?.options(policy: $0, in: $1, logger: logger) },
                    makeExecutor: { directory, key, report in
                        let access =
                            sandbox?.startDatastore(key: key, report: report)
                            ?? DatastoreAccess(
                                launch.start(
                                    in: directory, key: key, logger: logger, report: report))
                        slot.fill(access)
                        return access
                    })
            } catch let problem as NodeServiceError {
                guard problem.isRetryable else { throw problem }
                if !hasWarned { logger.warning("\(problem); waiting") }
                hasWarned = true
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}

/// Holds the access to the datastore, which is created during the node's startup.
private final class DatastoreSlot: Sendable {
    private let content = Mutex<DatastoreAccess?>(nil)

    var access: DatastoreAccess? { content.withLock { $0 } }

    func fill(_ access: DatastoreAccess) {
        content.withLock { $0 = access }
    }
}

extension DatastoreAccess: HostCommandExecutor {}
