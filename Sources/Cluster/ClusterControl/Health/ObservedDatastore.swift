import ClusterModel
import MeshBase

/// The latest probe results of the local datastore.
struct ObservedDatastore: Hashable, Sendable {
    var probeAt: BootInstant?
    var last: Observation?
    var changedAt: BootInstant?
    var failures = 0
    /// When the datastore last responded or started successfully.
    var lastResponseAt: BootInstant?
    /// When the latest probe began.
    var probeStartedAt: BootInstant?
    /// When the probe that returned ``last`` began. The datastore worked at some time after that.
    private(set) var workedAfter: BootInstant?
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

    mutating func record(_ observation: Observation, mesh: MeshView, at now: BootInstant) {
        var bounded = observation
        bounded.members = observation.members.prefix(EtcdPlan.memberLimit)
            .sorted { ($0.name, $0.id) < ($1.name, $1.id) }
        bounded.agents =
            (observation.agents + observation.clients.compactMap { mesh.agent(of: $0) })
            .prefix(EtcdPlan.agentLimit)
            .sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        // A server that was an agent before may still be registered as one.
        let names = Set(bounded.members.filter(\.isStarted).map(\.name))
        bounded.agents.removeAll { names.contains($0.name) }
        bounded.clients = observation.clients.prefix(EtcdPlan.agentLimit).sorted {
            $0.name < $1.name
        }
        if bounded != last { changedAt = now }
        last = bounded
        failures = 0
        lastResponseAt = now
        workedAfter = probeStartedAt
        let known = incomplete
        incomplete = bounded.members.filter { !$0.isVoter }
            .map { member in
                let since = known.first { $0.id == member.id }?.since ?? now
                return .init(id: member.id, since: since, isStarted: member.isStarted)
            }
        scheduleProbe(at: now)
    }

    /// Counts a failed probe. Returns whether the datastore counts as unhealthy.
    mutating func recordFailure(at now: BootInstant) -> Bool {
        failures = min(failures + 1, ClusterTiming.probeFailureLimit)
        scheduleProbe(at: now)
        guard
            failures == ClusterTiming.probeFailureLimit || !isResponsive(isProbing: false, at: now)
        else { return false }
        last?.isHealthy = false
        return true
    }

    /// Whether the local datastore responded recently.
    func isResponsive(isProbing: Bool, at now: BootInstant) -> Bool {
        guard last?.isHealthy ?? true else { return false }
        // An admission delays the probe, which is not a sign of failure.
        guard failures > 0 || isProbing else { return true }
        return lastResponseAt.map { now - $0 <= ClusterTiming.silenceLimit } ?? false
    }

    func isStalled(_ member: DatastoreMember, at now: BootInstant) -> Bool {
        incomplete.contains {
            $0.id == member.id && now - $0.since >= ClusterTiming.slowMemberLimit
        }
    }
}
