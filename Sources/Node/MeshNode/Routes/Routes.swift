import DNS
import MeshBase
import NetAddress
import WireGuard

/// The node component that selects subnet routes and their next hops.
///
///     advertised and accepted subnets                           MachineFacts+Networks
///          |
///     reject local networks, the mesh and peer endpoints        RouteRules
///          |
///     select one of several routers                             RouteNextHop
///          |
///     forwarding table prefixes and kernel routes               Routes+Subnets
///
/// Pod traffic follows the routes that Kubernetes installs (`PodRoutes`, Routes+Pods). All other
/// traffic goes through the exit node, if one is configured (`ExitNodeTracker`, Routes+Exit).
struct Routes: Sendable {
    /// Pod routes, which need no next-hop selection.
    var pods: PodRoutes
    /// The configured subnets to which this machine has ever had a local route.
    private var attached: Set<IPPrefix> = []
    /// The networks that this machine reaches without the mesh.
    private(set) var outside: [OutsideNetwork]
    /// The address families with Internet access outside the mesh.
    var internet: InternetFamilies
    /// The families in which the host can forward safely.
    var forwardable: InternetFamilies = [.ipv4, .ipv6]
    /// The advertised subnets to which the host does not forward, although they have a link.
    var failing: Set<IPPrefix> = []
    var claims: SubnetClaims = SubnetClaims()
    var exit: ExitNodeTracker
    /// The subnets that are routed for `--cluster-network`.
    var clusterNetworks: Set<IPPrefix> = []
    /// The next hop of each subnet.
    private(set) var nextHops: [IPPrefix: RouteNextHop] = [:]
    /// The inverse of `nextHops`.
    private(set) var networks: [NodeID: [IPPrefix]] = [:]
    /// The subnets for which each member is a standby router. Their hosts may send through any
    /// router.
    private(set) var standbys: [NodeID: [IPPrefix]] = [:]
    /// The subnets whose flows stay with their router.
    var anycastRoutes: [AnycastRoute] = []
    private var probes = FailoverProbes()
    private(set) var refusals: [IPPrefix: RouteRejection] = [:]
    /// The DNS servers for the routed subnets.
    private(set) var resolvers: [ResolverRoute] = []
    /// When to reevaluate the next hops; `nil` while no route is accepted.
    private(set) var deadline: BootInstant?

    /// Each subnet is a kernel route, and the largest deployments have hundreds of sites.
    static let limit = 1_024
    /// Together with failure detection, this keeps failover under five seconds.
    private static let interval = Duration.seconds(1)

    init(_ configuration: NodeParameters) {
        pods = PodRoutes(configuration.pods)
        outside = configuration.outsideNetworks
        internet = configuration.internet
        exit = ExitNodeTracker(configuration.settings)
        attached = reached(configuration.settings)
    }

    /// What peers may route through this machine. A subnet that was attached and no longer is gets
    /// left to other routers. One that never was may be reachable by the default route.
    func advertised(_ settings: NodeSettings) -> [IPPrefix] {
        let lost = attached.subtracting(reached(settings))
        return settings.subnets.filter {
            !lost.contains($0) && forwardable.contains($0.address.isIPv4 ? .ipv4 : .ipv6)
        }
    }

    /// The configured subnets to which this machine has a local route.
    private func reached(_ settings: NodeSettings) -> Set<IPPrefix> {
        Set(settings.offeredNetworks).filter { network in
            let lan = settings.mappedNetworks[network] ?? network
            return outside.contains { $0.isLinked && $0.block.overlaps(lan) }
        }
    }

    /// Sets this machine's advertised and accepted subnets, and whether it is an exit node.
    func describe(in facts: inout MachineFacts, _ settings: NodeSettings) {
        facts.offeredNetworks = advertised(settings)
        facts.mappedNetworks = settings.mappedNetworks
        let offered = facts.offeredNetworks
        facts.failingNetworks = settings.subnets.filter {
            failing.contains($0) || !offered.contains($0)
        }
        facts.acceptedNetworks = settings.acceptedNetworks
        facts.podNetworks = pods.local.networks
        // A machine with pods is past the bootstrap, and both facts may not fit in one entry.
        if !pods.local.networks.isEmpty { facts.isVoterCandidate = false }
        facts.networkResolvers = settings.networkResolvers
        facts.offeredExit = settings.offersExit ? internet.intersection(forwardable) : nil
        facts.routesWithoutNAT = !settings.masqueradesRoutes && !settings.offeredNetworks.isEmpty
        // It only speeds up a failover, so it yields to the other facts.
        if facts.encoded.count > MachineFacts.encodedLimit { facts.routesWithoutNAT = false }
        if facts.encoded.count > MachineFacts.encodedLimit { facts.failingNetworks = [] }
    }

