import Cryptography
import MeshBase
import PathDiscovery

/// The state machine of one mesh node: eight components that own the protocol state machines.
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
///         |   outputs, in order
///     actions for the interpreter, and events for other components (Node+Events)
///
/// An interpreter passes in one ``NodeInput`` at a time and executes the returned actions in order.
package struct Node {
    package internal(set) var configuration: NodeParameters
    var context: StepContext
    var trust: Trust
    var access: Access
    var reachability: Reachability
    var membership: Members
    var records: Records
    var cluster: Cluster
    var routes: Routes
    var guests: Guests
    var joins: Joins
    var restricted = RestrictedSessions()
    var identityCheck: IdentityCheck
    var forgetting = ForgettingSchedule()
    var overhead: OverheadMeter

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
        membership = Members(configuration, restored: restored, rules: trust.rules, at: now.boot)
        records = Records(configuration, restored: restored, rules: trust.rules, at: now.boot)
        cluster = Cluster(configuration, restored: restored, at: now.boot)
        routes = Routes(configuration)
        guests = Guests(node: configuration.identity.node)
        joins = Joins(at: now.boot)
        overhead = OverheadMeter(at: now.boot)
        identityCheck = IdentityCheck(configuration, previous: records.storedRecord, at: now.boot)
        membership.election = cluster.election
        for next in Node.start(restored) { step(at: now, into: &actions) { next(&$0) } }
    }

    var id: NodeID { configuration.identity.node }
    var settings: NodeSettings { configuration.settings }

    // MARK: - Input

    /// Handles one input and appends the resulting actions.
    package mutating func receive(
        _ input: NodeInput, at now: Now, into actions: inout [NodeAction]
    ) {
        guard concededTo == nil else { return }
        overhead.count(input, at: now.boot)
        if case .timeout = input {
            for next in Node.timers { step(at: now, into: &actions) { next(&$0) } }
        } else {
            step(at: now, into: &actions) { $0.handle(input) }
        }
        advanceIdentityCheck(at: now, into: &actions)
        forgetIfDue(at: now, into: &actions)
        if records.zoneContent.membersChanged {
            step(at: now, into: &actions) { $0.records.updateMembers($0.mesh, &$0.context) }
        }
        records.finishReading()
        reachability.updateDHTQueryRate(at: now.boot)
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
        case .defaultRouteChanged:
            reachability.defaultRouteChanged(&context)
        case .settings(let requested):
            changeSettings(to: requested)
        case .candidates(let addresses):
            reachability.setConfigured(addresses, &context)
        case .dhtBootstrap(let addresses):
            reachability.setDHTBootstrap(addresses, at: context.now.boot)
        case .socket(let event):
            reachability.handle(event, &context)
        case .gatewayChanged(let link):
            reachability.gatewayChanged(link, &context)
        case .gateway(let report):
            reachability.gatewayReported(report, &context)
        case .controlFrame(let payload, let key) where restricted.tunnels[key] != nil:
            context.emit(.restrictedFrameReceived(payload, from: key))
        case .controlFrame(let payload, let key):
            membership.receive(payload, from: key, &context)
        case .sessionWanted(let key):
            membership.requestSession(withKey: key, &context)
            if guests.tunnels[key] != nil { membership.connectGuest(key, &context) }
        case .sessionConfirmed(let index):
            membership.sessionConfirmed(index, &context)
        case .endpointMoved(let key, let address):
            membership.tunnelPacketReceived(key, from: address, &context)
            guestMoved(key, to: address)
        case .bulkSent(let key):
            membership.bulkSent(to: key, &context)
        case .denied(let denial):
            recordDenial(denial)
        case .command(.ping(let id, let member)):
            membership.ping(member, id: id, &context)
        case .command(.leave):
            membership.beginLeaving(&context)
        case .outsideNetworks(let networks):
            records.outsideNetworksChanged(networks, &context)
            routes.outsideNetworksChanged(networks, settings, at: context.now.boot)
            if routes.exit.machine != nil || access.evaluator != nil {
                context.act(.forwardingChanged)
            }
            publishNetworks()
        case .pods(let local):
            podsChanged(local)
        case .internet(let families):
            routes.internet = families
            publishNetworks()
        case .forwardable(let families):
            routes.forwardable = families
            publishNetworks()
        case .host(let report):
            cluster.hostReported(report, &context)
            if case .refused(let joiner, _, .withoutPodRoutes) = report {
                warnOutdatedJoiner(joiner)
            }
        case .timeout:
            break
        }
    }

    /// Mixes kernel entropy into the random generator. The interpreter calls this periodically.
    package mutating func stir(_ entropy: Bytes32) {
        context.random.stir(entropy)
    }

    /// The latest time at which to deliver ``NodeInput/timeout``.
    package var deadline: BootInstant? {
        guard concededTo == nil else { return nil }
        return earlier(
            earlier(
                earlier(reachability.deadline, identityCheckEnd),
                earlier(membership.deadline, earlier(restricted.deadline, forgetting.deadline))),
            earlier(
                earlier(earlier(trust.deadline, records.deadline), cluster.deadline),
                earlier(earlier(routes.deadline, routes.exit.deadline), guests.deadline)))
    }
}
