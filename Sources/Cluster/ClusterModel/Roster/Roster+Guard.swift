import Cryptography
import MeshBase

/// Something that changes the cluster's machines, or stops one of their datastores.
package enum ClusterChange: Hashable, Sendable {
    /// This machine leaves the datastore.
    case leave
    /// This machine replaces its data at an operator's request.
    case rejoin
    /// This server replaces data that cannot serve any more.
    case replaceLostData
    /// This server removes a machine that has requested that.
    case grantLeave
    /// This server removes a member that is down. It may match any of these machines.
    case remove([NodeID])
    case forget(NodeID)
    case revoke(Set<NodeID>)
    case scale(to: Int)
    /// The next promotion or demotion of `cluster scale`.
    case scalingStep
    case move
    /// A server becomes an agent, or an agent a server.
    case changeRole
    /// An agent takes the slot of a server that has gone.
    case promote
    case upgrade
    /// This or another machine restarts its datastore. An urgent restart accepts a pause of the cluster.
    case restart(DatastoreRole, isUrgent: Bool = false)
    /// A restore in place, which stops these servers.
    case restore(stopping: [NodeID])
}

/// The one guard of all changes. Commands, automatic steps and `doctor` call it, and the node that
/// performs a change calls it again just before.
extension Roster {
    /// Returns `nil` if the change may happen now.
    package func obstacle(to change: ClusterChange) -> Obstacle? {
        switch change {
        case .leave: splitBrain ?? leaveObstacle ?? ChangePlan(self).obstacleToLeaving
        case .rejoin: twoQuorums ?? rejoinObstacle
        case .replaceLostData: hasOtherWorkingServer ? nil : .othersLackQuorum
        case .grantLeave: notServing ?? twoQuorums
        case .remove(let candidates):
            notServing
                ?? candidates.first(where: mayBeOnline).map {
                    .stillReachable(named($0), first: retirement(of: $0))
                }
        case .forget(let machine): forgetObstacle(machine)
        case .revoke(let machines):
            quorum(without: machines).flatMap { $0.isMet ? nil : .costsQuorum($0) }
        case .scale(let count):
            scalingRefusal(count) ?? roleObstacle(ignoring: machinesChangingRole)
        case .scalingStep: obstacle(to: .scale(to: serverLimit)) ?? scalingStepObstacle
        case .move: notServing ?? roleObstacle() ?? moveObstacle
        case .changeRole: roleObstacle()
        case .promote: isMemberListReliable ? roleObstacle() ?? unconfirmedTarget : .noCluster
        case .upgrade:
            serverObstacle() ?? notReady(agents.map { ($0.node, $0.name) })
                ?? (isScaling ? .scaling : nil)
        case .restart(.server, isUrgent: false): serverObstacle()
        case .restart: workingVoters.isMet ? splitBrain : .noQuorum(workingVoters)
        case .restore(let servers):
            servers.first { machines[$0]?.isInOtherHistory == true }.map {
                .otherHistory(named($0))
            }
        }
    }

    /// The voters that respond once `excluded` are gone, of all present voters, because removing a
    /// server is itself a write. It is `nil` if no voter is excluded.
    package func quorum(without excluded: Set<NodeID>) -> Majority? {
        let staying = voters.filter { $0.node.map(excluded.contains) != true }
        guard staying.count < voters.count else { return nil }
        return Majority(staying.count { answers($0) && isSeen($0) }, of: voters.count)
    }

    // MARK: - Conditions that several changes share

    /// A machine that this node has not seen since its start is only assumed to be here.
    private func isSeen(_ member: Member) -> Bool {
        member.node.flatMap { machines[$0] }?.isObserved == true
    }

    /// Lists the unseen servers, if `servers` have no majority without them.
    private func assumedMajority(of servers: [Member]) -> Obstacle? {
        let responding = servers.filter(answers)
        let unseen = responding.filter { !isSeen($0) }.compactMap(\.node)
        let isProven = Majority(responding.count - unseen.count, of: servers.count).isMet
        return unseen.isEmpty || isProven ? nil : .notReady(unseen.map(named))
    }

    private var splitBrain: Obstacle? { split == .none ? nil : .splitBrain }

