import ClusterModel
import MeshBase
import NetAddress

// A probe takes these steps:
//
// 1. Maintain the host and etcd, which needs no working datastore.
// 2. Observe the datastore. Only a failure here makes it unhealthy, and may end in a restart.
// 3. Bring everything else in line with the observation. Each step fails on its own.

extension DatastoreHost {
    /// Reports health, members and agents.
    ///
    /// - Parameter servers: the ready servers that the mesh reports.
    func probe(servers: [IPAddress], site: String?, isSiteExplicit: Bool) {
        let stored: HostRecord
        do throws(HostFailure) {
            stored = try loadRecord()
        } catch {
            return report(.unobservable(reason: error.cause))
        }
        var record = stored
        if !driver.hasProcess(record.role) {
            record.addEndpoints(servers)
        } else if !service.isRunning {
            isExpectedToRun = false
            return report(.exited(reason: exitFailure.cause))
        }
        maintainHost(record)
        attend(to: .logRotation, service.rotateLog)
        // The next start detects the removal and rejoins.
        if let loss = driver.removal(record) { return end(because: FailureCause(loss)) }
        let status = etcdStatus(record)
        let etcd = maintainEtcd(record, status: status)
        if failures.has(.etcdData) { return stopDamagedDatastore() }
        let alarm = status?.alarm?.explained(by: etcdConsistency.lastVerdict)

        let nodes: [DatastoreNode]
        do throws(HostFailure) {
            nodes = try observe(record)
        } catch {
            failures.clear(where: \.needsDatastore)
            if let reason = restartReason(stored, etcd: etcd, servers: servers) {
                return end(because: reason)
            }
            let reason = etcd == .full ? "etcd has reached its quota" : error.cause
            return reportOutage(
                stored, reason: alarm.map { FailureCause($0.finding.summary) } ?? reason)
        }

        let own = nodes.first { driver.isOwn($0, record) }
        attend(to: .podNetwork) { () throws(HostFailure) in
            try storePodNetworks(of: own)
            try driver.connectPods(of: nodes, record)
        }
        attend(to: .nodeMetadata) { () throws(HostFailure) in
            try keeper.restoreMetadata(among: nodes, record)
        }
        attend(to: .siteLabel) { () throws(HostFailure) in
            try keeper.labelSite(site, isExplicit: isSiteExplicit, of: own, record)
        }
        attend(to: .volumeWithoutNode) { () throws(HostFailure) in
            try keeper.checkVolumes(among: nodes, record)
        }
        attend(to: .coreDNS) { () throws(HostFailure) in try configureCoreDNS(among: nodes, record)
        }
        attend(to: .nodeReadiness) { () throws(HostFailure) in
            guard let own, own.isRegistered, !own.isReady, driver.kubernetes(record.role) != nil
            else { return }
            throw HostFailure("the Node \(own.objectName) is NotReady")
        }
        if record.role == .agent {
            attend(to: .serverCredentials, ServerCredentials(driver, settings).remove)
        }
        // An admission repeats this, and is postponed if it fails.
        let history = status == nil ? nil : try? recordHistory(record)
        prepareNextStart(record, stored: stored, among: nodes, servers: servers)

        lastNodes = nodes.filter(\.isRegistered)
        var observation = Observation(of: nodes, isHealthy: true)
        observation.rejectsServerToken = driver.rejectsRotatedSecret(record)
        observation.isFull = etcd == .full
        observation.alarm = alarm
        observation.own = steps.describe(own)
        observation.lastStart = history?.starts.last?.id
        observation.differingServers = differingServers
        if let leader = status?.leader {
            observation.leader = nodes.first { $0.isServer && $0.memberID ?? $0.id == leader }?.ipv4
        }
        report(.observed(observation))
    }

    /// Lists the servers and agents.
    ///
    /// - Throws: if the datastore is unhealthy, or is not the certified one.
    private func observe(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode] {
        try driver.checkHealth(record)
        if record.role == .server, try computeCAHash(record) != record.cluster.caHash {
            throw HostFailure("the CA on this machine does not match the certified CA")
        }
        let nodes = try driver.nodes(record).filter { !$0.isLeaving }
        if record.role == .agent { try driver.checkAgent(record, among: nodes) }
        return nodes
    }

    /// Saves the servers' addresses, and points this machine's configuration at a live server.
    private func prepareNextStart(
        _ current: HostRecord, stored: HostRecord, among nodes: [DatastoreNode],
        servers: [IPAddress]
    ) {
        var record = current
        let voters = nodes.filter { $0.isVoter && $0.isStarted }
        // An agent that can list only itself learns the servers from the mesh.
        let sources = [voters.compactMap(\.ipv4).sorted(), servers]
        record.endpoints = sources.first { !$0.isEmpty } ?? record.endpoints
        if record.role == .server { record.renewed = driver.rotatedCAHash(record) }
        attend(to: .clusterRecord) { () throws(HostFailure) in
            if record != stored { try store(record) }
        }
        let living =
            voters.isEmpty ? record.endpoints : voters.filter(\.isReady).compactMap(\.ipv4).sorted()
        let others = living.filter { $0 != record.address }
        attend(to: .datastoreConfig) { () throws(HostFailure) in
            if !others.isEmpty { try driver.configure(record, servers: others) }
        }
        // The token works, and the next start updates it anyway.
        failures.clear { $0 == .joinToken }
    }

    /// Returns why only a restart can make an unhealthy datastore work again, or `nil`. After a
    /// removal, the next start confirms it and rejoins.
    private func restartReason(_ record: HostRecord, etcd: EtcdCondition, servers: [IPAddress])
        -> FailureCause?
    {
        if etcd == .hanging {
            let reason = "etcd stopped responding, so it is being restarted"
            log(reason)
            return FailureCause(reason)
        }
        if isRemoved(record, by: servers) { return Self.removal }
        guard record.role == .agent else { return nil }
        if let loss = driver.agentLossReason(record) { return FailureCause(loss) }
        return driver.hasMissedServerChange(to: servers)
            ? "this agent is restarting to find the cluster's new servers" : nil
    }

    private func reportOutage(_ record: HostRecord, reason: FailureCause) {
        followCARotation(record, servers: record.endpoints)
        guard let members = recordNewVoters(record) else {
            return report(.unobservable(reason: reason))
        }
        let nodes = driver.combine(lastNodes, with: members)
        report(.observed(Observation(of: nodes, isHealthy: false)))
    }

    /// Looks for voters that no successful probe has listed. A server that fails right after its
    /// promotion can take the quorum with it, and `doctor` and a restore must still count it.
    ///
    /// - Returns: all members if there is such a voter, and otherwise `nil`.
    private func recordNewVoters(_ stored: HostRecord) -> [DatastoreMember]? {
        guard stored.phase == .server, let members = try? driver.etcd?.members(at: stored.address)
        else { return nil }
        let added = Set(members.filter(\.isVoter).compactMap(\.ipv4))
            .subtracting(stored.endpoints + [stored.address])
        guard !added.isEmpty else { return nil }
        var record = stored
        record.endpoints = (record.endpoints + added).sorted()
        attend(to: .clusterRecord) { () throws(HostFailure) in try store(record) }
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
