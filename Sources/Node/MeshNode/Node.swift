import Cryptography
import MeshBase
import PathDiscovery

/// One machine of the mesh as a value: six parts that own the protocol cores.
///
///     NodeInput
///         |   one part handles it
///     Reachability   which path reaches a member: first contact, probes, the DHT, gateways
///     Members        who is a member and who is there; sessions, frames inside them
///     Records        the ledger; who has which address and which name
///     Cluster        who founds it; this machine's datastore; leases
///     Routes         which networks behind members are reached, and through whom
///     Guests         devices with the stock WireGuard app, and where they are
///         |   what they want, in order
///     actions for the interpreter, and events for the other parts (Node+Events)
///
/// An interpreter feeds it one ``NodeInput`` at a time and carries out the returned actions in order.
package struct Node {
    package internal(set) var configuration: NodeConfiguration
    var context: StepContext
    var reachability: Reachability
    var membership: Members
    var records: Records
    var cluster: Cluster
    var routes: Routes
    var guests: Guests
    var identityCheck: IdentityCheck

    /// Makes a node. Nothing is sent before its first input.
    ///
    /// - Parameters:
    ///   - seed: 32 bytes from the kernel, or a simulator's.
    ///   - now: the moment of the start.
    ///   - actions: what has to be carried out before the first input.
    package init(
        configuration: NodeConfiguration, restored: RestoredState, seed: Bytes32, at now: Now,
        into actions: inout [NodeAction]
    ) {
        self.configuration = configuration
        var random = SeededGenerator(seed: seed)
        reachability = Reachability(
            configuration, restored: restored, at: now.boot, random: &random)
        context = StepContext(now: now, random: random)
        membership = Members(configuration, restored: restored, at: now.boot)
        records = Records(configuration, restored: restored, at: now.boot)
        cluster = Cluster(configuration, restored: restored, at: now.boot)
        routes = Routes(configuration)
        guests = Guests(node: configuration.identity.node)
        identityCheck = IdentityCheck(configuration, previous: records.formerRecord, at: now.boot)
        membership.election = cluster.election
        for next in Node.start(restored) { step(at: now, into: &actions) { next(&$0) } }
    }

    var id: NodeID { configuration.identity.node }

    // MARK: - The one entry point

    /// Handles one input and appends what has to be done.
    package mutating func receive(
        _ input: NodeInput, at now: Now, into actions: inout [NodeAction]
    ) {
        guard concededTo == nil else { return }
        if case .timeout = input {
            for next in Node.timers { step(at: now, into: &actions) { next(&$0) } }
        } else {
            step(at: now, into: &actions) { $0.handle(input) }
        }
        advanceIdentityCheck(at: now, into: &actions)
        if records.zoneContent.membersChanged {
            step(at: now, into: &actions) { $0.records.updateMembers($0.mesh, &$0.context) }
        }
        records.finishReading()
        reachability.updateSearchPace(at: now.boot)
    }

    /// Gives an input to the part that it is for.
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
        case .candidates(let addresses):
            reachability.addConfigured(addresses, &context)
        case .dhtBootstrap(let addresses):
            reachability.addDHTBootstrap(addresses, at: context.now.boot)
        case .socket(let event):
            reachability.handle(event, &context)
        case .gatewayChanged(let link):
            reachability.gatewayChanged(link, &context)
        case .gateway(let report):
            reachability.gatewayReported(report, &context)
        case .controlFrame(let payload, let key):
            membership.receive(payload, from: key, &context)
        case .sessionWanted(let key):
            membership.requestSession(withKey: key, &context)
            if guests.tunnels[key] != nil { membership.callGuest(key, &context) }
        case .sessionConfirmed(let index):
            membership.sessionConfirmed(index, &context)
        case .endpointMoved(let key, let address):
            membership.tunnelHeard(key, from: address, &context)
            guestMoved(key, to: address)
        case .bulkSent(let key):
            membership.bulkSent(to: key, &context)
        case .command(.ping(let id, let member)):
            membership.ping(member, id: id, &context)
        case .command(.leave):
            membership.beginLeaving(&context)
        case .outsideNetworks(let networks):
            records.outsideNetworksChanged(networks, &context)
            routes.outsideNetworksChanged(networks, at: context.now.boot)
            if routes.exit.machine != nil { context.act(.forwardingChanged) }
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
            if case .refused(let joiner, _, .withoutPodRoutes) = report { tellOutdated(joiner) }
        case .timeout:
            break
        }
    }

    /// Mixes kernel entropy into the generator; the interpreter does it now and then.
    package mutating func stir(_ entropy: Bytes32) {
        context.random.stir(entropy)
    }

    /// When the node wants ``NodeInput/timeout`` at the latest.
    package var deadline: BootInstant? {
        guard concededTo == nil else { return nil }
        return earlier(
            earlier(earlier(reachability.deadline, identityCheckEnd), membership.deadline),
            earlier(
                earlier(records.deadline, cluster.deadline),
                earlier(earlier(routes.deadline, routes.exit.deadline), guests.deadline)))
    }
}
