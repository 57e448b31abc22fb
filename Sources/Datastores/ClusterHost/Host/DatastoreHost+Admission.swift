import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// What the admitting server does next for one joiner.
enum AdmissionAction {
    /// Remove this node, then decide again.
    case remove(DatastoreNode)
    /// Decide again with a new list of nodes.
    case retry
    case grant(DatastoreRole)
    case postpone(PostponeReason)
    case refuse(JoinRejectionReason)
    /// Ask the joiner whether the node with this ID is its own, and is lost.
    case confirm(UInt64)
}

extension DatastoreHost {
    /// Enough rounds to remove stale entries, acquire the join lock and issue a grant. Needing more
    /// means that the cluster is being changed concurrently.
    private static let roundLimit = 6

    /// - Throws: why the join is postponed.
    func admit(_ admission: Admission) throws(HostFailure) -> HostReport {
        guard driver.isValid(request: admission.request) else {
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
        if let mark = HistoryFile(in: paths.directory)?.history.mark, mark != .original {
            try shareHistory(mark, record)
        }
        for _ in 0..<DatastoreHost.roundLimit {
            let nodes = try driver.nodes(record)
            switch try driver.nextAction(for: admission, among: nodes) {
            case .postpone(let reason): return admission.postponed(reason)
            case .refuse(let reason): return admission.refused(reason)
            case .confirm(let memberID):
                return .mustConfirm(
                    joiner: admission.joiner.node, nonce: admission.nonce, memberID: memberID)
            case .remove(let node):
                let reason = admission.removalReason(name: node.name, ipv4: node.ipv4)
                try removeLost([node], record, reason: reason)
            case .retry: continue
            case .grant(let role): return try grant(admission, role, record, nodes)
            }
        }
        return admission.postponed(.busy)
    }

    /// Whether the settings that this server would put in a grant are the certified ones.
    private func hasCertifiedSettings(_ record: HostRecord) throws(HostFailure) -> Bool {
        guard let certified = record.settings else { return true }
        return try driver.settingsHash() == certified
    }

    private func grant(
        _ admission: Admission, _ role: DatastoreRole, _ record: HostRecord,
        _ nodes: [DatastoreNode]
    ) throws(HostFailure) -> HostReport {
        if role == .server { try requireConsistentData(record) }
        followSecretRotation()
        let others = nodes.filter {
            $0.isVoter && $0.isReady && !$0.isLeaving && $0.ipv4 != record.address
        }.compactMap(\.ipv4).sorted()
        let endpoints = Array(([record.address] + others).prefix(EtcdPlan.memberLimit))
        guard var grant = try driver.makeGrant(admission, role: role, record, endpoints: endpoints)
        else { return admission.postponed(.anotherJoining) }
        defer { zeroize(&grant) }
        guard let sealed = SealedBox.seal(grant, to: admission.joinerKey) else {
            throw HostFailure("cannot encrypt the join grant for the joining node's key")
        }
        return .admitted(
            joiner: admission.joiner.node, nonce: admission.nonce, role: role, sealed: sealed)
    }

    /// Removes a server or an agent. Succeeds if it is already gone.
    func expel(_ identity: HostIdentity, reason: String) throws(HostFailure) {
        let record = try loadRecord()
        let nodes = try driver.nodes(record).filter { node in
            node.nodeID.map { $0 == identity.node }
                ?? identity.isMember(named: node.name, at: node.ipv4)
        }
        for node in nodes {
            try driver.releaseJoinLock(from: node.name)
            if node.isVoter, let address = node.ipv4 {
                if identity.ipv4 == address, answers(address, port: EtcdPlan.clientPort) {
                    try requireConsistentData(record, except: address)
                }
                driver.etcd?.moveLeadership(from: address, settings)
            }
            // A machine that is leaving still runs its pods, and a StatefulSet must not run one twice.
            if driver.kubernetes(.server) != nil, let address = node.ipv4,
                answers(address, port: Self.kubeletPort)
            {
                try driver.remove(node, record, reason: reason, log: settings.inform)
            } else {
                try removeLost([node], record, reason: reason)
            }
            // K3s removes the member later, and the only other server needs its vote for that.
            if let id = node.memberID, let members = try? driver.etcd?.members(at: record.address),
                members.count == 2, members.contains(where: { $0.id == id })
            {
                throw HostFailure("\(node.name) is still a member of etcd")
            }
        }
    }

    /// Removes a member that never became a voter. Does nothing if it has become one since.
    func evict(_ memberID: UInt64) {
        do throws(HostFailure) {
            let record = try loadRecord()
            let node = try driver.nodes(record).first {
                $0.id == memberID && ($0.isLearner || !$0.isStarted)
            }
            guard let node else { return }
            // The lock also expires by itself.
            try? driver.releaseJoinLock(from: node.name)
            try removeLost([node], record, reason: "it did not become a voting member in time")
        } catch {
            log("cannot remove a server that did not finish its join: \(error)")
        }
    }

    /// Tries once to transfer the leadership.
    func moveLeader(_ move: LeaderMove) {
        guard let etcd = driver.etcd else { return }
        switch move.cause {
        case .revocation:
            // Every member but the leader rejects the request.
            for address in move.from
            where (try? etcd.client.moveLeader(from: address, to: move.to)) != nil {
                return settings.inform(
                    "took over etcd's leadership from \(address), which is about to be revoked")
            }
        case .placement(let successor, let site):
            guard let leader = move.from.first else { return }
            do throws(HostFailure) {
                let own = try loadRecord().address
                let name = try etcd.moveLeadership(from: leader, to: successor, own: own).name
                settings.inform(
                    "moved etcd's leadership from \(leader) to \(name), because the site \(site) "
                        + "has the most servers")
            } catch {
                log("cannot move etcd's leadership to the site \(site): \(error)")
            }
        }
    }
}
