import AccessPolicy
import BridgedSockets
import ClusterPlan
import Configuration
import Consensus
import DNS
import DNSService
import DataPlane
import HostNetwork
import Ledger
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import PortForwarding
import ProcessSupport
import Storage
import Synchronization
import WireGuard

/// Runs a ``Node`` on a real machine: waits for an input, passes it to the node and executes the
/// actions in order. It contains no protocol logic.
///
///     data plane ring, multicast sockets, netlink, executors, API calls
///          |                                  (ControlThread, one at a time)
///     Node.receive(input) -> actions
///          |
///     UDP socket, state directory, forwarding table, interface, DNS server, executor
package actor NodeRuntime {
    nonisolated let thread: ControlThread
    var node: Node
    /// Written only on the control thread.
    nonisolated let currentOptions: Mutex<DaemonOptions>
    /// The callers that wait to change the options; `nil` while no change is in progress.
    var waitingChanges: [CheckedContinuation<Void, Never>]?
    nonisolated let lookups: Lookups = Lookups()
    let sockets: [UDPSocket]
    let store: NodeStore
    let writer: StateWriter
    let dataPlane: PacketPlane
    let interface: PersistentDevice?
    var multicast: MulticastService?
    private let changes: NetlinkEvents
    var nameServer: DNSServer?
    /// `nil` without an interface.
    package nonisolated let exposure: PortExposure?
    /// `nil` if the node changes nothing on the host.
    package nonisolated let host: (any HostControl)?
    package nonisolated let privileges: any NodePrivileges
    /// Whether the reconciler's last status had no problem.
    var wasHostWorking: Bool = false
    var dependencies: HostDependencies
    /// The dependencies that the reconciler has taken out of the tunnel.
    var outsideServers: [IPAddress] = []
    private let executor: any HostCommandExecutor
    nonisolated let socketBridge: SocketBridge
    private let proxy: MeshProxy?
    let gatewaySockets: GatewaySockets?
    /// `nil` until the network is first read.
    private(set) var network: NetworkSnapshot?
    let logger: Logger
    package nonisolated let missingParts: MissingParts
    private var foundingLog: FoundingLogFile
    var underlay: UnderlayState = UnderlayState()
    /// What the packet threads do not know yet.
    var forwardingChange: ForwardingChange? = .all
    /// When to run the work that follows a changed tunnel. It examines every member, and would delay
    /// the next message of a handshake.
    var followUpDue: BootInstant?
    /// The published filter; `nil` without an access policy.
    private var filter: PacketFilter?
    /// Datagrams deferred until ``publish()``, so that a session is installed before a response to
    /// it can arrive, and an entry is durable before a peer sees it.
    private var deferredSends: [NodeAction] = []
    /// Ledger entries that are written together, before anything that may depend on them happens.
    private var unsavedEntries: [[UInt8]] = []
    private var namesAreDirty = true
    var watchedRevision: UInt64 = 0
    var waitingPings:
        [UInt32: (deadline: BootInstant, done: CheckedContinuation<Duration?, Never>)] = [:]
    var nextPing: UInt32 = 1
    var waitingCalls: [UInt64: CheckedContinuation<Result<[UInt8], CallFailure>, Never>] = [:]
    /// The node limits the calls that it serves at once.
    package nonisolated let incomingCalls = AsyncStream<IncomingCall>.makeStream()
    /// Gets an element whenever the policy, the members or their sessions may have changed.
    package nonisolated let meshChanges = AsyncStream<Void>.makeStream(
        bufferingPolicy: .bufferingNewest(1))
    /// Increases with every ledger change. The initial value is random.
    var ledgerRevision = UInt64(SystemRandom.bytes32().prefix64 >> 16)
    var ledgerWaiters: [(deadline: BootInstant, done: CheckedContinuation<UInt64, Never>)] =
        []
    private var nextReseed = BootInstant.zero
    var relayDrops: UInt64 = 0
    var stopAt: BootInstant?
    var hasFailed: String?
    /// `nil` once startup is complete.
    var startup: StartupProgress?
    var clusterChanges: ClusterChanges = ClusterChanges()
    var nextClusterCheck: BootInstant = .zero
    /// Configured peers whose hostnames do not resolve, as `HOST:PORT`.
    var unresolvedPeers: [String] = []
    /// The same for this node's advertised endpoints.
    var unresolvedEndpoints: [String] = []
    /// Whether a failed write has been logged and has not recovered yet.
    var hasLoggedDiskFull = false
    /// Whether the writer will report when the admin log is saved.
    var isWatchingAdminLog: Bool = false
    /// What the node has been told about its lease register.
    package internal(set) var areLeasesWritable: Bool = true
    nonisolated let hasConceded: Atomic<Bool> = Atomic(false)
    /// Gets one element when the node gives up its identity: why that was not stored, or `nil`.
    nonisolated let concessions = AsyncStream<StorageError?>.makeStream()
    /// Holds at most one task for each ``MaintenancePart``, and one reply for each API call.
    package nonisolated let maintenanceOutputs = AsyncStream<MaintenanceOutput>.makeStream()

    package nonisolated var unownedExecutor: UnownedSerialExecutor {
        thread.asUnownedSerialExecutor()
    }

    init(_ parts: consuming NodeComponents) {
        let configuration = parts.node.configuration
        thread = parts.thread
        node = parts.node
        store = parts.store
        writer = StateWriter(parts.store, node: configuration.identity.node)
        dataPlane = parts.plane
        interface = parts.interface
        currentOptions = Mutex(parts.options)
        sockets = parts.sockets
        changes = parts.changes
        exposure = parts.exposure
        host = parts.host
        privileges = parts.privileges
        executor = parts.executor
        socketBridge = parts.socketBridge
        dependencies = HostDependencies(proxies: parts.socketBridge.proxyRoutes.servers)
        proxy = parts.proxy
        gatewaySockets = parts.gatewaySockets
        logger = parts.logger
        foundingLog = parts.foundingLog
        missingParts = parts.missingParts
        startup = StartupProgress(
            wantsCluster: configuration.clusterKind != .none && configuration.clusterRole != .none,
            at: SystemClock.boot())
    }

    // MARK: - The loop

    /// Runs on the control thread until the node has left; returns why it failed, if it did.
    nonisolated func run(_ first: [NodeAction]) -> String? {
        thread.adoptCurrentThread()
        assumeIsolated { runtime in
            runtime.store.disk.setLimit(Self.diskLimit)
            runtime.updateMulticast()
            runtime.updateNameServer()
            runtime.carryOut(first)
            runtime.refreshNetwork()
            runtime.hostChanged()
            runtime.publish()
            CrashRecord.markInputThread()
        }
        do throws(SystemCallError) {
            let descriptors = assumeIsolated { $0.descriptors }
            try thread.run(watching: descriptors) { ready in
                assumeIsolated { $0.turn(ready) }
            }
        } catch {
            return error.description
        }
        return assumeIsolated { $0.hasFailed }
    }

    private var descriptors: [Int32] {
        [dataPlane.doorbell.descriptor, changes.descriptor, socketBridge.eventBell.descriptor]
            + (gatewaySockets?.descriptors ?? [])
    }

    /// The index after the gateway's last entry in ``descriptors``. It stands for multicast DNS.
    var gatewayEnd: Int { 3 + (gatewaySockets?.descriptors.count ?? 0) }

    /// Runs one iteration: handles the ready descriptors, then the expired timers.
    private func turn(_ ready: [Int]) -> BootInstant?? {
        runPeriodicTasks()
        for index in ready {
            switch index {
            case 0: drainDataPlane()
            case 1: networkChanged()
            case 2: drainSocketEvents()
            case 3..<gatewayEnd: drainGateway()
            default: drainMulticast()
            }
        }
        step(.timeout)
        expirePings()
        endWatches()
        publish()
        noteConcession()
        // A change of options needs this thread to finish.
        let mayStop = waitingChanges == nil
        if mayStop, hasFailed != nil || stopAt.map({ $0 <= SystemClock.boot() }) == true {
            writer.finish(ledgerSnapshot, within: Self.diskLimit * 2)
            resumeAllWaiters()
            return nil
        }
        var deadline = node.peek { $0.deadline }
        deadline = earlier(deadline, waitingPings.values.map(\.deadline).min())
        deadline = earlier(deadline, ledgerWaiters.map(\.deadline).min())
        deadline = earlier(deadline, reportStartup())
        deadline = earlier(deadline, followUpDue ?? logClusterChanges())
        return .some(earlier(deadline, mayStop ? stopAt : nil))
    }

    private func runPeriodicTasks() {
        let now = SystemClock.boot()
        if store.disk.takeResumption() { retryWrites() }
        noteRelayDrops()
        guard nextReseed <= now else { return }
        nextReseed = now + .seconds(60)
        node.stir(SystemRandom.bytes32())
        retryWrites()
        if network?.changesWithoutNotification == true { refreshNetwork(isNew: false) }
    }

    private func drainDataPlane() {
        dataPlane.drainEvents { event in
            switch event {
            case .datagram(let bytes, let source):
                step(.datagram(bytes, from: source))
            case .controlFrame(let peer, let payload, let source):
                step(.controlFrame(payload, from: peer, on: source))
            case .sessionWanted(let peer):
                step(.sessionWanted(peer))
            case .bulkSent(let peer):
                step(.bulkSent(peer))
            case .sessionConfirmed(_, let index):
                step(.sessionConfirmed(localIndex: index))
            case .endpointMoved(let peer, let address):
                step(.endpointMoved(peer, to: address))
            case .denied(let denial):
                step(.denied(denial))
            }
        }
    }

    private func drainSocketEvents() {
        for event in socketBridge.takeEvents() { step(.socket(event)) }
    }

    private func drainMulticast() {
        for packet in multicast?.receive() ?? [] {
            step(
                .multicast(
                    packet.bytes, from: packet.source, interface: packet.interface,
                    toGroup: packet.toGroup))
        }
    }

    private func networkChanged() {
        let changed = changes.drain()
        if !changed.isEmpty { refreshNetwork(isNew: changed != .routes) }
    }

    /// - Parameter isNew: whether links or addresses changed. A link that went down and came back
    ///   is otherwise indistinguishable.
    func refreshNetwork(isNew: Bool = true) {
        guard
            let found = try? NetworkSnapshot(
                Netlink(), overlay: interface?.name, podNetworks: podNetworks)
        else { return }
        let former = network
        network = found
        updateUnderlay()
        interface?.setNeeded(!found.dependents.isEmpty)
        if former?.localClients != found.localClients {
            nameServer?.setLocalClients(found.localClients)
        }
        if former?.outside != found.outside { step(.outsideNetworks(found.outside)) }
        if former?.pods != found.pods {
            host?.update { $0.forwarding?.pods = found.pods.networks }
            step(.pods(found.pods))
            if former?.pods.plugin != found.pods.plugin { updateHost() }
        }
        if isNew || former?.networks != found.networks {
            multicast?.join(found.networks.interfaces)
            step(.interfaces(found.networks))
            updateHost()
        }
        if former?.networks.overlay != found.networks.overlay { retryOutsideServers() }
        setGateway(found.gateway)
        if let former, former.defaultRoutes != found.defaultRoutes {
            lookups.nat64.refresh()
            step(.defaultRouteChanged)
        }
    }

    func step(_ input: NodeInput) {
        let now = SystemClock.now()
        var actions: [NodeAction] = []
        node.receive(input, at: now, into: &actions)
        carryOut(actions)
    }

    // MARK: - Actions

    func carryOut(_ actions: [NodeAction]) {
        for action in actions {
            if action.needsDurableLedger { saveEntries() }
            guard hasFailed == nil else { return }
            if action.isDatagram, areLeasesWritable, store.leases.problem != nil { continue }
            switch action {
            case .send, .sendUnfragmented, .sendSegmented, .sendWithTTL:
                let mustWait =
                    forwardingChange != nil || !unsavedEntries.isEmpty || !deferredSends.isEmpty
                if mustWait { deferredSends.append(action) } else { transmit(action) }
            case .socket(let command):
                socketBridge.execute(command)
            case .gateway(let action):
                executeGatewayAction(action)
            case .resolvePeers:
                resolvePeersEarly()
            case .sendMulticast(let bytes, let target):
                multicast?.send(bytes, to: target)
            case .persist(.ledgerEntry(let bytes)):
                unsavedEntries.append(bytes)
                ledgerRevision &+= 1
            case .persist(let record):
                if case .ledgerShrank = record { ledgerRevision &+= 1 }
                persist(record)
            case .forwardingChanged(let change):
                forwardingChange = change.merged(with: forwardingChange)
            case .addressesChanged(let ipv4, let ipv6):
                setAddresses(ipv4: ipv4, ipv6: ipv6)
            case .namesChanged:
                namesAreDirty = true
            case .host(let command):
                executor.execute(command)
            case .maintenance(let output):
                maintenanceOutputs.continuation.yield(output)
            case .call(.serve(let call)): incomingCalls.continuation.yield(call)
            case .call(.finished(let id, let result)):
                waitingCalls.removeValue(forKey: id)?.resume(returning: result)
            case .pong(let identifier, let roundTrip):
                waitingPings.removeValue(forKey: identifier)?.done.resume(returning: roundTrip)
            case .log(let level, let text):
                logger.log(level: level.loggerLevel, "\(text)")
            case .record(let lines):
                if let end = foundingLog.append(lines) {
                    logger.warning("stopped writing the bootstrap log: \(end)")
                }
            }
        }
        noteDiskStatus()
    }

    private func transmit(_ action: NodeAction) {
        switch action {
        case .send(let datagram, let target):
            dataPlane.send(datagram: datagram, to: target)
        case .sendUnfragmented(let datagram, let target):
            dataPlane.send(unfragmented: datagram, to: target)
        case .sendSegmented(let datagrams, let target):
            dataPlane.send(joined: datagrams, to: target)
        case .sendWithTTL(let datagram, let target, let hops):
            dataPlane.send(datagram: datagram, to: target, hops: hops)
        default: return
        }
    }

    /// Stops the node if a bootstrap vote cannot be written, because it must not act on a vote that
    /// it could forget.
    private func persist(_ record: DurableRecord) {
        do throws(StorageError) {
            try store.write(record, others: writer.write)
        } catch {
            logger.critical("\(error); \(error.fix)")
            hasFailed = "\(error)"
        }
    }

    private func saveEntries() {
        guard !unsavedEntries.isEmpty else { return }
        writer.write(entries: unsavedEntries, of: ledgerSnapshot)
        unsavedEntries = []
        logDiskStatus()
    }

    private func setAddresses(ipv4: IPAddress?, ipv6: IPAddress) {
        namesAreDirty = true
        forwardingChange = .all
        host?.update { $0.addresses = interfaceAddresses(of: node) }
        proxy?.setAddresses(ipv4: ipv4, ipv6: ipv6)
        listenForQueries(ipv4: ipv4, ipv6: ipv6)
        exposure?.listen(ipv4: ipv4, ipv6: ipv6)
        updateSystemResolver()
    }

    func publish() {
        saveEntries()
        let change = forwardingChange.take()
        if let change { publishForwarding(change) }
        for held in deferredSends { transmit(held) }
        deferredSends = []
        followUp(on: change)
        if namesAreDirty {
            namesAreDirty = false
            nameServer?.publish(visibleNames)
            proxy?.publish(visibleNames)
            if nameServer?.setAdvertisedRoutes(node.nameRoutes) == true { updateSystemResolver() }
        }
    }

    /// A first packet waits for five changes of a tunnel, so those must not take longer with every
    /// member.
    private func publishForwarding(_ change: ForwardingChange) {
        var snapshot = node.peek { [filter] in
            ForwardingSnapshot(withoutPeers: &$0, reusing: filter)
        }
        if snapshot.filter !== filter {
            filter = snapshot.filter
            namesAreDirty = true
        }
        if case .tunnels(let members) = change {
            snapshot.peers = node.peek { $0.forwarding(to: members) }
            if dataPlane.updateTunnels(from: snapshot) { return }
        }
        snapshot.peers = node.peek { $0.forwarding }
        dataPlane.publish(snapshot)
    }

    var visibleNames: NameTable { node.names.filtered(by: filter, at: node.ipv6) }

    // MARK: - For the API

    /// Passes the result of a host command to the node.
    package func report(_ report: HostReport) {
        step(.host(report))
        if let network, network.pods.networks != podNetworks { refreshNetwork(isNew: false) }
        publish()
    }

    /// Notifies peers that the node is leaving, and stops the loop after the messages have had time
    /// to be sent.
    package func leave() {
        guard stopAt == nil else { return }
        step(.command(.leave))
        publish()
        stopAt = SystemClock.boot() + .milliseconds(200)
    }
}
