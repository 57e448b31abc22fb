import ClusterModel
import Cryptography
import LinuxIO
import MeshBase
import NetAddress

extension EtcdDriver {
    func nodes(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode] {
        let endpoints = record.role == .agent ? record.endpoints : [record.address]
        // Agents come first, because only that read needs a quorum in every version of etcd.
        let agents = try control.agents(at: endpoints).map { DatastoreNode(agent: $0) }
        return combine(agents, with: try control.members(at: endpoints))
    }

    func combine(_ nodes: [DatastoreNode], with members: [DatastoreMember]) -> [DatastoreNode] {
        members.map { DatastoreNode(member: $0) } + nodes.filter { !$0.isServer }
    }

    /// Registers this agent again if it is missing, because restoring a snapshot clears the agent
    /// list.
    ///
    /// Requires two consecutive probes, because a leaving agent may finish one probe after its
    /// removal.
    func checkAgent(_ record: HostRecord, among nodes: [DatastoreNode]) throws(HostFailure) {
        let agents = nodes.compactMap(\.nodeID)
        let wasMissing = isAgentMissing
        isAgentMissing = agents.count < EtcdPlan.agentLimit && !agents.contains(record.node)
        guard wasMissing, isAgentMissing else { return }
        try control.registerAgent(record.node, name: record.name, at: record.endpoints)
    }

    func remove(
        _ node: DatastoreNode, _ record: HostRecord, reason: String, log: (String) -> Void
    ) throws(HostFailure) {
        if let agent = node.nodeID {
            try control.removeAgent(agent, at: [record.address])
            log("removed the agent \(node.name) from etcd: \(reason)")
        } else if try control.remove(node.id, at: [record.address]) {
            log(
                "removed the member \(node.name) (ID \(String(node.id, radix: 16))) from etcd: \(reason)"
            )
        }
    }

    // MARK: - Admission

    func isValid(request: [UInt8]) -> Bool { SigningRequest(der: request) != nil }

    /// The learner is the lock: etcd accepts only one.
    func releaseJoinLock(from name: String) {}

    func nextAction(for admission: Admission, among nodes: [DatastoreNode]) -> AdmissionAction {
        let servers = nodes.filter(\.isServer)
        let members = servers.map(\.member)
        let silence = measureSilence(of: members, admission)
        switch EtcdPlan.admissionStep(admission, members: members, silence: silence) {
        case .postpone(let reason): return .postpone(reason)
        case .refuse(let reason): return .refuse(reason)
        case .confirm(let id): return .confirm(id)
        case .remove(let id):
            return servers.first { $0.id == id }.map(AdmissionAction.remove) ?? .retry
        case .addLearner: return .grant(.server)
        case .grantAgent: return .grant(.agent)
        }
    }

    /// Returns how long this server has seen the joiner's predecessor be unreachable.
    private func measureSilence(of members: [DatastoreMember], _ admission: Admission)
        -> [UInt64: Duration]
    {
        let predecessor = admission.predecessor(among: members.map(\.name))
        for member in members where member.name == predecessor {
            if let address = member.ipv4, !answers(address, port: EtcdPlan.clientPort) {
                unreachableSince[member.id] = unreachableSince[member.id] ?? SystemClock.boot()
            } else {
                unreachableSince[member.id] = nil
            }
        }
        unreachableSince = unreachableSince.filter { entry in
            members.contains { $0.id == entry.key }
        }
        return unreachableSince.mapValues { SystemClock.boot() - $0 }
    }

    func makeGrant(
        _ admission: Admission, role: DatastoreRole, _ record: HostRecord, endpoints: [IPAddress]
    ) throws(HostFailure) -> [UInt8]? {
        guard let request = SigningRequest(der: admission.request) else {
            throw HostFailure("the certificate request is not valid")
        }
        let authority = try CertificateAuthority(paths)
        var grant = JoinGrant(
            header: GrantHeader(admission, role: role), authority: authority.der,
            certificate: try authority.issue(for: admission.joiner, request: request, role: role),
            endpoints: endpoints)
        guard role == .server else { return grant.encoded }
        guard let (id, peers) = try addLearner(admission, record) else { return nil }
        var caKey = try authority.rawKey
        defer { zeroize(&caKey) }
        grant.server = JoinGrant.Server(memberID: id, initialCluster: peers, caKey: caKey)
        return grant.encoded
    }

    /// A server joins as a learner first. A learner that fails to start is harmless, but a voter that
    /// fails to start breaks a quorum of two.
    ///
    /// - Returns: `nil` if another server is joining.
    private func addLearner(_ admission: Admission, _ record: HostRecord) throws(HostFailure)
        -> (id: UInt64, peers: InitialCluster)?
    {
        let (name, address) = (admission.joiner.name, admission.joiner.ipv4)
        guard let addition = try control.addLearner(name, address: address, at: [record.address])
        else { return nil }
        func undo(because reason: String) throws(HostFailure) {
            let learner = DatastoreNode(
                id: addition.id, name: name, ipv4: address, isServer: true, isVoter: false,
                isReady: false)
            try remove(
                learner, record, reason: "it was just added, but \(reason)", log: settings.inform)
        }
        // The response lists the membership as of this change. If two servers admit concurrently,
        // only the later one sees too many members, and it undoes its addition.
        guard addition.peers.count <= admission.serverLimit else {
            try undo(because: "another machine got the last server slot")
            return nil
        }
        // Any client with an etcd certificate can give a member any URL.
        guard let peers = InitialCluster(parsing: addition.peers.joined(separator: ",")) else {
            try undo(because: "the member list cannot be sent in a join grant")
            throw HostFailure(
                "a member's peer URL is too long or not https://HOST:PORT; see `etcdctl member list`"
            )
        }
        return (addition.id, peers)
    }
}

extension DatastoreNode {
    fileprivate init(member: DatastoreMember) {
        self.init(
            id: member.id, name: member.displayName, ipv4: member.ipv4, isServer: true,
            isVoter: !member.isLearner, isReady: member.isStarted)
        isStarted = member.isStarted
    }

    fileprivate init(agent: ClusterAgent) {
        self.init(
            id: 0, name: agent.name, ipv4: nil, isServer: false, isVoter: false, isReady: true)
        nodeID = agent.node
    }
}
