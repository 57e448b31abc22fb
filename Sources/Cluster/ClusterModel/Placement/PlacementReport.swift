import MeshBase

/// The machines' sites, the single failures that would stop the cluster, and how to prevent that.
package struct PlacementReport: Hashable, Sendable {
    package enum Issue: Hashable, Sendable {
        /// The servers have no quorum without this site.
        case criticalSite(String)
        /// The servers have no quorum without this relay.
        case criticalRelay(NodeID)
        /// A move has added a server and has not removed one, or the cluster is scaling down.
        case extraServer
        /// The attempts to move the leadership to the site with the most servers have failed.
        case remoteLeader(LeaderPlacement.Misplacement)

        var code: FindingCode {
            switch self {
            case .criticalSite: .criticalSite
            case .criticalRelay: .criticalRelay
            case .extraServer: .extraServer
            case .remoteLeader: .remoteLeader
            }
        }
    }

    package var sites: [NodeID: String] = [:]
    package var issues: [Issue] = []
    /// A note for the operator about each issue. The cluster works.
    package var findings: [Diagnostic] = []
    /// The moves that resolve the findings; empty if there are none that do.
    package var moves: [ServerMove] = []

    package init() {}
}

extension Roster {
    package var placement: PlacementReport {
        let (map, servers) = (siteMap, voters.compactMap(\.node))
        var report = PlacementReport()
        report.sites = map.sites
        guard bootstrapping == .ready, servers.count == members.count else { return report }
        if servers.count > serverLimit {
            report.issues = [.extraServer]
            report.moves = isScaling ? [] : removal(from: servers, map)
        } else if servers.count == serverLimit {
            report.issues = risks(of: servers, map)
            if !report.issues.isEmpty { report.moves = moves(from: servers, map) }
        }
        if let misplacedLeader { report.issues.append(.remoteLeader(misplacedLeader)) }
        report.findings = report.issues.map { issue in
            Diagnostic(
                issue.code, text(issue, servers, map),
                remedy: remedy(issue, report.moves))
        }
        return report
    }

    /// Selects the agent that fills a free server slot.
    func bestServer(among candidates: [NodeID], joining servers: [NodeID]) -> NodeID? {
        // All candidates must agree, also before they have received each other's sites.
        guard candidates.count > 1, candidates.allSatisfy({ siteFacts[$0] != nil }) else {
            return candidates.min()
        }
        let map = siteMap
        let suitable = candidates.filter { siteFacts[$0]?.isUnsuitable == false }
        return suitable.map { (map.cost(of: servers + [$0]), $0) }.min(by: <)?.1 ?? candidates.min()
    }

    var siteMap: SiteMap {
        SiteMap(facts: siteFacts, hostnames: machines.mapValues(\.name))
    }

    private func risks(of servers: [NodeID], _ map: SiteMap) -> [PlacementReport.Issue] {
        // Fewer servers tolerate no failure, wherever they are.
        guard servers.count >= 3 else { return [] }
        // The others try a relay to reach a server that is down.
        let online = servers.filter { machines[$0]?.presence == .here }
        let used = Set(online.flatMap { one in online.flatMap { map.relays(between: one, $0) } })
        let relays = used.filter { !map.hasQuorum(servers, without: [$0]) }
        let occupied = Set(map.sites.filter { machines[$0.key]?.role != nil }.values)
        let sites = Set((servers + used).compactMap { map.sites[$0] }).filter { site in
            let lost = Set(map.sites.filter { $0.value == site }.keys)
            let isExplained =
                !relays.isDisjoint(with: lost) && servers.count(where: lost.contains) < 2
            // A cluster at one site has nothing left to serve when that site fails.
            return occupied.count > 1 && !isExplained && !map.hasQuorum(servers, without: lost)
        }
        return sites.sorted().map { .criticalSite($0) } + relays.sorted().map { .criticalRelay($0) }
    }

