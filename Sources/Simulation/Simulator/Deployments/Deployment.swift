import Bootstrap
import ClusterModel
import MeshBase

/// A whole deployment as data: its layout, its configuration and what happens to it.
///
///     Deployment+Generating    a seed chooses the features, and then their parameters
///     DeploymentRun            runs it with complete nodes, and checks the invariants
///     Deployment+Shrinking     removes everything that a failure does not need
package struct Deployment: Hashable, Sendable {
    package struct Site: Hashable, Sendable {
        /// `nil` if the machines have public addresses.
        package var nat: SimulatedNAT?
        /// The one-way delay of the uplink, in milliseconds.
        package var latency: Int
        /// The uplink's packet loss, in parts per thousand.
        package var loss: Int
        package var blocksUDP: Bool
        package var features: Set<SiteFeature>

        package init(
            nat: SimulatedNAT?, latency: Int = 5, loss: Int = 0, blocksUDP: Bool = false,
            _ features: Set<SiteFeature> = []
        ) {
            (self.nat, self.latency, self.loss, self.blocksUDP) = (nat, latency, loss, blocksUDP)
            self.features = features
        }

        var hasRandomPorts: Bool { nat?.isSymmetric == true }
        var translatesAddresses: Bool { nat != nil && nat != .firewall }
    }

    package enum SiteFeature: String, CaseIterable, Sendable {
        /// Each machine also has a public IPv6 address, which admits only responses.
        case ipv6
        /// The site's own router forwards ports on request.
        case portMapping
        /// The NAT is a carrier's, and the site has its own router behind it.
        case carrierNAT
        /// The outermost NAT maps all flows into a block of ports.
        case portBlock
    }

    package struct Machine: Hashable, Sendable {
        /// Determines the hostname, the keys and the access group, so shrinking preserves them.
        package var index: Int
        package var site: Int
        package var role: RolePreference
        package var traits: Set<Trait>
        /// The machine that this one pings twice per second.
        package var pings: Int?

        package init(
            _ index: Int, site: Int = 0, role: RolePreference = .auto, _ traits: Set<Trait> = [],
            pings: Int? = nil
        ) {
            (self.index, self.site, self.role) = (index, site, role)
            (self.traits, self.pings) = (traits, pings)
        }

        func has(_ trait: Trait) -> Bool { traits.contains(trait) }
        var relays: Bool { traits.isDisjoint(with: [.metered, .noRelay]) }
        /// Whether the operator can create the policy and the invitations on it.
        var mayBeFirst: Bool { traits.isDisjoint(with: [.late, .invited, .ephemeral]) }
        var mayServe: Bool { role == .auto || role == .server }
        var mayVote: Bool { mayServe && traits.isDisjoint(with: [.invited, .growthToken, .added]) }
    }

    package enum Trait: String, CaseIterable, Sendable {
        /// All other machines have its address as a configured peer.
        case hub
        /// Starts after the others have converged.
        case late
        case invited, growthToken, metered, ephemeral, noRelay
        case subnetRouter, acceptsRoutes, exitNode, usesExit
        /// Advertises a second subnet, and accepts the first.
        case branchRouter
        /// Its cloud-config specifies another bootstrap policy.
        case otherPolicy
        /// A late machine with the original token, which does not count it.
        case added
    }

    package enum Token: String, CaseIterable, Sendable {
        case meshOnly
        /// `--nodes` is the number of machines that may vote.
        case counted
        /// `--nodes 3`, on any number of machines.
        case threeNodes
        case namedVoters, founder
        /// The operator runs `cluster init`.
        case manualInit
        /// Derived from an edgevpn token, without an admin key.
        case edgevpn
        /// The same with Kairos' default `minimum_nodes`, on any number of machines.
        case kairos

        var isDerived: Bool { self == .edgevpn || self == .kairos }
    }

    /// A property of the whole deployment.
    package enum Option: String, CaseIterable, Sendable {
        case noMulticast, dht, birthdayPunching, smallAddressRange, staggeredStart
        /// Every private site uses the same subnet.
        case sameSubnets
        /// See ``NATBox/acceptsInput``.
        case openRouters
        case wrongClocks
        // Random faults during the first minute, while the cluster bootstraps.
        case heavyLoss, reordering, partitions, crashes, diskLoss, addressChanges, datastoreErrors
        /// The operator has no backup, and can only bootstrap an empty cluster after a loss.
        case noBackup
        /// The token's default: no machine is a hub, and the sites meet through the public DHT.
        case publicDHT

        static let bootFaults: Set<Option> = [
            .heavyLoss, .reordering, .partitions, .crashes, .diskLoss, .addressChanges,
            .datastoreErrors,
        ]
    }

    package var seed: UInt64
    package var token: Token
    package var sites: [Site]
    /// Sorted by index.
    package var machines: [Machine]
    package var options: Set<Option>
    /// The access policy at the start.
    package var access: AccessMatrix?
    package var events: [DeploymentEvent]

    package init(
        seed: UInt64, token: Token, sites: [Site] = [Site(nat: .portRestricted)],
        machines: [Machine],
        options: Set<Option> = [], access: AccessMatrix? = nil, events: [DeploymentEvent] = []
    ) {
        (self.seed, self.token, self.sites) = (seed, token, sites)
        (self.machines, self.options, self.access, self.events) = (
            machines, options, access, events
        )
    }

    func machine(_ index: Int) -> Machine? { machines.first { $0.index == index } }
    func isInCluster(_ machine: Machine) -> Bool { token != .meshOnly && machine.role != .none }
    var voters: [Machine] { machines.filter(\.mayVote) }
    var usedSites: [Int] { Set(machines.map(\.site)).sorted() }
    var hasBootFaults: Bool { !options.isDisjoint(with: Option.bootFaults) }

    /// The machine that the operator sets up before the others.
    var firstMachine: Int { machines.first(where: \.mayBeFirst)?.index ?? 0 }
    /// Whether the machines cannot find each other without a configured peer.
    var needsHub: Bool { needsDiscovery && !options.contains(.publicDHT) }
    /// Whether some machines cannot find each other with multicast DNS.
    var needsDiscovery: Bool {
        usedSites.count > 1 || options.contains(.noMulticast) && machines.count > 1
    }

    /// Whether two sites with random ports depend on a relay that they meet through the DHT.
    var needsRelayWithoutHub: Bool {
        options.contains(.publicDHT) && usedSites.count { sites[$0].hasRandomPorts } > 1
    }

    /// Whether every site can meet the machine through the DHT, and use it as a relay.
    func relaysWithoutHub(_ machine: Machine) -> Bool {
        machine.relays && !sites[machine.site].hasRandomPorts
    }

    /// The time between the first machines and the late ones.
    var installationGap: Int {
        var random = SeededGenerator(seed: seed)
        return options.contains(.publicDHT) ? Int.random(in: 0...1_200, using: &random) : 0
    }

    /// Whether every site can reach the machine.
    func mayBeHub(_ machine: Machine) -> Bool {
        sites[machine.site].nat == nil && !sites[machine.site].blocksUDP || usedSites.count == 1
    }

    /// `nil` for a token that has no policy or designates a founder.
    var policy: BootstrapPolicy? {
        switch token {
        case .meshOnly, .founder: nil
        case .counted, .edgevpn: BootstrapPolicy(voterLimit: voters.count)
        case .threeNodes: BootstrapPolicy(voterLimit: 3)
        case .kairos: BootstrapPolicy(voterLimit: voters.count < 3 ? 2 : 3)
        case .namedVoters: BootstrapPolicy(mode: .voters, voterLimit: voters.count)
        case .manualInit:
            BootstrapPolicy(mode: voters.count == 1 ? .single : .external, voterLimit: voters.count)
        }
    }

    var wantedServers: Int { token == .meshOnly ? 0 : policy?.servers ?? 3 }

    var exitNode: Machine? { machines.first { $0.has(.exitNode) } }

    /// Whether the documentation promises that the deployment starts to work without an operator.
    var startsUnattended: Bool {
        guard !needsHub || machines.contains(where: { $0.has(.hub) && $0.relays && $0.mayBeFirst })
        else { return false }
        let hasExit = exitNode != nil || !machines.contains { $0.has(.usesExit) }
        guard hasExit, token != .meshOnly else { return hasExit }
        let early = machines.filter { !$0.has(.late) }
        let (founders, servers) = (early.filter(\.mayVote), machines.filter { $0.role == .server })
        // A server slot is held only for a machine that is online.
        let areServersFirst =
            !hasBootFaults && !options.contains(.staggeredStart) && usedSites.count == 1
            && servers.allSatisfy(founders.contains) && token != .founder && token != .manualInit
        guard servers.count <= wantedServers,
            servers.isEmpty || areServersFirst
                || machines.count(where: \.mayServe) <= wantedServers,
            token != .namedVoters || servers.allSatisfy(\.mayVote),
            voters.first?.has(.late) == false, !founders.contains(where: { $0.has(.otherPolicy) })
        else { return false }
        guard let policy else { return true }
        let hasWitnesses =
            token.isDerived && founders.count { $0.role == .server } >= policy.serverQuorum
        let witnesses = early.count { hasWitnesses && $0.role == .agent && !$0.has(.growthToken) }
        return founders.count + witnesses >= policy.quorum
            && (policy.foundsFromTokenAlone || token == .manualInit)
    }

    /// The names of the features that occur, for the coverage table.
    package var features: Set<String> {
        var names = ["token \(token)"] + options.map(\.rawValue) + events.map(\.kind.rawValue)
        names += machines.flatMap(\.traits).map(\.rawValue)
        if token != .meshOnly { names += machines.map { "role \($0.role)" } }
        if access != nil { names.append("accessPolicy") }
        if needsHub, !machines.contains(where: { $0.has(.hub) }) { names.append("noPeerOption") }
        if !startsUnattended { names.append("misconfigured") }
        if events.contains(where: \.overlaps) { names.append("overlappingFaults") }
        if needsRelayWithoutHub { names.append("randomPortsWithoutHub") }
        if machines.count >= 10 { names.append("tenOrMoreMachines") }
        for site in usedSites.map({ sites[$0] }) where usedSites.count > 1 {
            names.append("nat \(site.nat?.rawValue ?? "none")")
            names += site.features.map(\.rawValue)
            if site.loss > 0 { names.append("lossyUplink") }
            if site.blocksUDP { names.append("blockedUDP") }
        }
        return Set(names)
    }

    /// One line for the deployment, and one for each site, machine and event.
    package var summary: [String] {
        var lines = [["token \(token)"] + options.map(\.rawValue).sorted()]
        if let access { lines[0].append("access policy \(access.bits)") }
        for number in usedSites {
            let site = sites[number]
            lines.append(
                [
                    "site \(number): \(site.nat?.rawValue ?? "public")", "\(site.latency) ms",
                    "loss \(site.loss)/1000",
                ]
                    + (site.blocksUDP ? ["no UDP"] : []) + site.features.map(\.rawValue).sorted())
            for machine in machines where machine.site == number {
                let pings: [String] = machine.pings.map { ["pings n\($0)"] } ?? []
                lines.append(
                    ["  n\(machine.index): role \(machine.role)"]
                        + machine.traits.map(\.rawValue).sorted() + pings)
            }
        }
        return lines.map { $0.joined(separator: ", ") } + events.map { "event: \($0)" }
    }
}

/// An access policy for three groups. A machine's group is its index modulo three.
package struct AccessMatrix: Hashable, Sendable {
    /// One bit for each source group and destination.
    var bits: Int

    package init(bits: Int) { self.bits = bits }

    static let groups = 3
    /// The destinations that follow the groups.
    static let subnet = 3
    static let internet = 4
    static let allBits = 0...(1 << 15) - 1

    func allows(group: Int, to destination: Int) -> Bool {
        bits >> (destination * Self.groups + group) & 1 == 1
    }
}
