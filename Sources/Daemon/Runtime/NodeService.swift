import BridgedSockets
import ClusterModel
import Configuration
import Cryptography
import DNS
import DNSService
import DataPlane
import HostNetwork
import LinuxIO
import Logging
import Membership
import MeshBase
import MeshNode
import NetAddress
import PortForwarding
import ProcessSupport
import Storage
import Synchronization

/// Runs a node from startup to shutdown.
///
/// Startup first acquires what can fail (interface, port, lock) and writes to the disk last, so a
/// failed start leaves nothing behind.
package final class NodeService: Service {
    package let runtime: NodeRuntime
    package let stateDirectory: StateDirectory
    /// The policy's settings for this machine at the start.
    package let initialPolicy: [String: [String]]
    /// The UDP port of the mesh.
    package var port: UInt16 { plane.port }
    private let thread: ControlThread
    private let plane: PacketPlane
    private let exposure: PortExposure?
    private let device: PersistentDevice?
    /// `nil` if the node changes nothing on the host.
    let host: (any HostControl)?
    /// The actions from the node's initialization, executed on the control thread.
    private let firstActions: [NodeAction]
    let executor: DatastoreGate
    private let socketBridge: SocketBridge
    /// `nil` unless the node has no interface and a proxy is configured.
    package let proxy: MeshProxy?
    var config: DaemonOptions { runtime.options }
    let token: NetworkToken
    /// `nil` without an interface.
    package let inputProbe: InputProbe?
    private let logger: Logger

    /// Creates the datastore executor from the state directory's path, the key that decrypts
    /// grants, and a callback for reports.
    package typealias ExecutorFactory =
        @Sendable (String, StaticPrivateKey, @escaping @Sendable (HostReport) -> Void)
        -> any HostCommandExecutor

    /// Creates the node's components, which stay idle until ``run()``.
    ///
    /// - Parameter datastorePaths: paths outside the state directory whose existence means that a
    ///   datastore was set up on this machine.
    /// - Parameter datastoreObstacle: why this machine cannot run its datastore yet.
    /// - Parameter isEmbedded: whether the process belongs to an application, which connects
    ///   through ``proxy`` and keeps its own crash handlers.
    /// - Parameter addingPolicy: returns the options with the settings of the stored policy.
    /// - Throws: ``NodeServiceError``, after cleaning up.
    package init(
        _ config: DaemonOptions, token: NetworkToken, datastorePaths: [String] = [],
        datastoreObstacle: String? = nil, logger: Logger,
        isEmbedded: Bool = false, privileges: any NodePrivileges = OwnPrivileges(),
        addingPolicy: ([String: [String]], StateDirectory) -> DaemonOptions? = { _, _ in nil },
        makeExecutor: ExecutorFactory
    ) throws {
        var config = config
        self.token = token
        self.logger = logger
        let (location, directory) = try NodeService.findState(config, privileges)
        let fileSystem = privileges.fileSystem
        let wantedShards = ShardCount.resolve(config.shards)
        let devices = try NodeService.openDevice(
            config, wantedShards, isRoot: fileSystem.effectiveUser == 0, logger)
        let proxy =
            config.proxy.isWanted || isEmbedded
            ? try MeshProxy(config.proxy, mtu: Int(token.mtu), logger) : nil
        self.proxy = proxy
        let queues = proxy.map { [$0.device.device] } ?? devices
        let shards = queues.isEmpty ? wantedShards : queues.count
        let device = devices.first
        inputProbe = device.map(InputProbe.init)
        let savedPort = try wrapStorage { () throws(StorageError) in
            try directory.flatMap(NodeStore.savedPort)
        }
        let sockets = try NodeService.openSockets(
            shards, configured: config.listenPort, saved: savedPort,
            firewallMark: config.firewallMark, logger)
        let port = sockets[0].port

        let store: NodeStore
        let identity: NodeIdentity
        let hadIdentity: Bool
        do throws(StorageError) {
            let opened: StateDirectory
            if let directory {
                opened = directory
            } else {
                opened = try NodeService.openState(location, fileSystem)
            }
            store = try NodeStore(opened)
            hadIdentity = try opened.holds(IdentityFile.name)
            identity = try store.identity()
        } catch {
            throw NodeServiceError.storage(error)
        }
        stateDirectory = store.directory
        // If this file cannot be created, the disk is full; continue without it.
        if !isEmbedded,
            let file = try? fileSystem.open(
                store.directory.path(of: CrashRecord.fileName), .readWriteCreating),
            let trap = try? CrashRecord.exchange(in: file.rawValue)
        {
            store.quarantineAfterCrash(trap, trustedOwners: [identity.node, token.root])
        }
        for note in store.notes { logger.error("\(note)") }
        let isParticipating =
            config.clusterKind != .none
            && (config.clusterRole == .auto || config.clusterRole == .server)
        let certificate: MembershipCertificate
        var restored = store.restored
        do {
            // Another mesh's directory must not be reported as a damaged log.
            _ = try store.storedCertificate(in: token)
            restored.adminLog = try store.adminLog.restore(
                token.adminLogConfiguration(owner: config.settings.owner))
            if restored.hasLostAdminLog(of: identity.node) { throw store.adminLog.lossError }
            certificate = try store.certificate(
                for: identity, wantsVoter: isParticipating, token: token, restored: restored)
            if savedPort != port { store.savePort(port) }
        } catch let error as StorageError {
            throw NodeServiceError.storage(error)
        }
        if config.isEphemeral, certificate.roles.contains(.voter) || store.hasClusterData {
            throw NodeServiceError.notEphemeral(path: store.directory.path)
        }

        let parts = MissingParts(logger: logger)
        let bootstrapLog = NodeService.openBootstrapLog(config.bootstrapLog, privileges, parts)
        if let proxy { NodeService.openListeners(of: proxy, parts) }
        var configuration = NodeParameters(
            token: token, identity: identity, certificate: certificate,
            hostname: config.hostname, listenPort: port)
        configuration.settings = config.settings
        initialPolicy = restored.adminLog.map(configuration.policyOptions) ?? [:]
        if var complete = addingPolicy(initialPolicy, store.directory) {
            complete.hostname = config.hostname
            config = config.updated(to: complete)
            configuration.settings = config.settings
        }
        configuration.identityOrigin = NodeService.identityOrigin(
            isStored: hadIdentity, hardware: privileges.hardwareFingerprint(), in: store.directory,
            logger)
        configuration.hardwareSecret = privileges.hardwareSecret(
            isUUIDPublic: config.settings.clusterKind.isKubernetes
        ).map { SecretBytes($0) }
        configuration.outsideNetworks =
            (try? OutsideNetwork.current(except: device?.name)) ?? []
        configuration.canOpenSockets = true
        configuration.keepsBootstrapLog = config.bootstrapLog != nil
        configuration.pods =
            device.flatMap {
                LocalPods.current(
                    on: $0.name,
                    networks: privileges.podNetworks(stateDirectory: store.directory.path))
            }
            ?? LocalPods()
        if token.soleFounder == identity.node {
            configuration.wantedServers =
                (try? ServerCountFile.load(meshID: token.meshID, in: store.directory))
                .flatMap { $0 } ?? NetworkToken.defaultServerCount
        }
        configuration.quarantine = Set(store.quarantine)
        configuration.onApplyEntry = { CrashRecord.note(entry: $0) }
        configuration.isDurable = store.directory.isDurable && store.savesVotes
        configuration.hasLostVotes = store.hasLostVotes
        configuration.hasClusterData =
            store.hasClusterData || datastorePaths.contains { store.exists($0) }
        configuration.clusterAddress = privileges.clusterAddress(
            stateDirectory: store.directory.path)
        if !store.directory.isDurable {
            logger.warning(
                "\(store.directory.path) is not persistent storage: this node will not vote")
        }

        var actions: [NodeAction] = []
        var node = Node(
            configuration: configuration, restored: restored, seed: SystemRandom.bytes32(),
            at: SystemClock.now(), into: &actions)
        if datastoreObstacle != nil {
            node.receive(.datastoreRunnable(false), at: SystemClock.now(), into: &actions)
        }
        firstActions = actions
        thread = try wrapSystem { () throws(SystemCallError) in try ControlThread() }
        let socketBridge = try wrapSystem { () throws(SystemCallError) in
            try SocketBridge(proxyVariables: config.httpProxy.mapValues(\.text))
        }
        self.socketBridge = socketBridge
        var planeConfiguration = DataPlaneConfiguration(
            devices: queues, sockets: sockets, mtu: Int(token.mtu), workerName: "evpn-packets",
            roamsEndpoints: false)
        planeConfiguration.underlay = socketBridge.underlay
        // Without an interface, the connections end with this process.
        if let name = config.interfaceName {
            planeConfiguration.openFlowFile = { try? privileges.openFlowFile(interface: name) }
        }
        plane = try wrapSystem { () throws(SystemCallError) in try PacketPlane(planeConfiguration) }
        let interface: PersistentDevice?
        let changes: NetlinkEvents
        let pinFile = config.devicePinFile(stateDirectory: store.directory.path)
        do throws(NetlinkError) {
            interface = try device.map { device throws(NetlinkError) in
                try PersistentDevice(
                    device, name: config.interfaceName ?? device.name, mtu: Int(token.mtu),
                    isPinned: pinFile != nil,
                    startGuard: { name throws(SystemCallError) in
                        try privileges.startDeviceGuard(name, pinFile: pinFile)
                    }
                ) { logger.warning("\($0)") }
            }
            changes = try NetlinkEvents()
        } catch {
            throw NodeServiceError.netlink(error)
        }
        let integration = NodeService.resolverSettings(
            config, isEnabledByDefault: store.enablesDNSIntegrationByDefault, table: node.names,
            interface: interface?.name)
        self.device = interface
        exposure = try wrapSystem { () throws(SystemCallError) in
            try interface.map { interface throws(SystemCallError) in
                try PortExposure(device: interface.name, in: store.directory, logger: logger) {
                    logger.warning("cannot expose ports: \($0); \($0.fix)")
                }
            }
        }
        host = try wrapSystem { () throws(SystemCallError) in
            try NodeService.hostControl(config, node, interface, integration, privileges, logger)
        }
        let box = RuntimeBox()
        let report: @Sendable (HostReport) -> Void = { box.report($0) }
        executor = DatastoreGate(
            config.clusterKind != .none
                ? makeExecutor(store.directory.path, identity.staticKey, report) : NoOpExecutor(),
            obstacle: datastoreObstacle, report: report)
        runtime = NodeRuntime(
            NodeComponents(
                thread: thread, node: node, store: store, plane: plane, interface: interface,
                options: config, sockets: sockets, changes: changes,
                exposure: exposure, host: host, privileges: privileges,
                executor: executor, socketBridge: socketBridge, proxy: proxy,
                gatewaySockets: config.mapsPorts ? try? GatewaySockets() : nil, logger: logger,
                bootstrapLog: bootstrapLog, missingParts: parts))
        box.runtime = runtime
    }

    /// Runs until the task is cancelled or the node fails.
    package func run() async throws {
        let runtime = runtime
        let firstActions = firstActions
        defer { thread.retire() }
        do throws(NodeServiceError) {
            try startHost()
            try wrapSystem { () throws(SystemCallError) in
                try plane.start()
                try proxy?.start()
                try socketBridge.start(config.bridgeSettings(port: plane.port), logger).detach()
            }
        } catch {
            host?.stop(isRestart: false)
            throw error
        }
        let failure: String? = try await withTaskCancellationHandler {
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { [self] in try await resolvePeers() }
                group.addTask { [self] in await resolveAdvertisedEndpoints() }
                group.addTask { [self] in await discoverNAT64() }
                group.addTask { [self] in try await resolveDHTBootstrap() }
                group.addTask { [self] in await watchResolvers() }
                group.addTask { try? await runtime.missingParts.run() }
                let failure: String? = try await withCheckedThrowingContinuation { done in
                    do throws(SystemCallError) {
                        try WorkerThread(name: "evpn-control") {
                            done.resume(returning: runtime.run(firstActions))
                        }.detach()
                    } catch {
                        done.resume(throwing: NodeServiceError.system(error))
                    }
                }
                // The group waits for its tasks, which may be calling the runtime.
                thread.retire()
                group.cancelAll()
                return failure
            }
        } onCancel: { [proxy, executor] in
            // The proxy's resets can reach members only while the tunnels are up.
            proxy?.stop()
            Task {
                await executor.yieldLeadership()
                await runtime.leave()
            }
        }
        exposure?.stop()
        socketBridge.stop()
        plane.stop()
        proxy?.stop()
        // Only a stop that the operator asked for lifts what no lasting setting requires.
        let isRestart = failure != nil || runtime.concession.hasHappened
        host?.stop(
            isRestart: device != nil && (isRestart || runtime.privileges.isServiceRestarting))
        device?.end()
        executor.shutDown()
        if let failure { throw NodeServiceError.failed(failure) }
    }

    /// Makes the running node follow the live options in `options`, and ignores all others.
    ///
    /// Returns when the change is in effect on the host. Changes nothing if it throws. The log level
    /// changes only if the logger's handler shares its level between copies.
    package func apply(_ options: DaemonOptions) async throws(NodeServiceError) {
        try await runtime.apply(options)
    }
}

