import DNS
import MeshBase
import NetAddress

/// The part of a node that decides which networks behind members this machine reaches, and through
/// whom.
///
///     what members offer, what this machine accepts                    MachineFacts+Networks
///          |
///     what is refused: own networks, the mesh, where members are       RouteRules
///          |
///     which of several machines carries a network                      RouteCarrier
///          |
///     blocks of the forwarding table, routes of the kernel             Node+Routes
///
/// Pods of a cluster on the mesh have routes of Kubernetes' own: PodRoutes, Node+Pods.
/// Everything else goes through the member that the operator named, if any: ExitChoice, Node+Exit.
struct Routes: Sendable {
    /// Behind this machine, for the others.
    let offered: [IPPrefix]
    /// The real LAN of each one that is advertised under another prefix.
    private let mapped: [IPPrefix: IPPrefix]
    /// Networks of pods, which need no choice.
    var pods: PodRoutes
    /// Those to which this machine has had a route of its own.
    private var attached: Set<IPPrefix> = []
    /// Networks are taken that lie in one of these blocks.
    let accepted: [IPPrefix]
    /// What this machine reaches without the mesh.
    private(set) var outside: [OutsideNetwork]
    /// In which families this machine reaches the Internet without the mesh.
    var internet: InternetFamilies
    /// The families in which the host can forward safely.
    var forwardable: InternetFamilies = [.ipv4, .ipv6]
    var exit: ExitChoice
    /// Who carries which network.
    private(set) var carriers: [IPPrefix: RouteCarrier] = [:]
    /// The same by carrier.
    private var networks: [NodeID: [IPPrefix]] = [:]
    /// The carried networks that others offer as well: their hosts may send through any of them.
    private(set) var standbys: [NodeID: [IPPrefix]] = [:]
    private(set) var refusals: [IPPrefix: RouteRefusal] = [:]
    /// Who resolves names on the networks that members carry.
    private(set) var resolvers: [ResolverRoute] = []
    /// When to look at the machines that carry again; `nil` while nothing is taken.
    private(set) var deadline: BootInstant?

    /// Each is a route of the kernel, and the longest lists of sites have hundreds.
    static let limit = 1_024
    /// With what it takes to notice a loss, packets take another way within five seconds.
    private static let interval = Duration.seconds(1)

    init(_ configuration: NodeConfiguration) {
        offered = Set(configuration.offeredNetworks).sorted()
        mapped = configuration.mappedNetworks
        pods = PodRoutes(configuration.pods)
        accepted = configuration.acceptedNetworks
        outside = configuration.outsideNetworks
        internet = configuration.internet
        exit = ExitChoice(configuration)
        attached = Set(offered.filter(reaches))
    }

    /// What this machine offers now. A network that it was attached to and is no more is left to others;
    /// where it never was, its default route may lead there.
    var served: [IPPrefix] { offered.filter { reaches($0) || !attached.contains($0) } }

    /// What peers may route through this machine.
    var advertised: [IPPrefix] {
        served.filter { forwardable.contains($0.address.isIPv4 ? .ipv4 : .ipv6) }
    }

    private func reaches(_ network: IPPrefix) -> Bool {
        outside.contains { $0.isLinked && $0.block.overlaps(mapped[network] ?? network) }
    }

    /// What a member carries.
    func networks(through member: NodeID) -> [IPPrefix] { networks[member] ?? [] }

    /// Whether a network that somebody offers is wanted here.
    func accepts(_ network: IPPrefix) -> Bool {
        accepted.cover(network) && !offered.contains(network)
    }

    /// Has the next step look at everything anew.
    mutating func reconsider(at now: BootInstant) {
        if !accepted.isEmpty { deadline = now }
        exit.reconsider(at: now)
    }

    /// The machine's own networks changed.
    mutating func outsideNetworksChanged(_ networks: [OutsideNetwork], at now: BootInstant) {
        outside = networks
        attached.formUnion(offered.filter(reaches))
        reconsider(at: now)
    }

    /// Decides who carries what.
    ///
    /// - Parameters:
    ///   - offers: accepted networks, with the machines that are there to carry them.
    ///   - name: what people call a member.
    mutating func update(
        _ offers: [IPPrefix: [RouteCandidate]], _ rules: RouteRules, name: (NodeID) -> String,
        _ context: inout StepContext
    ) {
        let now = context.now.boot
        let (former, formerStandbys, formerRefusals) = (carriers, standbys, refusals)
        (carriers, standbys, refusals) = ([:], [:], [:])
        deadline = offers.isEmpty ? nil : now.nextMultiple(of: Self.interval)
        for (network, candidates) in offers.sorted(by: { $0.key < $1.key }) {
            let refusal = carriers.count < Self.limit ? rules.refusal(of: network) : .tooMany
            refusals[network] = refusal
            if let refusal, formerRefusals[network] != refusal {
                let reason = refusal.text(name: name)
                context.log(.notice, "rejected subnet route \(network): \(reason)")
            }
            guard refusal == nil else { continue }
            carriers[network] = RouteCarrier.choose(
                among: candidates, current: former[network], at: now)
            for candidate in candidates where candidate.machine != carriers[network]?.machine {
                standbys[candidate.machine, default: []].append(network)
            }
        }
        let machines = carriers.mapValues(\.machine)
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
        context.act(.forwardingChanged)
    }

    /// Has the name server ask others for names on the networks that members carry.
    mutating func updateResolvers(_ found: [ResolverRoute], _ context: inout StepContext) {
        guard found != resolvers else { return }
        for route in found where !resolvers.contains(route) {
            let servers = route.upstreams.map(\.description).joined(separator: ", ")
            context.log(.notice, "forwarding DNS queries for \(route.suffix) to \(servers)")
        }
        resolvers = found
        context.act(.namesChanged)
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for (network, carrier) in carriers.sorted(by: { $0.key < $1.key }) {
            fingerprint.mix("\(network)")
            fingerprint.mix(carrier.machine)
            fingerprint.mix(carrier.isBeatenSince)
        }
        pods.fingerprint(into: &fingerprint)
        for network in refusals.keys.sorted() { fingerprint.mix("\(network)") }
        fingerprint.mix(deadline)
        exit.fingerprint(into: &fingerprint)
    }
}
