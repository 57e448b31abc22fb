import Cryptography
import MeshBase
import PathDiscovery

/// The state machine of one mesh node: components that own the protocol state machines.
///
///     NodeInput
///         |   handled by one component
///     Trust          the admin log, and which nodes are members
///     Access         the access policy
///     Reachability   paths to members: first contact, probes, the DHT, port mapping
///     Members        membership, liveness, sessions and control frames
///     Records        the ledger, IPv4 addresses and DNS
///     Cluster        the bootstrap, the local datastore and leases
///     Routes         subnet routes and their next hops
///     Guests         devices with the standard WireGuard app
///     Services       the names and next hops of Kubernetes Services
///     Calls          API requests to and from other nodes
///         |   outputs, in order
///     actions for the interpreter, and events for other components (Node+Events)
///         |   when none are left
///     derived state is brought up to date (Node+Reconcile)
///
/// An interpreter passes in one ``NodeInput`` at a time and executes the returned actions in order.
/// It runs each API request with ``perform(at:into:_:)``, on the component that owns the state.
package struct Node {
    package internal(set) var configuration: NodeParameters
    package var context: StepContext
    package var trust: Trust
    var access: Access
    var reachability: Reachability
    var peering: Peering
    package var records: Records
    package var cluster: Cluster
    var routes: Routes
    var guests: Guests
    var joins: Joins
    package var calls: Calls = Calls()
    var services = Services()
    var restricted: RestrictedSessions
    var identityCheck: IdentityCheck
    var clusterSearch: ClusterSearch
    var forgetting = Forgetting()
    var overhead: OverheadMeter
    var stale = StaleState()
    /// When each ``DerivedState`` was last computed.
    var derivedAt: [Now]
    /// What the derived state was last compared with.
    var inputs: DerivationInputs?
    /// The interpreter's list during a step, and otherwise empty.
    var actions: [NodeAction] = []

    /// Creates a node. Nothing is sent before its first input.
    ///
    /// - Parameters:
    ///   - seed: 32 random bytes from the kernel or a simulator.
    ///   - now: the start time.
    ///   - actions: receives the actions to execute before the first input.
    package init(
        configuration: NodeParameters, restored: RestoredState, seed: Bytes32, at now: Now,
        into actions: inout [NodeAction]
    ) {
        self.configuration = configuration
        var random = SeededGenerator(seed: seed)
        trust = Trust(configuration, restored: restored, at: now)
        access = Access(trust.log.state.policy)
        reachability = Reachability(
            configuration, restored: restored, rules: trust.rules, at: now.boot, random: &random)
        context = StepContext(now: now, random: random)
        peering = Peering(configuration, restored: restored, at: now.boot)
        records = Records(configuration, restored: restored, rules: trust.rules, at: now.boot)
        cluster = Cluster(configuration, restored: restored, at: now.boot)
        clusterSearch = ClusterSearch(token: configuration.token, at: now.boot)
        routes = Routes(configuration)
        guests = Guests(node: configuration.identity.node)
        joins = Joins(key: configuration.identity.signingKey, at: now.boot)
        restricted = RestrictedSessions(startedAt: now.boot)
        overhead = OverheadMeter(at: now.boot)
        derivedAt = DerivedState.allCases.map { _ in now }
        identityCheck = IdentityCheck(configuration, previous: records.storedRecord, at: now.boot)
        peering.neighborhood.election = cluster.election(as: configuration.certificate)
        perform(at: now, into: &actions) { $0.start(restored) }
    }

    var id: NodeID { configuration.identity.node }
    var settings: NodeSettings { configuration.settings }

    package var machines: MachineDirectory {
        MachineDirectory(
            id: id, settings: settings, ipv4: ipv4, ipv6: ipv6, ownFacts: records.facts,
            ownHardware: records.hardware,
            members: members, ipv4Range: ipv4Range, meshID: configuration.token.meshID,
            meshName: configuration.token.name, rules: trust.rules, evaluator: access.evaluator,
            appointedFounder: access.appointedFounder)
    }

    // MARK: - Input

    /// Handles one input and appends the resulting actions.
    package mutating func receive(
        _ input: NodeInput, at now: Now, into actions: inout [NodeAction]
    ) {
        guard supersededBy == nil else { return }
        overhead.count(input, reachability.paths, at: now.boot)
        let timers = if case .timeout = input { Node.timers } else { [Handler]() }
        perform(at: now, into: &actions, then: timers) { $0.handle(input) }
        if identityCheck.isDue(
            reachability.paths, isConnected: !peering.connected.isEmpty, at: now.boot)
        {
            perform(at: now, into: &actions) { $0.advanceIdentityCheck() }
        }
        if records.isSettled { configuration.onApplyEntry?(nil) }
    }

    /// Dispatches an input to its component.
    private mutating func handle(_ input: NodeInput) {
        switch input {
        case .datagram(let bytes, let source):
            reachability.receive(bytes, from: source, &context)
        case .multicast(let bytes, let source, let interface, let toGroup):
            reachability.receiveMulticast(
                bytes, from: source, interface: interface, toGroup: toGroup, &context)
        case .interfaces(let networks):
            reachability.networksChanged(networks, &context)
            searchForClones()
            reachability.updateLocalDiscovery(&context)
            records.setLocalAddresses(reachability.announcedAddresses, &context)
            reachability.localEndpointsChanged(records.localEndpoints, &context)
        case .leasesReloaded(let saved):
            peering.known.dropWaitingFrames()
            cluster.reloadLeases(saved, configuration, &context)
        case .datastoreRunnable(let isRunnable):
            cluster.stepBootstrap(.runnable(isRunnable), &context)
        case .relayLimitReached: noteRelayDrops()
        case .adminLogSaved: trust.isLogSaved = true
        case .defaultRouteChanged:
            peering.defaultRouteChanged()
            reachability.defaultRouteChanged(&context)
        case .settings(let requested):
            changeSettings(to: requested)
        case .candidates(let addresses):
            reachability.setConfigured(addresses, &context)
        case .advertised(let addresses):
            reachability.advertised = addresses
            reachability.forwardedEndpointsChanged(&context)
        case .dhtBootstrap(let addresses):
            reachability.setDHTBootstrap(addresses, at: context.now.boot)
        case .socket(let event):
            reachability.handle(event, &context)
        case .gatewayChanged(let link):
            reachability.gatewayChanged(link, &context)
        case .gateway(let report):
            reachability.gatewayReported(report, &context)
        case .controlFrame(let payload, let key, _) where restricted.tunnels[key] != nil:
            receiveRestricted(payload, from: key)
        case .controlFrame(let payload, let key, let path):
            peering.receive(payload, from: key, on: path, &context)
        case .sessionWanted(let key):
            peering.requestSession(withKey: key, &context)
            if guests.tunnels[key] != nil { peering.connectGuest(key, &context) }
        case .sessionConfirmed(let index):
            peering.sessionConfirmed(index, &context)
        case .endpointMoved(let key, let address):
            peering.tunnelPacketReceived(key, from: address, &context)
            guestMoved(key, to: address)
        case .bulkSent(let key):
            peering.bulkSent(to: key, &context)
        case .packetSampled(let key, let ports):
            guard !ports.contains(where: cluster.kind.listens(onTCP:)) else { return }
            peering.applicationPacketSent(to: key, at: context.now.boot)
        case .denied(let denial):
            guard access.recordDenial(denial, at: context.now.boot) else { return }
            context.log(.notice, "the access policy denied \(accessRoster.describe(denial))")
        case .command(.ping(let id, let member)):
            peering.ping(member, id: id, &context)
        case .command(.leave):
            guard !peering.isLeaving else { return }
            reachability.stopPortMappingAndDHT(&context)
            peering.announceDeparture(&context)
            reachability.stopLocalDiscovery(&context)
            saveFirstContacts(isForced: true)
        case .outsideNetworks(let networks):
            routes.outsideNetworksChanged(networks, settings)
            guard records.plans.update(networks) else { return }
            reconcile(.addressRange)
            records.reconsiderAddress(mesh, &context)
        case .pods(let local):
            routes.pods.update(local)
        case .internet(let families):
            routes.internet = families
        case .forwardable(let families):
            routes.forwardable = families
        case .lacksIPv6(let isLacking):
            records.lacksIPv6 = isLacking
        case .host(let report):
            cluster.stepCoordinator(.report(report), &context)
            if report == .dataSetAside {
                records.resetClaimPriority(mesh, &context)
                cluster.stepBootstrap(.datastoreFenced, &context)
            }
        case .timeout:
            break
        }
    }

    /// The exit node is selected in the same step, so that no snapshot falls between the previous exit
    /// node and the next one.
    private mutating func changeSettings(to new: NodeSettings) {
        guard new != settings else { return }
        routes.settingsChanged(from: settings, to: new, on: id, at: context.now.boot)
        if new.relay != settings.relay { reachability.relayDroppedAt = nil }
        configuration.settings = new
        context.revisions.settings &+= 1
        records.setHostname(new.hostname, &context)
        reachability.advertise(new, &context)
        reachability.setLocalDiscovery(
            isEnabled: new.usesLocalDiscovery && !peering.isLeaving, &context)
        runRouteTimer()
        runExitTimer()
    }

    /// The clone to which this node has given up its identity. The interpreter must then stop the
    /// datastore, move the state aside and start a node with new keys.
    package var supersededBy: Clone? {
        if case .conceded(let clone) = identityCheck.phase { clone } else { nil }
    }

    /// Mixes kernel entropy into the random generator. The interpreter calls this periodically.
    package mutating func stir(_ entropy: Bytes32) {
        context.random.stir(entropy)
    }

    /// The latest time at which to deliver ``NodeInput/timeout``.
    package var deadline: BootInstant? {
        guard supersededBy == nil else { return nil }
        return earlier(
            earlier(
                earlier(reachability.deadline, identityCheck.deadline(reachability.paths)),
                earlier(peering.deadline, earlier(restricted.deadline, forgetting.deadline))),
            earlier(
                earlier(
                    earlier(trust.deadline, records.deadline),
                    earlier(cluster.deadline, clusterSearch.deadline)),
                earlier(
                    earlier(routes.deadline, routes.exit.deadline),
                    earlier(earlier(guests.deadline, calls.deadline), services.deadline))))
    }
}
