import ClusterModel
import MeshBase
import NetAddress

/// What a server does about revoked machines.
///
/// 1. Before the revocation, the node that submits it asks a server to take over the leadership
///    (``LeaderHandover``). A leader that is cut off would block writes until the next election.
/// 2. The mesh cuts the machine off. That does not wait for the datastore.
/// 3. Every ready server removes the machine, and retries after each probe that still lists it.
///
/// Step 3 also applies to a forgotten machine, but only while that machine is down.
extension AdmissionQueue {
    /// A leadership transfer can drop a write, and any member can request one.
    static let handoverBurst = 4
    static let handoverInterval = Duration.seconds(15)

    /// Drops the requests and grants of revoked nodes, and queues the removal of the revoked and
    /// forgotten nodes that the datastore lists. Only a full node ID counts.
    mutating func applyAdminLog(members: MemberView, pending: HostCommand?, at now: BootInstant) {
        let mesh = members.mesh
        queue.removeAll { mesh.revoked.contains($0.joiner.node) }
        grants.removeAll { mesh.revoked.contains($0.joiner) }
        // A revocation can become void, and a forgotten machine can return.
        pendingRemovals.removeAll { $0.reason == .revoked || $0.reason == .forgotten }
        guard !mesh.revoked.isEmpty || !mesh.forgotten.isEmpty,
            !mesh.revoked.contains(mesh.configuration.node),
            members.isReadyServer, let last = members.observed.last
        else { return }
        let ownAddress = mesh.peers[mesh.configuration.node]?.ipv4
        var machines = members.listedAddresses.filter { $0.ipv4 != ownAddress }
            .compactMap { listed in mesh.owners[listed.name].map { (listed.name, $0) } }
        // An etcd agent registers its full ID, but with a name of its own choice.
        let clients = Set(last.clients.map(\.name))
        machines += last.agents.filter { !clients.contains($0.name) }.map { agent in
            (mesh.owners[agent.name] == agent.node ? agent.name : "\(agent.node)", agent.node)
        }
        for (name, node) in machines {
            guard let reason = mesh.removalReason(for: node, at: now) else { continue }
            if case .expel(let current, _, _) = pending, current.node == node { continue }
            guard pendingRemovals.count < AdmissionQueue.queueLimit else { return }
            // The placeholder addresses match no machine.
            let identity = HostIdentity(
                name: name, node: node, ipv4: .v4(0), ipv6: .v6(0, 0), dnsName: "")
            pendingRemovals.append(
                RemovalRequest(identity: identity, nonce: JoinMessage.noNonce, reason: reason))
        }
    }

    /// Queues a request to take the leadership from `nodes`, if one of them has it.
    mutating func handleHandover(
        _ nonce: [UInt8], of nodes: [NodeID], from requester: NodeID, members: MemberView,
        pending: HostCommand?, _ context: inout ClusterContext
    ) -> ClusterDropReason? {
        let mesh = members.mesh
        let voters = (members.observed.last?.members ?? []).filter(\.isVoter)
        guard mesh.configuration.kind.movesLeader else {
            answer(requester, .handedOver(nonce: nonce), &context)
            return nil
        }
        if case .moveLeader = pending { return nil }
        guard members.isReadyServer,
            let own = voters.first(where: { members.machine(behind: $0) == mesh.configuration.node }
            )
        else { return .unexpected }
        guard handover == nil,
            handovers.spend(
                at: context.now.boot, interval: Self.handoverInterval, burst: Self.handoverBurst)
        else { return nil }
        let leaders = voters.filter { voter in
            voter.id != own.id && members.machine(behind: voter).map(nodes.contains) == true
        }
        handover = LeaderMove(
            from: leaders.compactMap(\.ipv4), to: own.id,
            cause: .revocation(requester: requester, nonce: nonce))
        return nil
    }
}

extension MeshView {
    fileprivate func removalReason(for node: NodeID, at now: BootInstant) -> RemovalRequest.Reason?
    {
        if revoked.contains(node) { return .revoked }
        guard forgotten.contains(node) else { return nil }
        let isAlive = peers[node].map {
            mayBeAlive($0, gracePeriod: ClusterTiming.discoveryPeriod, at: now)
        }
        return isAlive == true ? nil : .forgotten
    }
}

extension ClusterCoordinator {
    mutating func applyAdminLog(at now: BootInstant) {
        lifecycle.admissions.applyAdminLog(
            members: members, pending: lifecycle.pending?.command, at: now)
    }
}