/// Lets the executor report to a runtime that is created after it.
private final class RuntimeBox: @unchecked Sendable {
    /// Written once, before the executor gets its first command.
    weak var runtime: NodeRuntime?

    func report(_ report: HostReport) {
        guard let runtime else { return }
        Task { await runtime.report(report) }
    }
}

/// The components of a ``NodeRuntime``. The code to copy them would take over 100 kB.
struct NodeComponents: ~Copyable {
    let thread: ControlThread
    let node: Node
    let store: NodeStore
    let plane: PacketPlane
    let interface: PersistentDevice?
    let options: DaemonOptions
    let sockets: [UDPSocket]
    let changes: NetlinkEvents
    let exposure: PortExposure?
    let host: (any HostControl)?
    let privileges: any NodePrivileges
    let executor: any HostCommandExecutor
    let socketBridge: SocketBridge
    let proxy: MeshProxy?
    let gatewaySockets: GatewaySockets?
    let logger: Logger
    let bootstrapLog: BootstrapLogFile
    let missingParts: MissingParts
}

// MARK: - Opening

extension NodeService {
    private static func openSockets(
        _ shards: Int, configured: UInt16?, saved: UInt16?, firewallMark: UInt32, _ logger: Logger
    ) throws(NodeServiceError) -> [UDPSocket] {
        do throws(SystemCallError) {
            return try UDPSocket.group(
                of: shards, port: configured ?? saved ?? 0, firewallMark: firewallMark)
        } catch {
            guard error.isAddressInUse else { throw .system(error) }
            guard configured == nil, let saved else { throw .portTaken(configured ?? 0) }
            logger.warning("the previous UDP port \(saved) is in use; choosing another port")
        }
        return try wrapSystem { () throws(SystemCallError) in
            try UDPSocket.group(of: shards, port: 0, firewallMark: firewallMark)
        }
    }

