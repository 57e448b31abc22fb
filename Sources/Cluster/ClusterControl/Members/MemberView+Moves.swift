import ClusterModel
import MeshBase

extension MemberView {
    /// The machines that run a voting member.
    var votingServers: [NodeID] {
        knownMembers.filter(\.isVoter).compactMap(machine)
    }

    func isReadyAgent(_ id: NodeID) -> Bool {
        guard let fact = mesh.roleFacts[id], mesh.peers[id]?.isPresent == true else { return false }
        return fact.cluster == shownCluster && fact.role == .agent && fact.isReady
    }

    func hostname(_ id: NodeID) -> String { mesh.peers[id]?.dnsLabel ?? id.short }

    /// Returns the moves in the order to run them. Finished and half-finished moves are valid, so
    /// that an interrupted command can be repeated.
    func validate(_ moves: [ServerMove], _ roster: Roster) throws(ServerMoveError) -> [ServerMove] {
        if let obstacle = roster.obstacle(to: .move) { throw .blocked(obstacle) }
        let servers = votingServers
        var seen: Set<NodeID> = []
        for id in moves.flatMap({ [$0.from, $0.to] }) where !seen.insert(id).inserted {
            throw .repeated(hostname(id))
        }
        var extra = servers.count - mesh.wantedServers
        for move in moves {
            guard servers.contains(move.from) else {
                if servers.contains(move.to), isReadyAgent(move.from) { continue }
                throw .notServer(hostname(move.from))
            }
            try check(move.from, mayBecome: .agent)
            if servers.contains(move.to), extra > 0 {
                extra -= 1
                continue
            }
            guard isReadyAgent(move.to) else { throw .notAgent(hostname(move.to)) }
            try check(move.to, mayBecome: .server)
        }
        guard extra == 0 || moves.allSatisfy({ servers.contains($0.to) }) else {
            throw .extraServer
        }
        // The extra slot must be freed first, and this machine must stay a server until the end.
        let own = mesh.configuration.node
        let targets = moves.map(\.to).sorted { servers.contains($0) && !servers.contains($1) }
        let rank = { (id: NodeID) in id == own ? 2 : servers.contains(id) ? 1 : 0 }
        return zip(moves.map(\.from).sorted { rank($0) < rank($1) }, targets).map(ServerMove.init)
    }

    private func check(_ id: NodeID, mayBecome role: DatastoreRole) throws(ServerMoveError) {
        guard let fact = mesh.siteFacts[id] else {
            throw .blocked(.notReady([Remedy.Machine(id, name: hostname(id))]))
        }
        let wanted: RolePreference = role == .server ? .server : .agent
        guard [.auto, wanted].contains(fact.preference) else { throw .fixedRole(hostname(id)) }
        guard case .success? = mesh.peers[id]?.permitted(wanted) else {
            throw .denied(hostname(id), role)
        }
    }
}
