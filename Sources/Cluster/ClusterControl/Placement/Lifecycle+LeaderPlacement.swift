import ClusterModel
import MeshBase

/// Connects ``LeaderPlacement`` to the probes and the host.
extension Lifecycle {
    /// Call after each probe. Queues a move of the leadership if one is due.
    mutating func placeLeader(mesh: MeshView, at now: BootInstant) {
        let (view, own) = (members(in: mesh), mesh.configuration.node)
        let misplacement = mayMoveLeader(view, at: now) ? view.misplacedLeader : nil
        guard let node = leaderPlacement.update(misplacement, on: own, at: now),
            let site = misplacement?.preferredSite, let leader = observed.last?.leader,
            let successor = view.knownMembers.first(where: { view.machine(behind: $0) == node }),
            let address = successor.ipv4
        else { return }
        admissions.handover = LeaderMove(
            from: [leader], to: successor.id, cause: .placement(successor: address, site: site))
    }

    /// Whether nothing else is changing the servers or their leader.
    private func mayMoveLeader(_ view: MemberView, at now: BootInstant) -> Bool {
        guard view.isReadyServer, observed.failures == 0, observed.incomplete.isEmpty,
            observed.last?.isFull == false, observed.last?.alarm == nil,
            admissions.handover == nil,
            admissions.pendingRemovals.isEmpty, move?.state != .running
        else { return false }
        let (mesh, servers) = (view.mesh, view.votingServers)
        return servers.count <= mesh.wantedServers && mesh.maintenance.maintainer(at: now) == nil
            && !servers.contains { server in
                mesh.peers[server]?.isPresent == true
                    && (mesh.maintenance.upgraders.contains(server)
                        || mesh.roleFacts[server]?.isLeaving == true)
            }
    }
}

extension MemberView {
    fileprivate var misplacedLeader: LeaderPlacement.Misplacement? {
        guard let address = observed.last?.leader, knownMembers.count >= 3,
            let leader = knownMembers.first(where: { $0.ipv4 == address }).flatMap(machine)
        else { return nil }
        let sites = mesh.siteMap.sites
        let servers = votingServers.filter(readyServers.contains).map {
            LeaderPlacement.Server(node: $0, site: sites[$0])
        }
        return LeaderPlacement.Misplacement(leader: leader, servers: servers)
    }
}
