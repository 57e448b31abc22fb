import Bootstrap
import ClusterControl
import ClusterModel
import MeshBase
import NetAddress
import PathDiscovery

/// Publishes this machine's ``SiteFact``.
///
/// Paths come and go with traffic and restarts, so a published value stays until a path contradicts it.
extension Cluster {
    mutating func publishSite(
        _ settings: NodeSettings, _ reachability: Reachability, _ peering: Peering,
        _ context: inout StepContext
    ) {
        let stored = coordinator.siteFact(of: node)
        guard
            settings.runsDatastore || settings.site != nil || settings.keptBackups > 0
                || stored != nil,
            !reachability.interfaces.isEmpty, !peering.isLeaving, hold == nil
        else { return }
        var fact = SiteFact(preference: settings.runsDatastore ? settings.clusterRole : .none)
        fact.name = settings.site
        fact.rejectsRemoteChanges = settings.remoteAccess != .write
        fact.hasLeftCluster = coordinator.hasLeftCluster
        fact.isUnsuitable = settings.isMetered || settings.isEphemeral
        let networks = reachability.interfaces.filter(\.isAnnounced).flatMap(\.prefixes)
            .filter { !$0.address.isLoopback && ($0.address.isIPv4 || !$0.address.isLinkLocal) }
        fact.networks = Array(Set(networks).sorted().prefix(SiteFact.listLimit))
        localSite = fact
        let previous = stored.flatMap { $0.networks == fact.networks ? $0 : nil } ?? fact
        addPublicAddress(to: &fact, previous: previous, reachability)
        if settings.runsDatastore || settings.keptBackups > 0 {
            addPaths(to: &fact, previous: previous, reachability, peering, at: context.now.boot)
        }
        guard fact != stored else { return }
        context.publishFact(ClusterFactKey.site, fact.encoded)
    }

    private func addPublicAddress(
        to fact: inout SiteFact, previous: SiteFact, _ reachability: Reachability
    ) {
        let paths = reachability.paths
        let observed =
            (paths.observedAddresses.map(\.ip) + [paths.discoveredAddress].compactMap(\.self))
            .filter { $0.isIPv4 && !$0.isInternal && !$0.isLinkLocal }
        fact.publicAddress =
            observed.first { $0 == previous.publicAddress } ?? observed.first
            ?? previous.publicAddress
        fact.nat =
            switch reachability.paths.natBehavior {
            case .none: .open
            case .endpointIndependent: .ordinary
            case .symmetric, .sequential: .symmetric
            case .unknown: previous.nat
            }
        if reachability.portMapper?.mapped != nil { fact.nat = .open }
    }

    private func addPaths(
        to fact: inout SiteFact, previous: SiteFact, _ reachability: Reachability,
        _ peering: Peering, at now: BootInstant
    ) {
        let (paths, networks) = (reachability.paths, fact.networks)
        func path(to member: NodeID) -> PathSnapshot? {
            peering.known[member]?.isPresent == true
                ? paths.selectedSnapshot(of: member, at: now) : nil
        }
        func isOnLAN(_ member: NodeID) -> Bool {
            guard let address = path(to: member)?.address.ip else {
                return previous.lanPeers.contains(member)
            }
            return address.isLinkLocal || networks.contains { $0.contains(address) }
        }
        var servers = coordinator.view.members.compactMap(\.node)
        if servers.isEmpty, let founder = bootstrapping.owner { servers = [founder] }
        // Without a public address, the subnet already identifies the site.
        if fact.publicAddress != nil {
            let lowest = peering.connected.union(previous.lanPeers).sorted()
                .filter { coordinator.siteFact(of: $0) != nil && isOnLAN($0) }.prefix(1)
            fact.lanPeers = Set(servers.filter(isOnLAN) + lowest).sorted()
        }
        guard fact.preference != .agent else { return }
        for server in servers where !isOnLAN(server) {
            fact.links[server] = previous.links[server]
            guard let path = path(to: server), let roundTrip = path.roundTrip else { continue }
            let link = SiteFact.Link(
                isRelayed: path.address.isRelayed,
                milliseconds: UInt16(clamping: Int(roundTrip / .milliseconds(1))))
            if fact.links[server]?.isSimilar(to: link) != true { fact.links[server] = link }
        }
        guard fact.nat == .symmetric || fact.links.values.contains(where: \.isRelayed) else {
            return
        }
        let relays = Set(previous.relays + paths.relays(at: now)).filter {
            peering.known[$0]?.isPresent == true && paths.isRelay($0)
                && path(to: $0)?.address.isRelayed != true
        }
        fact.relays = Array(relays.sorted().prefix(SiteFact.listLimit))
    }
}

/// `cluster move`.
extension Cluster {
    /// The lease voters change by one node every 20 s, and a move makes two changes.
    private static let leaseVoterLimit: Duration = .seconds(120)

    /// Finds a machine by its name in the datastore or in the mesh.
    private func machine(named name: String, _ machines: MachineDirectory) -> NodeID? {
        listedMachines.first { $0.name == name }?.node ?? machines.member(named: name)
    }

    /// Every machine that a cluster command may select with `name`. The datastore's names start with
    /// the hostname that a machine had when it joined.
    package func candidates(for name: String, _ machines: MachineDirectory) -> [NodeID] {
        let renamed = listedMachines.filter {
            $0.name.split(separator: "-").dropLast() == name.split(separator: "-")[...]
        }
        return ([machine(named: name, machines)] + renamed.map(\.node)).compactMap { $0 }
    }

    /// Converts a DNS name, an address or a node ID to the machine's name in the datastore. A
    /// hostname stays, because it may also be that of a previous installation.
    package func listedName(for text: String, _ machines: MachineDirectory) -> String {
        guard let id = machine(named: text, machines), machines.hostnames[id] != text else {
            return text
        }
        return listedMachines.first { $0.node == id }?.name ?? text
    }

    private var listedMachines: [(name: String, node: NodeID?)] {
        let view = coordinator.view
        return view.members.map { ($0.name, $0.node) } + view.agents.map { ($0.name, $0.node) }
    }

    /// Starts to move the server role between machines.
    package mutating func moveServers(
        _ names: [(from: String, to: String)], _ machines: MachineDirectory,
        _ context: inout StepContext
    ) throws(ServerMoveError) {
        func machine(_ name: String) throws(ServerMoveError) -> NodeID {
            guard let found = self.machine(named: name, machines) else { throw .unknown(name) }
            return found
        }
        var moves: [ServerMove] = []
        for (from, to) in names {
            moves.append(ServerMove(from: try machine(from), to: try machine(to)))
        }
        let outcome = stepCoordinator(.moveServers(moves), &context)
        if case .failure(.moving(let problem)) = outcome { throw problem }
    }

    /// The last move on this node. It is done only when the lease voters have followed the servers,
    /// because leases would otherwise still depend on the previous site.
    package func serverMove(at now: BootInstant) -> ServerMoveRun? {
        guard var run = coordinator.serverMove else { return nil }
        guard case .done(let end) = run.state else { return run }
        run.steps.append("waiting for the lease voters to follow the servers")
        let remaining = run.moves.filter {
            leases.voters.contains($0.from) && coordinator.isReadyAgent($0.from)
        }
        guard !remaining.isEmpty else { return run }
        run.state =
            now - end < Self.leaseVoterLimit * run.moves.count
            ? .running
            : .failed(
                "the servers have moved, but a previous server still votes on leases; every lease "
                    + "voter must run this release")
        return run
    }
}
