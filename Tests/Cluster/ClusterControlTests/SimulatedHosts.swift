import ClusterModel
import Cryptography
import MeshBase
import NetAddress
import SimulatedEtcd

/// The one cluster of the simulated hosts.
struct SimulatedDatastore {
    var etcd: EtcdMembership = EtcdMembership()
    var agents: [ClusterAgent] = []
    /// Hosts whose member process runs, by member id.
    var running: [UInt64: NodeID] = [:]
    var nextID: UInt64 = 100

    var members: [DatastoreMember] {
        get { etcd.members }
        set { etcd.members = newValue }
    }

    var hasQuorum: Bool { etcd.hasQuorum { running[$0.id] != nil } }

    /// etcd rejects the removal of a running voter if the remaining voters would have no quorum.
    func mayRemove(_ name: String) -> Bool {
        guard let member = member(named: name), running[member.id] != nil else { return true }
        var remaining = self
        remaining.members.removeAll { $0.id == member.id }
        return remaining.hasQuorum
    }

    func member(named name: String) -> DatastoreMember? { etcd.member(named: name) }
}

/// A machine's datastore process and the state that survives a daemon crash.
struct SimulatedHost {
    var local = LocalDatastore.none
    /// The member that the data on disk belongs to; 0 before the grant.
    var memberID: UInt64 = 0
    var isPromoted = false
    /// The datastore process must not survive the daemon.
    var isBound = false
    var deadline: BootInstant?
    var runsBootstrap = false
    /// The datastore fails to start, as with a missing binary or a port in use.
    var isBroken = false
    /// The same, but only as an agent.
    var isBrokenAsAgent = false
    var hasInvalidGrant = false
    /// How every start with the present data fails.
    var damage: StartFailure?
    var damageReason: String = "bad data"
    /// The process runs, but its API does not respond yet.
    var isSlow = false
    /// Generations that were renamed.
    var setAside: [UInt32] = []
    /// The number of grants that this host has opened. Using one twice is a bug.
    var openedGrants = 0
    /// The certified facts of the cluster that this host joined.
    var facts = BootstrapFacts()
    /// The facts that this host proposes as the founder.
    var genesis = BootstrapFacts()
    var rotatedSecret: [UInt8]?
}

/// An unencrypted grant with the real one's fields, padded so that it needs two parts.
struct SimulatedGrant {
    var nonce: [UInt8]
    var node: NodeID
    var caHash: Bytes32
    var memberID: UInt64
    var role: DatastoreRole

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(raw: nonce)
        writer.write(node)
        writer.write(caHash)
        writer.write(memberID)
        writer.write(role.rawValue)
        writer.pad(to: 1800)
        return writer.bytes
    }

    init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard let nonce = try? reader.readBytes(16), let node = try? reader.readNodeID(),
            let caHash = try? reader.readBytes32(), let memberID = try? reader.readUInt64(),
            let role = (try? reader.readByte()).flatMap({ DatastoreRole(rawValue: $0) })
        else { return nil }
        (self.nonce, self.node, self.caHash) = (nonce, node, caHash)
        (self.memberID, self.role) = (memberID, role)
    }

    init(_ admission: Admission, memberID: UInt64, role: DatastoreRole) {
        nonce = admission.nonce
        node = admission.joiner.node
        caHash = admission.cluster.caHash
        self.memberID = memberID
        self.role = role
    }
}

extension SimulatedMesh {
    func address(_ index: Int) -> IPAddress { .v4(0x0A01_0001 + UInt32(index)) }

    /// Runs one command on node `index` to completion.
    mutating func execute(_ command: HostCommand, on index: Int) -> HostReport? {
        switch command {
        case .inspect: return .inspected(hosts[index].local)
        case .adopt: return .failed(reason: "no simulated machine has a foreign datastore")
        case .found(let identity, let generation, let deadline, _):
            return found(identity, generation, deadline, on: index)
        case .extendDeadline(let deadline):
            hosts[index].deadline = deadline
            return nil
        case .release(let cluster):
            hosts[index].local = .server(cluster)
            hosts[index].isBound = false
            hosts[index].deadline = nil
            return nil
        case .stop:
            stopProcess(on: index)
            return nil
        case .setAside(let generation, _):
            check(
                store.running[hosts[index].memberID] == nil || hosts[index].memberID == 0,
                "data was set aside while its process ran")
            hosts[index].setAside.append(generation)
            hosts[index].damage = nil
            hosts[index].local = .none
            hosts[index].memberID = 0
            hosts[index].isPromoted = false
            return .dataSetAside
        case .makeRequest(let identity):
            return .requestMade(Array(("request of " + identity.name).utf8))
        case .admit(let admission): return admit(admission, on: index)
        case .startJoined(let delivery): return startJoined(delivery, on: index)
        case .startAgent(let delivery): return startAgent(delivery, on: index)
        case .restartExisting: return restart(on: index)
        case .probe:
            guard store.hasQuorum else { return .unobservable(reason: "no quorum") }
            if hosts[index].isSlow { return .unobservable(reason: "connection refused") }
            let members = store.members + staleMembers.filter { !store.members.contains($0) }
            let clients = store.agents.map { agent in
                DatastoreClient(
                    name: agent.name,
                    ipv4: nodes.indices.first { node($0) == agent.node }.map(address))
            }
            return .observed(
                Observation(
                    isHealthy: true, members: members, agents: listsClients ? [] : store.agents,
                    clients: listsClients ? clients : []))
        case .moveLeader: return .leaderMoved
        case .step: return .stepTaken(obstacle: nil)
        case .shareSecret(let recipients):
            guard let secret = hosts[index].rotatedSecret else { return nil }
            for recipient in recipients {
                apply(index) {
                    $0.hostReported(.secretSealed(secret, for: recipient.node), &$1)
                }
            }
            return nil
        case .acceptSecret(let secret):
            hosts[index].rotatedSecret = secret
            return nil
        case .evict(let memberID):
            remove(memberID, why: "evicted")
            return .evicted(memberID: memberID)
        case .expel(let leaver, let nonce, _):
            guard store.hasQuorum else { return .failed(reason: "no quorum") }
            guard store.mayRemove(leaver.name) else { return .failed(reason: "unhealthy cluster") }
            // A leaving member is still running.
            for member in store.members where member.name == leaver.name {
                store.running[member.id] = nil
            }
            store.members.removeAll { $0.name == leaver.name }
            staleMembers.removeAll { $0.name == leaver.name }
            store.agents.removeAll { $0.node == leaver.node }
            return .expelled(leaver.node, nonce: nonce)
        case .retire:
            stopProcess(on: index)
            hosts[index].local = .retired
            hosts[index].memberID = 0
            return .retired
        }
    }

