import ClusterPlan
import Cryptography
import MeshBase
import NetAddress

extension DriverHost {
    /// Does not cover a site-wide cold start, where a quorum depends on other servers.
    private static let healthLimit = Duration.seconds(20)

    func accept(_ delivery: GrantDelivery, role: DatastoreRole) throws(HostFailure) {
        var grant = try DatastoreGrant.open(delivery, role: role, with: settings.privateKey)
        defer { zeroize(&grant.secret) }
        guard try !driver.holdsData(), !isForeign else {
            throw HostFailure("found \(driver.name) data that does not belong to this mesh")
        }
        try makeDirectory(paths.directory)
        let record = HostRecord(
            phase: role == .server ? .joining : .agent, cluster: delivery.cluster,
            identity: delivery.identity, endpoints: grant.endpoints,
            settings: role == .server ? delivery.facts.settings : nil)
        try driver.prepareJoin(record, secret: grant.secret)
        try store(record)
    }

    func startJoined(_ role: DatastoreRole) {
        isAfterHookDue = true
        restartExisting(servers: [])
    }

    func resume(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        if record.phase == .server, let loss = try driver.memberLossReason(record) {
            service.stop()
            let isRemoved = driver.removal(record) != nil
            return report(.startFailed(isRemoved ? .removed : .dataLost, reason: loss))
        }
        if record.phase == .agent, let loss = driver.agentLossReason(record) {
            service.stop()
            return report(.startFailed(.removed, reason: loss))
        }
        try run(record, isNew: record.phase == .joining, servers: servers)
    }

    private func run(
        _ known: HostRecord, isNew: Bool, servers: [IPAddress]
    ) throws(HostFailure) {
        var record = known
        if record.role == .agent, !servers.isEmpty { record.endpoints = servers }
        if record != known { try store(record) }
        // Also needed for a unit that was started at boot and is in a restart loop.
        driver.followCARotation(record, servers: servers + record.endpoints)
        if record.phase == .server { followSecretRotation(isStarting: true) }
        if !service.adopt(unit: unitName) {
            try driver.configure(record, servers: servers + record.endpoints)
            try start(record, isBound: isNew, until: bootTime + settings.joinTimeout)
            // A member of the certified cluster may outlive the daemon from the start.
            if !isNew { try service.release() }
        }
        let isMember = !isNew && driver.hasJoined(record)
        do throws(HostFailure) {
            let limit =
                isNew || record.role == .agent ? settings.joinTimeout : DriverHost.healthLimit
            let deadline = bootTime + limit
            try driver.completeStart(record, until: deadline)
            do throws(HostFailure) {
                try waitUntilReady(record, until: deadline)
            } catch {
                if !isMember, isStillStarting(record) {
                    let reason = "\(driver.name) is still starting (\(error.description))"
                    return report(.startFailed(.inProgress, reason: reason))
                }
                // A member may be waiting for other servers, but a joiner must become ready.
                guard isMember, service.isRunning, !mailbox.isInterrupted(within: 0)
                else { throw error }
            }
            var settled = record
            if isNew {
                guard try computeCAHash(record) == record.cluster.caHash else {
                    throw HostFailure("this is not the certified cluster")
                }
                settled.phase = .server
                try driver.settle(settled)
                try store(settled)
            }
            try releaseService()
            isExpectedToRun = true
            report(.running(record.cluster, record.role))
            if isAfterHookDue { runAfterHook(record.role) }
            isAfterHookDue = false
        } catch {
            let hasTimedOut = service.isRunning && !mailbox.isInterrupted(within: 0)
            abortStart(ofMember: isMember)
            guard hasTimedOut, driver.mayHoldStaleGrant(record) else { throw error }
            try driver.discardJoin()
            // Without a record, the machine requests admission again.
            removeFile(paths.record)
            report(.startFailed(.badGrant, reason: error.description))
        }
    }

    /// Whether a first start that is not ready yet should keep running, because the cluster has
    /// accepted this machine. The next attempt then adopts the process.
    private func isStillStarting(_ record: HostRecord) -> Bool {
        guard let startedAt, bootTime - startedAt < driver.firstStartLimit, service.isRunning,
            !mailbox.isInterrupted(within: 0), driver.removal(record) == nil
        else { return false }
        return record.role == .server ? (try? driver.holdsData()) == true : driver.hasJoined(record)
    }

    /// Reports health, members and agents. Also saves the servers' addresses for the next start,
    /// and points this machine's configuration at a live server.
    func probe(servers: [IPAddress], site: String?) {
        do throws(HostFailure) {
            var record = try loadRecord()
            guard service.isRunning else {
                isExpectedToRun = false
                return report(.exited(reason: exitMessage))
            }
            driver.maintainHost(record)
            // The next start detects the removal and rejoins.
            if let loss = driver.removal(record) { return end(because: loss) }
            try driver.checkHealth(record)
            if record.role == .server, try computeCAHash(record) != record.cluster.caHash {
                throw HostFailure("the CA on this machine does not match the certified CA")
            }
            let nodes = try driver.nodes(record).filter { !$0.isLeaving }
            if record.role == .agent, !nodes.contains(where: { driver.isOwn($0, record) }) {
                throw HostFailure("the datastore does not list this machine")
            }
            try storePodNetworks(of: nodes.first { driver.isOwn($0, record) })
            try driver.connectPods(of: nodes, record)
            labelZone(site, among: nodes, record)
            configureCoreDNS(among: nodes, record)
            let voters = nodes.filter(\.isVoter)
            let addresses = voters.compactMap(\.ipv4).sorted()
            let known = record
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
            report(.observed(observation))
        } catch {
            if let record = try? loadRecord(), record.role == .agent {
                if let loss = driver.agentLossReason(record) { return end(because: loss) }
                driver.followCARotation(record, servers: record.endpoints)
            }
            guard let members = recordNewVoters() else {
                return report(.unobservable(reason: error.description))
            }
            let nodes = driver.combine(lastNodes, with: members)
            report(.observed(Observation(of: nodes, isHealthy: false)))
        }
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
        self.init(
            isHealthy: isHealthy, members: nodes.filter(\.isServer).map(\.member), agents: [],
            clients: nodes.filter { !$0.isServer }.map {
                DatastoreClient(name: $0.name, ipv4: $0.ipv4)
            })
    }
}