    private static func identityOrigin(
        isStored: Bool, hardware: Bytes32, in directory: StateDirectory, _ logger: Logger
    ) -> IdentityOrigin {
        let hasMoved = HardwareFingerprint.record(hardware, in: directory)
        guard isStored else { return .generated }
        guard hasMoved else { return .stored }
        logger.notice(
            """
            \(directory.path) was last used on other hardware; this machine keeps its identity \
            unless another running machine has the same identity
            """)
        return .storedOnOtherHardware
    }

    /// Locks the state directory if it exists. A missing one is created later.
    private static func findState(_ config: DaemonOptions, _ privileges: any NodePrivileges)
        throws(NodeServiceError)
        -> (StateLocation, StateDirectory?)
    {
        do throws(StorageError) {
            let location = try privileges.stateLocation(chosen: config.stateDirectory)
            guard try location.exists(fileSystem: privileges.fileSystem) else {
                return (location, nil)
            }
            return (location, try openState(location, privileges.fileSystem))
        } catch {
            throw .storage(error)
        }
    }

    /// Commands such as `id` and `set` lock the directory briefly, which must not fail a start.
    private static func openState(_ location: StateLocation, _ fileSystem: any FileSystem)
        throws(StorageError) -> StateDirectory
    {
        try StateDirectory(location, fileSystem: fileSystem, lockWait: .seconds(3))
    }
}

/// Wraps a storage error in a ``NodeServiceError``.
package func wrapStorage<Result>(
    _ body: () throws(StorageError) -> Result
) throws(NodeServiceError) -> Result {
    do {
        return try body()
    } catch {
        throw .storage(error)
    }
}