    private mutating func found(
        _ identity: HostIdentity, _ generation: UInt32, _ deadline: BootInstant, on index: Int
    ) -> HostReport {
        let cluster = ClusterIdentity(generation: generation, caHash: caHash(of: index))
        bootstraps.insert(index)
        if hosts[index].local == .none {
            hosts[index].local = .bootstrapping(cluster)
            hosts[index].memberID = 1
            store = SimulatedDatastore(etcd: EtcdMembership(founder: identity, id: 1))
        }
        hosts[index].isBound = true
        hosts[index].deadline = deadline
        store.running[1] = node(index)
        return .founded(cluster, facts: hosts[index].genesis)
    }

    private mutating func admit(_ admission: Admission, on index: Int) -> HostReport {
        let (joiner, nonce) = (admission.joiner.node, admission.nonce)
        guard store.hasQuorum else { return .postponed(joiner: joiner, nonce: nonce, .unhealthy) }
        store.nextID += 1
        var removed: [UInt64] = []
        let verdict = store.etcd.admit(
            admission, as: store.nextID, at: now, isSilent: { _ in false },
            willRemove: { removed.append($0.id) })
        for id in removed { remove(id, why: "removed for \(admission.joiner.name)") }
        switch verdict {
        case .denied(let report): return report
        case .granted(let role, let memberID):
            grants[nonce, default: 0] += 1
            let grant = SimulatedGrant(admission, memberID: memberID, role: role)
            return .admitted(joiner: joiner, nonce: nonce, role: role, sealed: grant.bytes)
        }
    }

    /// Removes a member, and records a violation if it is still running.
    private mutating func remove(_ id: UInt64, why: String) {
        check(store.running[id] == nil, "a running member was \(why)")
        store.members.removeAll { $0.id == id }
        store.running[id] = nil
    }

    private mutating func startJoined(_ delivery: GrantDelivery, on index: Int) -> HostReport {
        guard let grant = SimulatedGrant(delivery.sealed), grant.nonce == delivery.nonce,
            grant.node == node(index), grant.caHash == delivery.cluster.caHash
        else { return .startFailed(.badGrant, reason: "the grant does not fit") }
        hosts[index].openedGrants += 1
        hosts[index].facts = delivery.facts
        if hosts[index].isBroken {
            return .startFailed(.transient, reason: "the program does not start")
        }
        hosts[index].local = .server(delivery.cluster)
        hosts[index].memberID = grant.memberID
        hosts[index].isPromoted = false
        return restart(on: index)
    }

    private mutating func startAgent(_ delivery: GrantDelivery, on index: Int) -> HostReport {
        guard let grant = SimulatedGrant(delivery.sealed), grant.nonce == delivery.nonce,
            grant.node == node(index)
        else { return .startFailed(.badGrant, reason: "the grant does not fit") }
        if hosts[index].isBrokenAsAgent {
            return .startFailed(.transient, reason: "the program does not start")
        }
        hosts[index].local = .agent(delivery.cluster)
        return restart(on: index)
    }

    private mutating func restart(on index: Int) -> HostReport {
        switch hosts[index].local {
        case .none, .bootstrapping, .foreign, .retired:
            return .startFailed(.transient, reason: "nothing to start")
        case .agent where hosts[index].hasInvalidGrant:
            (hosts[index].local, hosts[index].hasInvalidGrant) = (.none, false)
            return .startFailed(.badGrant, reason: "it is not let in")
        case .agent(let cluster):
            guard store.hasQuorum else { return .startFailed(.transient, reason: "no quorum") }
            let agent = ClusterAgent(name: name(index), node: node(index))
            if !store.agents.contains(agent) { store.agents.append(agent) }
            return .running(cluster, .agent)
        case .server(let cluster):
            if let damage = hosts[index].damage {
                return .startFailed(
                    damage,
                    reason: FailureCause(
                        hosts[index].damageReason,
                        fault: DatastoreFault(output: hosts[index].damageReason)))
            }
            let id = hosts[index].memberID
            let (name, hasQuorum) = (name(index), store.hasQuorum)
            guard let member = store.etcd.start(id, as: name, hasQuorum: hasQuorum, at: now) else {
                return hasQuorum
                    ? .startFailed(.removed, reason: "removed")
                    : .startFailed(.transient, reason: "no quorum")
            }
            store.running[id] = node(index)
            return member.isLearner
                ? .startFailed(.transient, reason: "no quorum") : .running(cluster, .server)
        }
    }

    mutating func stopProcess(on index: Int) {
        let id = hosts[index].memberID
        if store.running[id] == node(index) { store.running[id] = nil }
        hosts[index].isBound = false
        hosts[index].deadline = nil
    }
}
