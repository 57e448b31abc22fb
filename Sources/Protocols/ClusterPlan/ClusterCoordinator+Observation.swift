import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// The latest probe results of the local datastore.
    struct ObservedDatastore: Hashable, Sendable {
        var probeAt: BootInstant?
        var last: Observation?
        var changedAt: BootInstant?
        var failures = 0
        /// When the datastore last responded or started successfully.
        var lastResponseAt: BootInstant?
        /// Members that have not become voters, with the time when that was first seen.
        var incomplete: [Incomplete] = []

        init(probeAt: BootInstant? = nil) {
            self.probeAt = probeAt
            changedAt = probeAt
            lastResponseAt = probeAt
        }

        struct Incomplete: Hashable, Sendable {
            var id: UInt64
            var since: BootInstant
            var isStarted: Bool

            var limit: Duration {
                isStarted ? ClusterTiming.stalledMemberLimit : ClusterTiming.unstartedMemberLimit
            }
        }

        /// Schedules an immediate probe after a membership change.
        mutating func noteChange(at instant: BootInstant) {
            changedAt = instant
            probeAt = instant
        }

        mutating func scheduleProbe(at instant: BootInstant) {
            let isMembershipStable =
                failures == 0
                && changedAt.map { instant - $0 > ClusterTiming.idleProbeDelay } ?? true
            let interval =
                isMembershipStable
                ? ClusterTiming.idleProbeInterval : ClusterTiming.busyProbeInterval
            probeAt = instant + interval
        }
    }

    /// This node's own name in the datastore.
    var ownName: String {
        let hostname = peers[configuration.node]?.hostname ?? configuration.hostname
        return configuration.kind.name(ofMachine: hostname, node: configuration.node)
    }

    /// Whether this node is a healthy voting member, and so may admit joiners.
    var isReadyServer: Bool {
        guard case .running(_, .server) = stage, let last = observed.last, last.isHealthy else {
            return false
        }
        let own = (name: ownName, address: peers[configuration.node]?.ipv4)
        return last.members.contains { member in
            (member.name == own.name || member.ipv4 != nil && member.ipv4 == own.address)
                && member.isStarted && !member.isLearner
        }
    }

    mutating func advanceRunning(
        _ cluster: ClusterIdentity, _ role: DatastoreRole, at now: Now,
        into actions: inout [ClusterAction]
    ) {
        guard pending == nil else { return }
        let isProbeDue = observed.probeAt.map { $0 <= now.boot } ?? false
        // A steady stream of requests must not starve the health probe.
        if isProbeDue, let last = observed.lastResponseAt,
            now.boot - last > ClusterTiming.silenceLimit
        {
            order(.probe, at: now, into: &actions)
            return
        }
        if role == .server, let leaver = admissions.dequeueRemoval(at: now.boot) {
            order(
                .expel(leaver.identity, nonce: leaver.nonce, reason: leaver.reason), at: now,
                into: &actions)
            return
        }
        if role == .server, !admissions.queue.isEmpty {
            order(.admit(admissions.queue.removeFirst()), at: now, into: &actions)
            return
        }
        if isReadyServer,
            let stalled = observed.incomplete.first(where: { now.boot - $0.since >= $0.limit })
        {
            observed.incomplete.removeAll { $0.id == stalled.id }
            order(.evict(memberID: stalled.id), at: now, into: &actions)
            return
        }
        if isProbeDue { order(.probe, at: now, into: &actions) }
    }

    mutating func handleObservation(
        _ observation: Observation, at now: Now, into actions: inout [ClusterAction]
    ) {
        guard case .running(let cluster, let role) = stage else { return }
        var bounded = observation
        bounded.members = observation.members.prefix(EtcdPlan.memberLimit)
            .sorted { ($0.name, $0.id) < ($1.name, $1.id) }
        bounded.agents = (observation.agents + observation.clients.compactMap { agent(of: $0) })
            .prefix(EtcdPlan.agentLimit)
            .sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        // A server that was an agent before may still be registered as one.
        let names = Set(bounded.members.filter(\.isStarted).map(\.name))
        bounded.agents.removeAll { names.contains($0.name) }
        bounded.clients = []
        if bounded != observed.last { observed.changedAt = now.boot }
        observed.last = bounded
        observed.failures = 0
        observed.lastResponseAt = now.boot
        let known = observed.incomplete
        observed.incomplete = bounded.members.filter { $0.isLearner || !$0.isStarted }
            .map { member in
                let since = known.first { $0.id == member.id }?.since ?? now.boot
                return .init(id: member.id, since: since, isStarted: member.isStarted)
            }
        observed.scheduleProbe(at: now.boot)
        publishFacts(cluster, role, into: &actions)
    }

    /// Maps a datastore client to its node; `nil` for machines outside the mesh.
    private func agent(of client: DatastoreClient) -> ClusterAgent? {
        let known = peers.values.filter { peer in
            peer.isAtAddress(client.ipv4, of: client.name)
                || datastoreName(of: peer) == client.name
        }
        // A revoked node is identified by the role fact that it published earlier.
        let former = roleFacts.filter { peers[$0.key] == nil && $0.value.name == client.name }
        return (known.map(\.id).min() ?? former.keys.min())
            .map { ClusterAgent(name: client.name, node: $0) }
    }

    /// Whether the local datastore responded recently.
    func answers(at now: BootInstant) -> Bool {
        guard observed.last?.isHealthy ?? true else { return false }
        // An admission delays the probe, which is not a sign of failure.
        guard observed.failures > 0 || pending?.command == .probe else { return true }
        return observed.lastResponseAt.map { now - $0 <= ClusterTiming.silenceLimit } ?? false
    }

    mutating func handleProbeFailure(
        _ reason: String, at now: Now, into actions: inout [ClusterAction]
    ) {
        guard case .running(let cluster, let role) = stage else { return }
        observed.failures = min(observed.failures + 1, ClusterTiming.probeFailureLimit)
        observed.scheduleProbe(at: now.boot)
        lastErrorMessage = reason
        guard observed.failures == ClusterTiming.probeFailureLimit || !answers(at: now.boot)
        else { return }
        observed.last?.isHealthy = false
        publishFacts(cluster, role, into: &actions)
    }

    private mutating func publishFacts(
        _ cluster: ClusterIdentity, _ role: DatastoreRole, into actions: inout [ClusterAction]
    ) {
        let isHealthy = observed.last?.isHealthy ?? false
        if isHealthy { lastErrorMessage = "" }
        let fact = RoleFact(cluster: cluster, role: role, isReady: isServing, name: ownName)
        // The ledger can return an entry that another run of this identity wrote.
        if let stored = roleFacts[configuration.node], stored != fact {
            published[ClusterFactKey.role] = nil
        }
        publish(ClusterFactKey.role, fact.encoded, into: &actions)
        if role == .server, isHealthy, let members = observed.last?.members {
            let list = MemberListFact(cluster: cluster, members: members)
            publish(ClusterFactKey.members, list.encoded, into: &actions)
        }
    }

    /// Publishes that this node is no longer ready.
    mutating func publishNotReady(into actions: inout [ClusterAction]) {
        // A fact from a previous run stays in effect until it is overwritten.
        let known =
            published[ClusterFactKey.role].flatMap { try? RoleFact(decoding: $0) }
            ?? roleFacts[configuration.node]
        guard var fact = known else { return }
        fact.isReady = false
        publish(ClusterFactKey.role, fact.encoded, into: &actions)
    }

    mutating func publish(
        _ key: String, _ value: [UInt8], into actions: inout [ClusterAction]
    ) {
        guard published[key] != value else { return }
        published[key] = value
        actions.append(.publish(key: key, value: value))
    }
}
