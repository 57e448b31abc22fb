import AccessPolicy
import AdminLog
import ClusterModel
import MeshBase
import NetAddress

/// Applies the access policy to roles. Without a policy, every machine may have every role.
extension MachineDirectory {
    func invitedGroups(of node: NodeID) -> Set<String> {
        let certificate = node == id ? rules.own : members[node]?.certificate
        let credential = certificate.flatMap { rules.credential(of: $0.delegation) }
        return rules.state.groups(of: node, credential: credential)
    }

    private func isListed(_ node: NodeID, in role: (ResolvedPolicy) -> [AccessSelector]) -> Bool {
        guard let evaluator else { return true }
        return evaluator.machine(node, invitedGroups: invitedGroups(of: node))
            .matches(role(evaluator.policy))
    }

    /// What a member may do on `target`, by default this node.
    package func machineAccess(of caller: NodeID, on target: NodeID? = nil) -> MachineAccess {
        let granted = MachineAccess(rawValue: rules.state.grants[caller]?.access ?? 0)
        guard let policy = evaluator?.policy else { return granted }
        return granted.union(
            policy.access(of: endpoint(of: caller), to: endpoint(of: target ?? id)))
    }

    /// The option values that the policy sets for this machine.
    package var policyOptions: [String: [String]] {
        guard settings.remoteAccess == .write else { return [:] }
        return evaluator?.policy.options(for: endpoint(of: id)) ?? [:]
    }

    package func endpoint(of node: NodeID) -> AccessEndpoint {
        (evaluator ?? Access.emptyPolicy).machine(
            node, invitedGroups: invitedGroups(of: node))
    }

    package func mayBeExit(_ node: NodeID) -> Bool { isListed(node, in: \.exits) }

    package func mayAdvertise(_ subnet: IPPrefix, _ node: NodeID) -> Bool {
        guard let evaluator else { return true }
        return evaluator.mayAdvertise(
            subnet, evaluator.machine(node, invitedGroups: invitedGroups(of: node)))
    }

    /// All machines, with the cluster roles that they may have.
    func clusterPeers(_ records: Records) -> [ClusterPeer] {
        var peers = records.clusterPeers(among: members, own: rules.own)
        let succession = Succession(self)
        for (index, peer) in peers.enumerated() {
            peers[index].predecessors = succession.predecessors(of: peer.id)
            if peer.id == appointedFounder { peers[index].mayServe = true }
            var denied: Set<DatastoreRole> = []
            if !isListed(peer.id, in: \.servers) { denied.insert(.server) }
            if !isListed(peer.id, in: \.agents) { denied.insert(.agent) }
            peers[index].deny(denied)
        }
        return peers
    }

    var allowedFounders: Set<NodeID>? {
        evaluator.map { _ in
            Set(([id] + members.keys).filter { isListed($0, in: \.servers) })
        }
    }
}

extension NodeParameters {
    /// What ``MachineDirectory/policyOptions`` will be, for the options with which the node is created.
    package func policyOptions(in log: AdminLogInstance) -> [String: [String]] {
        guard settings.remoteAccess == .write, let evaluator = Access(log.state.policy).evaluator
        else { return [:] }
        let credential = MembershipRules(self, log: log).credential(of: certificate.delegation)
        let groups = log.state.groups(of: identity.node, credential: credential)
        return evaluator.policy.options(
            for: evaluator.machine(identity.node, invitedGroups: groups))
    }
}
