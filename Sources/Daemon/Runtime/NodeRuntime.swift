import Bootstrap
import BridgedSockets
import Configuration
import DNSService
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
/// actions in order. It contains no protocol logic. Its components own the state of their jobs, and
/// never call back: the runtime decides the order of all effects.
///
///     data plane ring, multicast sockets, netlink, executors, API calls
///          |                                  (ControlThread, one at a time)
///     Node.receive(input) -> actions
///          |
///     UDP socket, state directory, forwarding table, interface, DNS server, executor
package actor NodeRuntime {
    private nonisolated let thread: ControlThread
    var node: Node
    /// Written only on the control thread.
    nonisolated let currentOptions: Mutex<DaemonOptions>
    var optionChanges: ChangeQueue = ChangeQueue()
    private var nextReseed = BootInstant.zero
    private let generation: VMGenerationWatch = VMGenerationWatch()
    var stopAt: BootInstant?
    var hasFailed: String?

    let state: StateKeeper
    let dataPlane: DataPlaneLink
    private var followUp: FollowUpTimer = FollowUpTimer()
    let hostLink: HostLink
    let names: NameService
    let multicast: MulticastSockets
    let underlay: UnderlayControl
    nonisolated let lookups: Lookups
    var unresolvedHosts: UnresolvedHosts = UnresolvedHosts()
    var replies: PendingReplies = PendingReplies()
    var ledgerWatches: LedgerWatches = LedgerWatches(
        revision: UInt64(SystemRandom.bytes32().prefix64 >> 16))
    var leaseWatches: LeaseWatches = LeaseWatches()
    nonisolated let concession: Concession = Concession()
    private let progress: ProgressLog
    private var bootstrapLog: BootstrapLogFile
    package nonisolated let missingParts: MissingParts

    nonisolated let interface: PersistentDevice?
    private let changes: NetlinkEvents
    /// `nil` until the network is first read.
    var network: NetworkSnapshot?
    /// `nil` without an interface.
    package nonisolated let exposure: PortExposure?
    /// `nil` if the node changes nothing on the host.
    package nonisolated let host: (any HostControl)?
    package nonisolated let privileges: any NodePrivileges
    private let executor: any HostCommandExecutor
    nonisolated let socketBridge: SocketBridge
    private let proxy: MeshProxy?
    let gatewaySockets: GatewaySockets?
    let logger: Logger

    /// The node limits the calls that it serves at once.
    package nonisolated let incomingCalls = AsyncStream<IncomingCall>.makeStream()
    /// Gets an element whenever the policy, the members or their sessions may have changed.
    package nonisolated let meshChanges = AsyncStream<Void>.makeStream(
        bufferingPolicy: .bufferingNewest(1))
    /// Holds at most one task for each ``MaintenancePart``, and one reply for each API call.
    package nonisolated let maintenanceOutputs = AsyncStream<MaintenanceOutput>.makeStream()

    package nonisolated var unownedExecutor: UnownedSerialExecutor {
        thread.asUnownedSerialExecutor()
    }

    init(_ parts: consuming NodeComponents) {
        let configuration = parts.node.configuration
        thread = parts.thread
        var restored = parts.node
        let saved = ProtectionRecord.load(
            inDirectory: parts.store.directory.path, fileSystem: parts.privileges.fileSystem)
        restored.subnetClaims = saved?.claims ?? SubnetClaims()
        node = restored
        currentOptions = Mutex(parts.options)
        state = StateKeeper(
            parts.store, node: configuration.identity.node, privileges: parts.privileges,
            logger: parts.logger)
        dataPlane = DataPlaneLink(parts.plane)
        let link = HostLink(
            parts.host, proxies: parts.socketBridge.proxyRoutes.servers, logger: parts.logger)
        link.restore(saved, parts.options, restored)
        hostLink = link
        names = NameService(
            host: parts.host, proxy: parts.proxy, hasInterface: parts.interface != nil,
            logger: parts.logger)
        multicast = MulticastSockets(thread: parts.thread, logger: parts.logger)
        lookups = Lookups()
        underlay = UnderlayControl(
            sockets: parts.sockets, routes: parts.socketBridge.underlay, lookups: lookups,
            logger: parts.logger)
        progress = ProgressLog(
            wantsCluster: configuration.clusterKind != .none && configuration.clusterRole != .none,
            logger: parts.logger)
        bootstrapLog = parts.bootstrapLog
        missingParts = parts.missingParts
        interface = parts.interface
        changes = parts.changes
        exposure = parts.exposure
        host = parts.host
        privileges = parts.privileges
        executor = parts.executor
        socketBridge = parts.socketBridge
        proxy = parts.proxy
        gatewaySockets = parts.gatewaySockets
        logger = parts.logger
    }

    /// Whether the node has neither failed nor begun to leave.
    var isRunning: Bool { stopAt == nil && hasFailed == nil }

    // MARK: - The loop

    /// Runs on the control thread until the node has left; returns why it failed, if it did.
    nonisolated func run(_ first: [NodeAction]) -> String? {
        thread.adoptCurrentThread()
        assumeIsolated { runtime in
            runtime.state.limitDiskWaits()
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
            for descriptor in generation.descriptors {
                try thread.watch(descriptor, as: Self.generationIndex)
            }
            try thread.run(watching: descriptors) { ready in
                assumeIsolated { $0.turn(ready) }
            }
        } catch {
            return error.description
        }
        return assumeIsolated { $0.hasFailed }
    }

    private var descriptors: [Int32] {
        [dataPlane.descriptor, changes.descriptor, socketBridge.eventBell.descriptor]
            + (gatewaySockets?.descriptors ?? [])
    }

    /// The index after the gateway's last entry in ``descriptors``. It stands for multicast DNS.
    var gatewayEnd: Int { 3 + (gatewaySockets?.descriptors.count ?? 0) }

    private static let generationIndex: Int = .max

    /// Runs one iteration: handles the ready descriptors, then the expired timers.
    private func turn(_ ready: [Int]) -> BootInstant?? {
        // First, because every other input can cause a handshake or a nonce.
        if ready.contains(Self.generationIndex), generation.takeChange() {
            let entropy = SystemRandom.bytes32()
            perform { $0.resumeFromSnapshot(entropy: entropy) }
        }
        runPeriodicTasks()
        for index in ready where index != Self.generationIndex {
            switch index {
            case 0: dataPlane.drainEvents { step($0) }
            case 1: networkChanged()
            case 2: drainSocketEvents()
            case 3..<gatewayEnd: drainGateway()
            default: drainMulticast()
            }
        }
        step(.timeout)
        replies.expire(at: SystemClock.boot())
        ledgerWatches.endDue(at: SystemClock.boot())
        leaseWatches.endDue(at: SystemClock.boot()) { name, session in
            node.peek { $0.isLeaseGranted(name, session: session) }
        }
        publish()
        noteConcession()
        // A change of options needs this thread to finish.
        let mayStop = !optionChanges.isBusy
        if mayStop, hasFailed != nil || stopAt.map({ $0 <= SystemClock.boot() }) == true {
            state.finish(ledgerSnapshot)
            ledgerWatches.endAll()
            leaseWatches.endAll()
            replies.failAll()
            return nil
        }
        var deadline = node.peek { $0.deadline }
        deadline = earlier(deadline, replies.deadline)
        deadline = earlier(deadline, ledgerWatches.deadline)
        deadline = earlier(deadline, leaseWatches.deadline)
        deadline = earlier(
            deadline, progress.reportStartup { $0 ? statusWithFindings() : status() })
        deadline = earlier(deadline, followUp.deadline)
        if followUp.deadline == nil, stopAt == nil {
            deadline = earlier(deadline, progress.reportClusterChanges(of: &node))
        }
        return .some(earlier(deadline, mayStop ? stopAt : nil))
    }

    private func runPeriodicTasks() {
        let now = SystemClock.boot()
        if state.takeResumption() { retryWrites() }
        if dataPlane.takeRelayDrops() { step(.relayLimitReached) }
        guard nextReseed <= now else { return }
        nextReseed = now + .seconds(60)
        node.stir(SystemRandom.bytes32())
        retryWrites()
        if network?.changesWithoutNotification == true { refreshNetwork(isNew: false) }
    }

    private func drainGateway() {
        for (bytes, source) in gatewaySockets?.receive() ?? [] {
            step(.gateway(.datagram(bytes, from: source)))
        }
    }

    private func drainSocketEvents() {
        for event in socketBridge.takeEvents() { step(.socket(event)) }
    }

    private func drainMulticast() {
        for packet in multicast.service?.receive() ?? [] {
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

    /// Marks the state directory once the node has given up its identity, and reports that.
    private func noteConcession() {
        guard let clone = node.peek({ $0.supersededBy }) else { return }
        progress.abandonStartup()
        // The hostname in a claim can be empty.
        let hostname = clone.hostname.isEmpty ? node.configuration.hostname : clone.hostname
        concession.make { () throws(StorageError) in
            try state.markAsCopy(of: hostname, at: clone.address)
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
            if action.needsDurableLedger { state.saveEntries(of: ledgerSnapshot) }
            guard hasFailed == nil else { return }
            if action.isDatagram, state.hasLostLeaseVote { continue }
            switch action {
            case .send, .sendUnfragmented, .sendSegmented, .sendWithTTL:
                dataPlane.send(action, awaitsDisk: state.hasUnsavedEntries)
            case .socket(let command):
                socketBridge.execute(command)
            case .gateway(let action):
                executeGatewayAction(action)
            case .resolvePeers:
                resolvePeersEarly()
            case .sendMulticast(let bytes, let target):
                multicast.service?.send(bytes, to: target)
            case .persist(.ledgerEntry(let bytes)):
                state.add(entry: bytes)
                ledgerWatches.noteChange()
            case .persist(let record):
                if case .ledgerShrank = record { ledgerWatches.noteChange() }
                persist(record)
            case .forwardingChanged(let change):
                dataPlane.note(change)
            case .addressesChanged(let ipv4, let ipv6):
                setAddresses(ipv4: ipv4, ipv6: ipv6)
            case .namesChanged:
                names.invalidate()
            case .host(let command):
                executor.execute(command)
            case .maintenance(let output):
                maintenanceOutputs.continuation.yield(output)
            case .call(.serve(let call)): incomingCalls.continuation.yield(call)
            case .call(.finished(let id, let result)):
                replies.finishCall(id, with: result)
            case .pong(let identifier, let roundTrip):
                replies.finishPing(identifier, roundTrip: roundTrip)
            case .log(let level, let text):
                logger.log(level: level.loggerLevel, "\(text)")
            case .record(let lines):
                if let end = bootstrapLog.append(lines) {
                    logger.warning("stopped writing the bootstrap log: \(end)")
                }
            }
        }
        noteDiskStatus()
    }

    private func setAddresses(ipv4: IPAddress?, ipv6: IPAddress) {
        names.invalidate()
        dataPlane.note(.all)
        host?.update { $0.addresses = interfaceAddresses(of: node) }
        proxy?.setAddresses(ipv4: ipv4, ipv6: ipv6)
        listenForQueries(ipv4: ipv4, ipv6: ipv6)
        exposure?.listen(ipv4: ipv4, ipv6: ipv6)
        names.updateSystemResolver(node)
    }

    /// Completes the collected actions: the ledger is saved first, then the forwarding table is
    /// published, then the deferred datagrams are sent, and then the host and DNS follow.
    func publish() {
        state.saveEntries(of: ledgerSnapshot)
        let (change, hasNewFilter) = dataPlane.publish(from: &node)
        if hasNewFilter { names.invalidate() }
        if followUp.fires(after: change, at: SystemClock.boot()) {
            meshChanges.continuation.yield()
            updateHost()
        }
        names.publish(from: &node, filter: dataPlane.filter)
    }

    // MARK: - The disk

    /// The writer's thread encodes the entries only if it has to rewrite the file.
    private var ledgerSnapshot: StateWriter.Ledger {
        { [ledger = node.records.ledger] in Array(ledger.encodedEntries) }
    }

    /// Stops the node if a bootstrap vote cannot be written, because it must not act on a vote that
    /// it could forget.
    private func persist(_ record: DurableRecord) {
        do throws(StorageError) {
            try state.save(record)
        } catch {
            logger.critical("\(error); \(error.fix)")
            hasFailed = "\(error)"
        }
    }

    /// Reports to the log and to the node what the disk has saved.
    private func noteDiskStatus() {
        state.logStatus()
        if let leases = state.takeLeaseChange() { step(.leasesReloaded(leases)) }
        guard node.peek({ $0.hasUnsavedAdminLog }) else { return }
        switch state.checkAdminLog() {
        case .saved: step(.adminLogSaved)
        case .pending: break
        case .needsWatch:
            Task {
                _ = await waitForWriter()
                state.endAdminLogWatch()
                noteDiskStatus()
                publish()
            }
        }
    }

    func retryWrites() {
        state.retry(ledgerSnapshot)
        noteDiskStatus()
    }

    func waitForWriter() async -> StateWriter.Status {
        await withCheckedContinuation { done in state.notify { done.resume(returning: $0) } }
    }
}