    /// Repeats the best single move until no risk remains.
    private func moves(from current: [NodeID], _ map: SiteMap) -> [ServerMove] {
        let agents = machines.filter { id, machine in
            machine.presence == .here && machine.role == .agent && machine.isReady
                && machine.mayServe
                && siteFacts[id].map { $0.acceptsServerRole && !$0.isUnsuitable } == true
        }.keys.sorted { hostname($0) < hostname($1) }
        var servers = current
        var moves: [ServerMove] = []
        while !risks(of: servers, map).isEmpty {
            var best: (cost: PlacementCost, move: ServerMove?) = (map.cost(of: servers), nil)
            for from in movable(current) where servers.contains(from) {
                for to in agents where !servers.contains(to) && !current.contains(to) {
                    let cost = map.cost(of: servers.filter { $0 != from } + [to])
                    if cost < best.cost { best = (cost, ServerMove(from: from, to: to)) }
                }
            }
            guard let move = best.move else { return [] }
            servers = servers.filter { $0 != move.from } + [move.to]
            moves.append(move)
        }
        return moves
    }

    /// A move to a machine that is already a server only removes the extra server.
    private func removal(from servers: [NodeID], _ map: SiteMap) -> [ServerMove] {
        let cost = { (id: NodeID) in map.cost(of: servers.filter { $0 != id }) }
        guard let from = movable(servers).min(by: { cost($0) < cost($1) }),
            let to = servers.last(where: { $0 != from })
        else { return [] }
        return [ServerMove(from: from, to: to)]
    }

    private func movable(_ servers: [NodeID]) -> [NodeID] {
        servers.filter { siteFacts[$0].map { $0.preference != .server } == true }
            .sorted { hostname($0) > hostname($1) }
    }

    private func text(_ issue: PlacementReport.Issue, _ servers: [NodeID], _ map: SiteMap) -> String
    {
        switch issue {
        case .criticalSite(let site):
            let names = servers.filter { map.sites[$0] == site }.map(hostname).sorted()
            let cause =
                !Majority(servers.count - names.count, of: servers.count).isMet
                ? "\(names.count) of \(servers.count) servers (\(names.joined(separator: ", ")))"
                : "the relays that connect the other servers"
            return "the cluster cannot lose the site \(site), which has \(cause)"
        case .criticalRelay(let relay):
            return
                "the cluster cannot lose the relay \(hostname(relay)): a majority of the servers "
                + "has no other path to each other"
        case .extraServer:
            return "the cluster has \(servers.count) servers instead of \(serverLimit)"
        case .remoteLeader(let misplacement):
            return "writes are slow: etcd's leadership has not moved from "
                + "\(hostname(misplacement.leader)) to the site \(misplacement.preferredSite), "
                + "which has the most servers"
        }
    }

    private func remedy(_ issue: PlacementReport.Issue, _ moves: [ServerMove]) -> Remedy {
        if issue == .extraServer, isScaling { return scalingRemedy }
        let withoutMoves: Remedy.Action =
            switch issue {
            case .criticalSite:
                .manual(
                    "to survive the loss of any site, the cluster needs machines at three sites, "
                        + "with this release and \"role: auto\"; if the sites are wrong, set --site"
                )
            case .criticalRelay:
                .manual(
                    "add another machine with a public address, or forward a UDP port to each server"
                )
            case .extraServer: .local(.leave, on: .described("one server"))
            case .remoteLeader:
                .manual(
                    "search the servers' logs for \"cannot move etcd's leadership\"; if the sites "
                        + "are wrong, set --site")
            }
        if case .remoteLeader = issue { return Remedy(withoutMoves) }
        let move = Remedy.Command.clusterMove(
            from: moves.map { named($0.from) }, to: moves.map { named($0.to) })
        return Remedy(
            moves.isEmpty ? withoutMoves : .run(move, on: .server),
            issue == .extraServer ? "unless a move is in progress" : nil)
    }
}