    /// Returns the subnets routed via a member.
    func networks(through member: NodeID) -> [IPPrefix] { networks[member] ?? [] }

    /// Schedules an immediate reevaluation.
    mutating func reconsider(_ settings: NodeSettings, at now: BootInstant) {
        if !settings.acceptedNetworks.isEmpty || settings.routesClusterNetwork { deadline = now }
        if settings.exitNode != nil { exit.reconsider(at: now) }
    }

    /// Handles a change of this machine's local networks.
    mutating func outsideNetworksChanged(
        _ networks: [OutsideNetwork], _ settings: NodeSettings
    ) {
        outside = networks
        attached.formUnion(reached(settings))
    }

    /// Forgets the subnets that are no longer configured, and schedules a reevaluation.
    mutating func settingsChanged(
        from former: NodeSettings, to settings: NodeSettings, on node: NodeID, at now: BootInstant
    ) {
        attached = attached.filter {
            settings.offeredNetworks.contains($0)
                && settings.mappedNetworks[$0] == former.mappedNetworks[$0]
        }.union(reached(settings))
        deadline = now
        if settings.exitFallback != former.exitFallback { exit.endBypass() }
        // After a rename, the exit node's name may belong to another machine than this one.
        if settings.exitNode != former.exitNode || exit.machine == node {
            exit = ExitNodeTracker(settings)
        }
    }

    /// Selects the next hop of each subnet.
    ///
    /// - Parameters:
    ///   - offers: the accepted subnets with their present routers.
    ///   - name: returns a member's display name.
    mutating func update(
        _ offers: [IPPrefix: [RouteCandidate]], _ rules: RouteRules, name: (NodeID) -> String,
        _ context: inout StepContext
    ) {
        let now = context.now.boot
        let (former, formerStandbys, formerRefusals) = (nextHops, standbys, refusals)
        (nextHops, standbys, refusals) = ([:], [:], [:])
        deadline = offers.isEmpty ? nil : now.nextMultiple(of: Self.interval)
        for (network, candidates) in offers.sorted(by: { $0.key < $1.key }) {
            let refusal = nextHops.count < Self.limit ? rules.refusal(of: network) : .tooMany
            refusals[network] = refusal
            if let refusal, formerRefusals[network] != refusal {
                let reason = refusal.text(name: name)
                context.log(.notice, "rejected subnet route \(network): \(reason)")
            }
            guard refusal == nil else { continue }
            nextHops[network] = RouteNextHop.choose(
                among: candidates, current: former[network], at: now)
            for candidate in candidates where candidate.machine != nextHops[network]?.machine {
                standbys[candidate.machine, default: []].append(network)
            }
        }
        if let check = probes.send(for: nextHops.values, &context) { deadline = check }
        let machines = nextHops.mapValues(\.machine)
        let formerMachines = former.mapValues(\.machine)
        guard machines != formerMachines || standbys != formerStandbys else { return }
        for network in Set(machines.keys).union(formerMachines.keys).sorted()
        where machines[network] != formerMachines[network] {
            let way = machines[network].map { "routed through \(name($0))" }
            context.log(.notice, "\(network) is \(way ?? "no longer routed through the mesh")")
        }
        networks = [:]
        for (network, machine) in machines.sorted(by: { $0.key < $1.key }) {
            networks[machine, default: []].append(network)
        }
    }

    /// Updates the DNS forwarding rules for the routed subnets.
    mutating func updateResolvers(_ found: [ResolverRoute], _ context: inout StepContext) {
        guard found != resolvers else { return }
        for route in found where !resolvers.contains(route) {
            let servers = route.upstreams.map(\.description).joined(separator: ", ")
            context.log(.notice, "forwarding DNS queries for \(route.suffix) to \(servers)")
        }
        resolvers = found
        context.act(.namesChanged)
    }
}

extension NodeSettings {
    /// ``offeredNetworks``, sorted and without duplicates.
    var subnets: [IPPrefix] { Set(offeredNetworks).sorted() }

    /// Whether this machine accepts a route to `network`.
    func accepts(_ network: IPPrefix) -> Bool {
        acceptedNetworks.cover(network) && !offeredNetworks.contains(network)
    }
}
