import ClusterPlan
import Cryptography
import MeshBase
import NetAddress

extension EtcdHost {
    /// Enough rounds to remove stale members and add one. Needing more means that the membership is
    /// being changed concurrently.
    private static let roundLimit = 5

    func admit(_ admission: Admission) throws(HostFailure) -> HostReport {
        guard let request = SigningRequest(der: admission.request) else {
            return admission.refused(.badRequest)
        }
        let record = try loadRecord()
        guard record.phase == .server, record.cluster == admission.cluster else {
            return admission.postponed(.notServing)
        }
        let endpoint = [record.address]
        for _ in 0..<EtcdHost.roundLimit {
            let members = try control.members(at: endpoint)
            let step = EtcdPlan.admissionStep(
                admission, members: members, silence: silence(members, admission))
            switch step {
            case .postpone(let reason): return admission.postponed(reason)
            case .refuse(let reason): return admission.refused(reason)
            case .confirm(let memberID):
                return .mustConfirm(
                    joiner: admission.joiner.node, nonce: admission.nonce, memberID: memberID)
            case .grantAgent: return try grant(admission, request, .agent, members, server: nil)
            case .remove(let memberID):
                guard let member = members.first(where: { $0.id == memberID }) else { continue }
                let reason = admission.removalReason(name: member.name, ipv4: member.ipv4)
                try remove(member.id, named: member.name, at: endpoint, reason: reason)
            case .addLearner:
                return try addServer(admission, request, members, at: endpoint)
            }
        }
        return admission.postponed(.busy)
    }

    /// Returns how long this server has seen members with the joiner's hostname be unreachable.
    private func silence(_ members: [DatastoreMember], _ admission: Admission)
        -> [UInt64: Duration]
    {
        let predecessor = admission.predecessor(among: members.map(\.name))
        for member in members where member.name == predecessor {
            if let address = member.ipv4, !answers(address, port: EtcdPlan.clientPort) {
                unreachableSince[member.id] = unreachableSince[member.id] ?? bootTime
            } else {
                unreachableSince[member.id] = nil
            }
        }
        unreachableSince = unreachableSince.filter { entry in
            members.contains { $0.id == entry.key }
        }
        return unreachableSince.mapValues { bootTime - $0 }
    }

    private func addServer(
        _ admission: Admission, _ request: SigningRequest, _ members: [DatastoreMember],
        at endpoint: [IPAddress]
    ) throws(HostFailure) -> HostReport {
        let joiner = admission.joiner
        guard let addition = try control.addLearner(joiner.name, address: joiner.ipv4, at: endpoint)
        else { return admission.postponed(.anotherJoining) }
        // The response lists the membership as of this change. If two servers admit concurrently,
        // only the later one sees too many members, and it undoes its addition.
        guard addition.peers.count <= admission.serverLimit else {
            try remove(
                addition.id, named: joiner.name, at: endpoint,
                reason: "it was just added, but another machine got the last server slot")
            return admission.postponed(.anotherJoining)
        }
        // Any client with an etcd certificate can give a member any URL.
        guard let initialCluster = InitialCluster(parsing: addition.peers.joined(separator: ","))
        else {
            try remove(
                addition.id, named: joiner.name, at: endpoint,
                reason: "it was just added, but the member list cannot be sent in a join grant")
            throw HostFailure(
                "a member's peer URL is too long or not https://HOST:PORT; see `etcdctl member list`"
            )
        }
        var caKey = try readFile(paths.caKey)
        defer { zeroize(&caKey) }
        return try grant(
            admission, request, .server, members,
            server: JoinGrant.Server(
                memberID: addition.id, initialCluster: initialCluster,
                caKey: caKey))
    }

    private func grant(
        _ admission: Admission, _ request: SigningRequest, _ role: DatastoreRole,
        _ members: [DatastoreMember], server: JoinGrant.Server?
    ) throws(HostFailure) -> HostReport {
        let authority = try CertificateAuthority(paths)
        let certificate = try authority.issue(
            for: admission.joiner, request: request, role: role)
        let endpoints = members.filter { $0.isStarted && !$0.isLearner }.compactMap { $0.ipv4 }
        let grant = JoinGrant(
            header: GrantHeader(admission, role: role), authority: authority.der,
            certificate: certificate, endpoints: endpoints, server: server)
        return try admission.admitted(as: role, grant: grant.encoded)
    }

    func expel(_ identity: HostIdentity, reason: String) throws(HostFailure) {
        let endpoint = [try loadRecord().address]
        for member in try control.members(at: endpoint)
        where identity.isMember(named: member.name, at: member.ipv4) {
            if let address = member.ipv4 { etcd?.moveLeadership(from: address, settings) }
            try remove(member.id, named: member.name, at: endpoint, reason: reason)
        }
        guard try control.agents(at: endpoint).contains(where: { $0.node == identity.node }) else {
            return
        }
        try control.removeAgent(identity.node, at: endpoint)
        settings.inform("removed the agent \(identity.name) from etcd: \(reason)")
    }

    func moveLeader(_ move: LeaderMove) {
        for address in move.from where (try? control.moveLeader(from: address, to: move.to)) != nil
        {
            return settings.inform(
                "took over etcd's leadership from \(address), which is about to be revoked")
        }
    }

    func evict(_ memberID: UInt64) {
        if let endpoint = try? [loadRecord().address],
            let member = try? control.members(at: endpoint).first(where: { $0.id == memberID }),
            member.isLearner || !member.isStarted
        {
            try? remove(
                member.id, named: member.name, at: endpoint,
                reason: "it did not become a voting member in time")
        }
    }

    /// Removes a member, which may be gone already, and logs the removal.
    private func remove(
        _ id: UInt64, named name: String, at endpoint: [IPAddress], reason: String
    ) throws(HostFailure) {
        guard try control.remove(id, at: endpoint) else { return }
        let label = name.isEmpty ? "without a name" : name
        settings.inform(
            "removed the member \(label) (ID \(String(id, radix: 16))) from etcd: \(reason)")
    }
}
