import ClusterModel
import Cryptography
import MeshBase
import SimulatedEtcd
import NetAddress

/// A fake of the datastores that the machines bootstrap and join.
///
/// For the invariant checks, it records what no single node can see: every bootstrap, and which of
/// them were certified.
package struct SimulatedDatastores {
    struct Cluster {
        var founder: NodeID
        var etcd: EtcdMembership
        var agents: [ClusterAgent] = []
        var isReleased = false
        /// The leader's member ID.
        var leader: UInt64?
        /// The history that the operator wants, to which ``members`` and ``agents`` belong.
        var mark: RestoreMark = .original
        var branch: Int = 0
        /// The members of each other history. Those admit and remove no machine.
        var branches: [SimulatedHistories.History: [DatastoreMember]] = [:]

        var members: [DatastoreMember] {
            get { etcd.members }
            set { etcd.members = newValue }
        }

        func wanted(_ identity: ClusterIdentity) -> SimulatedHistories.History {
            SimulatedHistories.History(cluster: identity, mark: mark, branch: branch)
        }
    }

    /// Grants are padded to this size with filler that represents their secrets.
    var grantBytes = 0
    var needsQuorum: Bool = false
    var rejectsLeaderMoves: Bool = false
    /// A version of K3s that fails to start.
    var brokenVersion: String?
    var clusters: [ClusterIdentity: Cluster] = [:]
    /// Every node that has bootstrapped a datastore or been admitted to one.
    private(set) var known: Set<NodeID> = []
    /// The invariants that host commands have violated.
    var violations: [String] = []

    var histories: SimulatedHistories = SimulatedHistories()
    /// Whether the operator wants the present history to outlast the recovery that is under way.
    var isDrill: Bool = false
    /// See ``Simulation/cutOff(_:)``.
    var cutOff: NodeID?
    /// A removed server that is cut off can still restore its data.
    var removedMembers: [DatastoreMember] = []
    var restores: Int = 0
    /// Counts the operations that may lose writes.
    var losses: Int { restores + appointedGenerations.count }
    private(set) var installations: [NodeID: Installation] = [:]

    subscript(node: NodeID) -> Installation {
        get { installations[node] ?? Installation() }
        set { installations[node] = newValue }
    }

    /// The generations whose founder the operator has appointed.
    private var appointedGenerations: [UInt32] = []
    /// The generations of the rebuilds that the operator has only tried out.
    private var drills: Set<UInt32> = []
    /// Whether an order has been signed out of the reach of a cluster that may be running.
    var hasUninformedOrder: Bool = false
    /// The lost clusters whose survivors the reinstalled voters cannot meet. To those voters the
    /// mesh looks new, so no protocol can keep them from bootstrapping again.
    var unreachable: Set<ClusterIdentity> = []
    /// The CA in the operator's backup.
    var backupCA: Bytes32?
    /// The clusters whose servers have all lost their disks.
    var lost: Set<ClusterIdentity> = []
    /// The lost clusters after which new machines, which knew nothing of them, have bootstrapped.
    private(set) var forgotten: Set<ClusterIdentity> = []

    /// No machine knows of any cluster or appointment, so the next bootstrap has generation 1.
    mutating func forgetHistory() {
        lost = Set(clusters.keys)
        (forgotten, appointedGenerations) = (lost, [])
    }

    mutating func noteAppointment(_ generation: UInt32) {
        if isDrill { drills.insert(generation) } else { appointedGenerations.append(generation) }
        let hasServers =
            released.isEmpty && clusters.contains { $1.isReleased && !lost.contains($0) }
        if isDrill || hasServers { hasUninformedOrder = true }
    }

    /// Whether the nodes of this cluster may disagree with others on the founder.
    func mayHaveRival(_ cluster: ClusterIdentity) -> Bool {
        unreachable.contains(cluster) || drills.contains(cluster.generation)
    }

    var expectsSplitBrain: Bool { hasUninformedOrder || !unreachable.isEmpty }

    /// Call it once the deployment has converged.
    mutating func endSplitBrain() {
        hasUninformedOrder = false
        unreachable = []
    }

    /// The operator resolves a split brain.
    mutating func keep(_ kept: ClusterIdentity) {
        forgotten = Set(clusters.keys).subtracting([kept])
        lost.formUnion(forgotten)
    }

    /// The appointed generation from which `generation` descends, or 0.
    func era(of generation: UInt32) -> UInt32 {
        appointedGenerations.filter { $0 <= generation }.max() ?? 0
    }

    func isSuperseded(_ cluster: ClusterIdentity) -> Bool {
        era(of: cluster.generation) != era(of: .max) || forgotten.contains(cluster)
            || drills.contains(cluster.generation)
    }

    /// The clusters released by a certified outcome since the last appointment. More than one is a split brain.
    var released: [ClusterIdentity] {
        clusters.filter { $1.isReleased && !isSuperseded($0) }.keys.sorted {
            ($0.generation, $0.caHash) < ($1.generation, $1.caHash)
        }
    }

    /// The filler in grants, which must never appear in a log.
    package static let noise: [UInt8] = Array("sealed and not for logs ".utf8)

    /// Executes one host command for `node`.
    mutating func execute(
        _ command: HostCommand, of node: NodeID, data: inout LocalDatastore,
        isRunning: inout Bool, random: inout SeededGenerator, at now: BootInstant
    ) -> HostReport? {
        switch command {
        case .admit where isOutdated(node), .expel where isOutdated(node),
            .evict where isOutdated(node):
            return .failed(reason: "no quorum")
        case .probe where isRemoved(node, from: data):
            isRunning = false
            return .exited(reason: "removed from the cluster")
        case .probe where self[node].isDamaged && self[node].probesUntilDamageIsFound == 0:
            (isRunning, self[node].pause) = (false, .damaged)
            return .exited(reason: "the data differs")
        case .inspect:
            return .inspected(data)
        case .found(let identity, let generation, _, let source):
            return found(
                identity, generation: generation, ca: source == .backup ? backupCA : nil, of: node,
                data: &data, isRunning: &isRunning,
                random: &random)
        case .extendDeadline, .shareSecret, .acceptSecret:
            return nil
        case .step(let step): return self[node].take(step)
        case .moveLeader(let move):
            if case .server(let cluster) = data, !rejectsLeaderMoves, !isOutdated(node),
                let address = leader(of: cluster)?.ipv4, move.from.contains(address)
            {
                setLeader(move.to, of: cluster)
            }
            return .leaderMoved
        case .release(let cluster):
            guard case .bootstrapping(cluster) = data else { return nil }
            clusters[cluster]?.isReleased = true
            (data, forgotten) = (.server(cluster), lost)
            histories.add(node, to: SimulatedHistories.History(cluster: cluster))
            return nil
        case .stop:
            isRunning = false
            return nil
        case .setAside:
            if case .server(let cluster) = data, clusters[cluster]?.isReleased == true,
                !isSuperseded(cluster), !histories.isNamed(node),
                !isOutdated(node), !isRemoved(node, from: data)
            {
                violations.append("\(node.short) moves the certified cluster's data to a backup")
            }
            giveUpData(of: node)
            if case .agent(let cluster) = data, !isSuperseded(cluster), rejectsServers(cluster) {
                violations.append("\(node.short) stops being an agent, although no server can join")
            }
            (self[node].pause, self[node].hasOutdatedToken) = (nil, false)
            self[node].machine.cordon = .none
            (self[node].isDamaged, self[node].isStartRecorded) = (false, false)
            data = .none
            isRunning = false
            return .dataSetAside
        case .adopt:
            return .failed(reason: "no simulated machine has a foreign datastore")
        case .makeRequest(let identity):
            return .requestMade(identity.node.bytes.bytes)
        case .admit(let admission):
            return admit(admission, by: node, at: now)
        case .startJoined(let delivery):
            return start(delivery, as: .server, data: &data, isRunning: &isRunning, at: now)
        case .startAgent(let delivery):
            return start(delivery, as: .agent, data: &data, isRunning: &isRunning, at: now)
        case .restartExisting:
            if let report = reportInsteadOfStart(of: node, data) { return report }
            self[node].isStartRecorded = false
            if self[node].version == brokenVersion {
                return .startFailed(.transient, reason: "this version exits")
            }
            self[node].hasOutdatedToken = false
            return restart(data, isRunning: &isRunning)
        case .probe:
            let report = observe(data)
            guard case .observed(var found) = report else { return report }
            self[node].servers = found.members.filter(\.isStarted).compactMap(\.ipv4)
            found.own = self[node].machine
            found.rejectsServerToken = self[node].hasOutdatedToken
            if self[node].isDamaged { self[node].probesUntilDamageIsFound -= 1 }
            if case .server(let cluster) = data {
                found.leader = leader(of: cluster)?.ipv4
                found.differingServers = found.members.filter(isDamaged).compactMap(\.ipv4)
            }
            return .observed(found)
        case .evict(let memberID):
            for cluster in clusters.keys {
                clusters[cluster]?.members.removeAll { $0.id == memberID && !$0.isStarted }
            }
            return .evicted(memberID: memberID)
        case .expel(let leaver, let nonce, _):
            for (cluster, found) in clusters where data == .server(cluster) {
                let removed = found.members.filter { leaver.isMember(named: $0.name, at: $0.ipv4) }
                removedMembers += removed
                if !removed.isEmpty, !removed.contains(where: isDamaged),
                    found.members.contains(where: isDamaged)
                {
                    violations.append("\(node.short) removes an intact server beside a damaged one")
                }
                clusters[cluster]?.members.removeAll {
                    leaver.isMember(named: $0.name, at: $0.ipv4)
                }
                clusters[cluster]?.agents.removeAll {
                    $0.name == leaver.name || $0.node == leaver.node
                }
            }
            return .expelled(leaver.node, nonce: nonce)
        case .retire:
            giveUpData(of: node)
            data = .retired
            isRunning = false
            return .retired
        }
    }

    func leader(of cluster: ClusterIdentity) -> DatastoreMember? {
        clusters[cluster]?.members.first { $0.id == clusters[cluster]?.leader && $0.isStarted }
    }

    mutating func setLeader(_ memberID: UInt64, of cluster: ClusterIdentity) {
        clusters[cluster]?.leader = memberID
    }

    /// Without a quorum, a server still learns of voters that no probe has listed.
    mutating func probeWithoutQuorum(on node: NodeID, data: LocalDatastore) -> HostReport {
        guard case .server = data, !isOutdated(node), case .observed(var found) = observe(data),
            case let voters = found.members.filter(\.isStarted).compactMap(\.ipv4),
            !self[node].servers.isEmpty, !voters.allSatisfy(self[node].servers.contains)
        else { return .unobservable(reason: "no quorum") }
        (self[node].servers, found.isHealthy) = (voters, false)
        return .observed(found)
    }

    private mutating func found(
        _ identity: HostIdentity, generation: UInt32, ca: Bytes32?, of node: NodeID,
        data: inout LocalDatastore, isRunning: inout Bool, random: inout SeededGenerator
    ) -> HostReport {
        switch data {
        case .bootstrapping(let known) where known.generation == generation:
            isRunning = true
            return .founded(known, facts: facts(of: known))
        case .bootstrapping, .server, .agent, .retired, .foreign:
            return .bootstrapFailed(generation: generation, reason: "other data is on the disk")
        case .none:
            break
        }
        let cluster = ClusterIdentity(generation: generation, caHash: ca ?? random.bytes32())
        clusters[cluster] = Cluster(
            founder: node, etcd: EtcdMembership(founder: identity, id: node.bytes.prefix64))
        known.insert(node)
        data = .bootstrapping(cluster)
        isRunning = true
        return .founded(cluster, facts: facts(of: cluster))
    }

    /// Returns settings that are unique to the cluster.
    private func facts(of cluster: ClusterIdentity) -> BootstrapFacts {
        BootstrapFacts(settings: cluster.caHash)
    }

    private mutating func admit(_ admission: Admission, by server: NodeID, at now: BootInstant)
        -> HostReport
    {
        let joiner = admission.joiner
        guard var cluster = clusters[admission.cluster], cluster.isReleased else {
            violations.append("\(server.short) admits \(joiner.node.short) before READY")
            return .refused(joiner: joiner.node, nonce: admission.nonce, .wrongCluster)
        }
        let verdict = cluster.etcd.admit(
            admission, as: joiner.node.bytes.prefix64, at: now, isSilent: { _ in needsQuorum },
            willRemove: { _ in })
        clusters[admission.cluster] = cluster
        let role: DatastoreRole
        switch verdict {
        case .denied(let report): return report
        case .granted(let granted, _): role = granted
        }
        known.insert(joiner.node)
        var grant = ByteWriter()
        grant.write(admission.cluster.generation)
        grant.write(admission.cluster.caHash)
        while grant.count < grantBytes { grant.write(raw: SimulatedDatastores.noise) }
        return .admitted(
            joiner: joiner.node, nonce: admission.nonce, role: role, sealed: grant.bytes)
    }

    private mutating func start(
        _ delivery: GrantDelivery, as role: DatastoreRole, data: inout LocalDatastore,
        isRunning: inout Bool, at now: BootInstant
    ) -> HostReport {
        guard clusters[delivery.cluster] != nil else {
            return .startFailed(.badGrant, reason: "unknown cluster")
        }
        if delivery.facts.settings != facts(of: delivery.cluster).settings {
            violations.append("\(delivery.identity.node.short) joins without certified settings")
        }
        let identity = delivery.identity
        switch role {
        case .server:
            let started = clusters[delivery.cluster]?.etcd.start(
                identity.node.bytes.prefix64, as: identity.name, hasQuorum: true, at: now)
            guard started != nil else { return .startFailed(.removed, reason: "not a member") }
            clusters[delivery.cluster]?.agents.removeAll { $0.node == identity.node }
            data = .server(delivery.cluster)
            if let wanted = clusters[delivery.cluster]?.wanted(delivery.cluster) {
                histories.add(identity.node, to: wanted)
            }
        case .agent:
            let agent = ClusterAgent(name: identity.name, node: identity.node)
            if clusters[delivery.cluster]?.agents.contains(where: { $0.node == agent.node })
                == false
            {
                clusters[delivery.cluster]?.agents.append(agent)
            }
            data = .agent(delivery.cluster)
        }
        isRunning = true
        return .running(delivery.cluster, role)
    }

    private func restart(_ data: LocalDatastore, isRunning: inout Bool) -> HostReport {
        switch data {
        case .server(let cluster):
            isRunning = true
            return .running(cluster, .server)
        case .agent(let cluster):
            isRunning = true
            return .running(cluster, .agent)
        case .none, .bootstrapping, .foreign, .retired:
            return .startFailed(.removed, reason: "nothing to start")
        }
    }

    private func observe(_ data: LocalDatastore) -> HostReport {
        switch data {
        case .bootstrapping(let cluster), .server(let cluster), .agent(let cluster):
            guard let known = clusters[cluster] else { return .unobservable(reason: "unknown") }
            return .observed(
                Observation(isHealthy: true, members: known.members, agents: known.agents))
        case .none, .foreign, .retired:
            return .unobservable(reason: "no datastore")
        }
    }
}
