import ClusterPlan
import MeshBase
import NetAddress

extension DatastoreHost {
    /// Reports health, members and agents. Also saves the servers' addresses for the next start,
    /// and points this machine's configuration at a live server.
    func probe(servers: [IPAddress], site: String?, isSiteExplicit: Bool) {
        var etcd = EtcdCondition.usable
        do throws(HostFailure) {
            let known = try loadRecord()
            var record = known
            if !driver.hasProcess(record.role) {
                record.addEndpoints(servers)
            } else if !service.isRunning {
                isExpectedToRun = false
                return report(.exited(reason: exitMessage))
            }
            driver.maintainHost(record)
            service.rotateLog()
            // The next start detects the removal and rejoins.
            if let loss = driver.removal(record) { return end(because: loss) }
            etcd = maintainEtcd(record)
            try driver.checkHealth(record)
            if record.role == .server, try computeCAHash(record) != record.cluster.caHash {
                throw HostFailure("the CA on this machine does not match the certified CA")
            }
            let nodes = try driver.nodes(record).filter { !$0.isLeaving }
            if record.role == .agent { try driver.checkAgent(record, among: nodes) }
            try storePodNetworks(of: nodes.first { driver.isOwn($0, record) })
            try driver.connectPods(of: nodes, record)
            restoreNodeMetadata(among: nodes, record)
            labelSite(site, isExplicit: isSiteExplicit, among: nodes, record)
            configureCoreDNS(among: nodes, record)
            let voters = nodes.filter { $0.isVoter && $0.isStarted }
            let addresses = voters.compactMap(\.ipv4).sorted()
            // An agent that can list only itself learns the servers from the mesh.
            if let current = [addresses, servers].first(where: { !$0.isEmpty }) {
                record.endpoints = current
            }
            if record.role == .server { record.renewed = driver.rotatedCAHash(record) }
            if record != known { try store(record) }
            let living =
                voters.isEmpty
                ? record.endpoints : voters.filter(\.isReady).compactMap(\.ipv4).sorted()
            let others = living.filter { $0 != record.address }
            if !others.isEmpty { try driver.configure(record, servers: others) }
            lastNodes = nodes.filter(\.isRegistered)
            var observation = Observation(of: nodes, isHealthy: true)
            observation.rejectsServerToken = driver.rejectsRotatedSecret(record)
            observation.isFull = etcd == .full
            report(.observed(observation))
        } catch {
            if etcd == .hanging {
                let reason = "etcd stopped responding, so it is being restarted"
                log(reason)
                return end(because: reason)
            }
            // The next start confirms the removal and rejoins.
            if let record = try? loadRecord(), isUnlisted(record, by: servers) {
                return end(because: Self.removalMessage)
            }
            if let record = try? loadRecord(), record.role == .agent {
                if let loss = driver.agentLossReason(record) { return end(because: loss) }
                if driver.hasMissedServerChange(to: servers) {
                    return end(
                        because: "this agent is restarting to find the cluster's new servers")
                }
                driver.followCARotation(record, servers: record.endpoints)
            }
            guard let members = recordNewVoters() else {
                return report(
                    .unobservable(
                        reason: etcd == .full ? "etcd has reached its quota" : error.description))
            }
            let nodes = driver.combine(lastNodes, with: members)
            report(.observed(Observation(of: nodes, isHealthy: false)))
        }
    }

    /// Looks for voters that no successful probe has listed. A server that fails right after its
    /// promotion can take the quorum with it, and `doctor` and a restore must still count it.
    ///
    /// - Returns: all members if there is such a voter, and otherwise `nil`.
    private func recordNewVoters() -> [DatastoreMember]? {
        guard var record = try? loadRecord(), record.phase == .server,
            let members = try? driver.etcd?.members(at: record.address)
        else { return nil }
        let added = Set(members.filter(\.isVoter).compactMap(\.ipv4))
            .subtracting(record.endpoints + [record.address])
        guard !added.isEmpty else { return nil }
        record.endpoints = (record.endpoints + added).sorted()
        try? store(record)
        return members
    }

    /// Writes the file from which the node advertises this machine's pod networks. The file moves
    /// aside with the rest of the directory when the machine leaves the cluster.
    private func storePodNetworks(of node: DatastoreNode?) throws(HostFailure) {
        guard let node, !node.podNetworks.isEmpty else { return }
        try updateFile(
            paths.directory + "/" + PodNetworkFile.name,
            Array(PodNetworkFile.text(node.podNetworks).utf8))
    }
}

extension Observation {
    fileprivate init(of nodes: [DatastoreNode], isHealthy: Bool) {
        let agents = nodes.filter { !$0.isServer }
        self.init(
            isHealthy: isHealthy, members: nodes.filter(\.isServer).map(\.member),
            agents: agents.compactMap { agent in
                agent.nodeID.map { ClusterAgent(name: agent.name, node: $0) }
            },
            clients: agents.filter { $0.nodeID == nil }.map {
                DatastoreClient(name: $0.name, ipv4: $0.ipv4)
            })
        for node in nodes where node.adoptedName != nil {
            adoptedNames[node.objectName] = node.name
        }
    }
}