    private var twoQuorums: Obstacle? { split == .withTwoQuorums ? .splitBrain : nil }

    private var notServing: Obstacle? { isVotingServer ? nil : .notServing }

    private func mayBeOnline(_ id: NodeID) -> Bool { machines[id]?.presence == .here }

    private func notReady(_ listed: [(node: NodeID?, name: String)], as role: DatastoreRole? = nil)
        -> Obstacle?
    {
        let failing = listed.filter {
            guard let machine = $0.node.flatMap({ machines[$0] }) else { return true }
            return machine.state != .working || machine.role != role ?? machine.role
        }
        return failing.isEmpty
            ? nil
            : .notReady(failing.map { $0.node.map(named) ?? Remedy.Machine(nil, name: $0.name) })
    }

    /// Removing or stopping an intact server could leave the different data with the majority.
    private func differingData(except exempt: NodeID? = nil) -> Obstacle? {
        let suspects = serverNodes.filter { $0 != exempt && machines[$0]?.data == .differs }
        return suspects.isEmpty ? nil : .dataDiffers(suspects.map(named))
    }

    /// Why the cluster cannot spare a server.
    private func serverObstacle(ignoring changing: [NodeID] = []) -> Obstacle? {
        let listed = members.filter { $0.node.map(changing.contains) != true }
        return splitBrain ?? (members.isEmpty ? .noCluster : differingData())
            ?? notReady(
                listed.map { ($0.isVoter && $0.isStarted ? $0.node : nil, hostname(of: $0)) },
                as: .server)
    }

    private func roleObstacle(ignoring changing: [NodeID] = []) -> Obstacle? {
        serverObstacle(ignoring: changing)
            ?? (serversRejectingToken.isEmpty ? nil : .tokenNotLoaded)
    }

    private var unconfirmedTarget: Obstacle? {
        serversIgnoringTarget.isEmpty ? nil : .unconfirmed(serversIgnoringTarget.map(named))
    }

    private func retirement(of id: NodeID) -> Obstacle.Retirement {
        guard let rest = quorum(without: [id]), !rest.isMet else { return .stop }
        if rest.total == 1 { return .move }
        return Majority(rest.count, of: rest.total - 1).isMet ? .leave : .startOthers
    }

    // MARK: - Single changes

    private var leaveObstacle: Obstacle? {
        if machines[node]?.role != .server {
            // Any working server can remove an agent.
            if hasOtherWorkingServer { return nil }
        } else if !voters.contains(where: { $0.node != node && !isDeparting($0) }) {
            return .lastServer
        } else if let obstacle = differingData(except: node) {
            return obstacle
        }
        var current = self
        current.members.removeAll { $0.isRemovedElsewhere && !answers($0) }
        return current.leaveBlocker(among: current.findings).map { .blocked(by: $0) }
            ?? assumedMajority(of: current.voters.filter { $0.node != node && !isDeparting($0) })
    }

    private var rejoinObstacle: Obstacle? {
        guard othersHaveQuorum else {
            let isNeeded =
                voters.contains { $0.node == node }
                && !Majority(voters.count - 1, of: voters.count).isMet
            return isNeeded ? .indispensable : .othersLackQuorum
        }
        if machines[node]?.role == .server, !serversRejectingToken.isEmpty {
            return .tokenNotLoaded
        }
        return fault == .version ? .wrongVersion : nil
    }

    private func forgetObstacle(_ id: NodeID) -> Obstacle? {
        let isServer = serverNodes.contains(id)
        guard machines[id]?.state ?? .unreachable == .unreachable else {
            return .online(named(id), first: retirement(of: id))
        }
        guard isServer || agents.contains(where: { $0.node == id }) else { return nil }
        return hasQuorum
            ? assumedMajority(of: voters) : .noQuorum(Majority(responding, of: voters.count))
    }

    private var moveObstacle: Obstacle? {
        if members.count < serverLimit { return .serverMissing }
        return isScaling ? .scaling : nil
    }

    private var scalingStepObstacle: Obstacle? {
        let changing = machinesChangingRole
        guard changing.isEmpty else { return .changingRole(changing.map(named)) }
        return maintainer != nil || isUpgrading ? .maintenance : unconfirmedTarget
    }
}
