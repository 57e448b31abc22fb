import ClusterPlan
import Cryptography
import MeshBase
import NetAddress

extension DriverHost {
    /// Enough rounds to remove stale entries, acquire the join lock and issue a grant. Needing more
    /// means that the cluster is being changed concurrently.
    private static let roundLimit = 6

    func admit(_ admission: Admission) throws(HostFailure) -> HostReport {
        guard admission.request == Array(driver.kind.utf8) else {
            return admission.refused(.badRequest)
        }
        let record = try loadRecord()
        guard record.phase == .server, record.cluster == admission.cluster else {
            return admission.postponed(.notServing)
        }
        guard try computeCAHash(record) == record.cluster.caHash,
            try hasCertifiedSettings(record)
        else {
            let cause = HostFailure("this server's CA or settings are not the certified ones")
            return postpone(admission, .notServing, because: cause)
        }
        if let reason = driver.refusal(of: admission.joiner) {
            return admission.refused(reason)
        }
        for _ in 0..<DriverHost.roundLimit {
            var nodes = try driver.nodes(record)
            let admission = checkPredecessor(of: admission, in: &nodes)
            let step = MembershipPlan.admissionStep(
                admission, nodes: nodes,
                reservation: try driver.joinLock.holder(nodes.filter { !$0.isLeaving }))
            switch step {
            case .postpone(let reason): return admission.postponed(reason)
            case .refuse(let reason): return admission.refused(reason)
            case .confirm(let memberID):
                return .mustConfirm(
                    joiner: admission.joiner.node, nonce: admission.nonce, memberID: memberID)
            case .remove(let name):
                guard let node = nodes.first(where: { $0.name == name }) else { continue }
                let reason = admission.removalReason(name: node.name, ipv4: node.ipv4)
                try remove(node, record, reason: reason)
            case .reserve:
                guard try driver.joinLock.take(for: admission.joiner.name) else {
                    return admission.postponed(.anotherJoining)
                }
            case .grantServer:
                guard nodes.allSatisfy({ !$0.isLearner || $0.isLeaving })
                else { return admission.postponed(.anotherJoining) }
                return try grant(admission, .server, record, nodes)
            case .grantAgent:
                return try grant(admission, .agent, record, nodes)
            }
        }
        return admission.postponed(.busy)
    }

    /// Whether the settings that this server would put in a grant are the certified ones.
    private func hasCertifiedSettings(_ record: HostRecord) throws(HostFailure) -> Bool {
        guard let certified = record.settings else { return true }
        return try driver.settingsHash() == certified
    }

    /// Adds what this server can observe of the Node that the joiner may replace.
    private func checkPredecessor(of admission: Admission, in nodes: inout [DatastoreNode])
        -> Admission
    {
        var admission = admission
        let name = admission.predecessor(among: nodes.filter { !$0.isLeaving }.map(\.name))
        guard let index = nodes.firstIndex(where: { $0.name == name }) else { return admission }
        let node = nodes[index]
        if admission.liveSameHostnameMembers.contains(node.name) {
            admission.isHostnameShared = node.isServer && driver.acceptsConnections(node)
        }
        if node.isReady, !admission.isHostnameShared {
            nodes[index].isReady = !driver.isSilent(node, at: bootTime)
        }
        return admission
    }

    private func grant(
        _ admission: Admission, _ role: DatastoreRole, _ record: HostRecord,
        _ nodes: [DatastoreNode]
    ) throws(HostFailure) -> HostReport {
        followSecretRotation()
        guard var secret = try driver.grant(record, to: admission.joiner, role: role) else {
            throw HostFailure("\(serviceName) is not issuing join credentials yet")
        }
        defer { zeroize(&secret) }
        let others = nodes.filter {
            $0.isVoter && $0.isReady && !$0.isLeaving && $0.ipv4 != record.address
        }.compactMap(\.ipv4).sorted()
        let grant = DatastoreGrant(
            header: GrantHeader(admission, role: role),
            caHash: admission.cluster.caHash,
            endpoints: Array(([record.address] + others).prefix(EtcdPlan.memberLimit)),
            secret: secret)
        return try admission.admitted(as: role, grant: grant.encoded)
    }

    func expel(_ identity: HostIdentity, reason: String) throws(HostFailure) {
        let record = try loadRecord()
        for node in try driver.nodes(record)
        where identity.isMember(named: node.name, at: node.ipv4) {
            try driver.joinLock.release(from: node.name)
            if node.isVoter, let address = node.ipv4 {
                etcd?.moveLeadership(from: address, settings)
            }
            try remove(node, record, reason: reason)
            // K3s removes the member later, and the only other server needs its vote for that.
            if let members = try? etcd?.members(at: record.address), members.count == 2,
                members.contains(where: { $0.id == node.memberID })
            {
                throw HostFailure("\(node.name) is still a member of etcd")
            }
        }
    }

    /// Removes a node, and repeats the removal to finish a deletion that is stuck or has left
    /// the etcd member behind.
    private func remove(_ node: DatastoreNode, _ record: HostRecord, reason: String)
        throws(HostFailure)
    {
        // Logged first, because a removal that fails halfway has already deleted something.
        if !node.isLeaving {
            let role = node.isServer ? "server" : "agent"
            settings.inform(
                "removing the \(role) \(node.name) and its credentials from \(serviceName): \(reason)"
            )
        }
        try driver.remove(node, record)
        for rest in try driver.nodes(record)
        where rest.isRegistered ? rest.id == node.id && rest.isLeaving : rest.id == node.memberID {
            try driver.remove(rest, record)
        }
    }

    func evict(_ memberID: UInt64) {
        if let record = try? loadRecord(), let nodes = try? driver.nodes(record),
            let node = nodes.first(where: { $0.id == memberID && $0.isLearner })
        {
            try? driver.joinLock.release(from: node.name)
            try? remove(node, record, reason: "it did not become a voting member in time")
        }
    }
}
