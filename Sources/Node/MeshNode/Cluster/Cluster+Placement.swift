import ClusterPlan
import Consensus
import MeshBase
import NetAddress
import PathDiscovery

/// Publishes this machine's ``SiteFact``.
///
/// Paths come and go with traffic and restarts, so a published value stays until a path contradicts it.
extension Cluster {
    func publishSite(
        _ settings: NodeSettings, _ reachability: Reachability, _ membership: Members,
        _ context: inout StepContext
    ) {
        let stored = coordinator.siteFact(of: node)
        guard settings.runsDatastore || settings.site != nil || stored != nil,
            !reachability.interfaces.isEmpty, !membership.isLeaving, hold == nil
        else { return }
        var fact = SiteFact(preference: settings.runsDatastore ? settings.clusterRole : .none)
        fact.name = settings.site
        fact.isUnsuitable = settings.isMetered || settings.isEphemeral
        let networks = reachability.interfaces.filter(\.isAnnounced).flatMap(\.prefixes)
            .filter { !$0.address.isLoopback && ($0.address.isIPv4 || !$0.address.isLinkLocal) }
        fact.networks = Array(Set(networks).sorted().prefix(SiteFact.listLimit))
        let previous = stored.flatMap { $0.networks == fact.networks ? $0 : nil } ?? fact
        addPublicAddress(to: &fact, previous: previous, reachability)
        if settings.runsDatastore {
            addPaths(to: &fact, previous: previous, reachability, membership, at: context.now.boot)
        }
        guard fact != stored else { return }
        context.emit(.clusterFact(key: ClusterFactKey.site, value: fact.encoded))
    }

    private func addPublicAddress(
        to fact: inout SiteFact, previous: SiteFact, _ reachability: Reachability
    ) {
        let observed = reachability.paths.observedAddresses.map(\.ip)
            .filter { $0.isIPv4 && !$0.isPrivate && !$0.isLinkLocal }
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
        _ membership: Members, at now: BootInstant
    ) {
        let (paths, networks) = (reachability.paths, fact.networks)
        func path(to member: NodeID) -> PathSnapshot? {
            membership.known[member]?.isPresent == true
                ? paths.selectedSnapshot(of: member, at: now) : nil
        }
        func isOnLAN(_ member: NodeID) -> Bool {
            guard let address = path(to: member)?.address.ip else {
                return previous.lanPeers.contains(member)
            }
            return address.isLinkLocal || networks.contains { $0.contains(address) }
        }
        var servers = coordinator.view.members.compactMap(\.node)
        if servers.isEmpty, let founder = founding.owner { servers = [founder] }
        // Without a public address, the subnet already identifies the site.
        if fact.publicAddress != nil {
            let lowest = membership.connected.union(previous.lanPeers).sorted()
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
            membership.known[$0]?.isPresent == true && paths.isRelay($0)
                && path(to: $0)?.address.isRelayed != true
        }
        fact.relays = Array(relays.sorted().prefix(SiteFact.listLimit))
    }
}

/// `cluster move`.
extension Cluster {
    /// The lease voters change by one node every 20 s, and a move makes two changes.
    private static let leaseVoterLimit: Duration = .seconds(120)

    /// Starts to move the server role between machines.
    package mutating func moveServers(
        _ names: [(from: String, to: String)], _ machines: MachineDirectory,
        _ context: inout StepContext
    ) throws(ServerMoveError) {
        let listed = coordinator.view
        func machine(_ name: String) throws(ServerMoveError) -> NodeID {
            if name == node.description || name == node.short { return node }
            let found =
                machines.member(named: name) ?? listed.members.first { $0.name == name }?.node
                ?? listed.agents.first { $0.name == name }?.node
            guard let found else { throw .unknown(name) }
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
