import MeshBase

/// The coordinator's timeouts and intervals.
package enum ClusterTiming {
    /// Longer than any command: bootstrap and join time out by themselves after two minutes.
    package static let commandLimit = Duration.seconds(180)
    /// The retransmission interval: a few round trips on a slow path.
    package static let requestInterval = Duration.seconds(2)
    /// How long to wait for a server's response before trying the next server.
    package static let joinResponseTimeout = Duration.seconds(10)
    /// Spreads the retries of machines that were powered on together.
    package static let retryRange = Duration.seconds(1)...Duration.seconds(5)
    /// The datastore rejects a second membership change for about five seconds after the first, and
    /// does not report when that time ends.
    package static let quickRetryRange = Duration.milliseconds(400)...Duration.milliseconds(800)
    /// About ten seconds, which covers one other join. A longer wait has another cause.
    package static let quickRetryLimit = 16
    /// Waiting for a server slot is not urgent.
    package static let fullRetryRange = Duration.seconds(20)...Duration.seconds(40)
    /// Applies while the membership is changing.
    package static let busyProbeInterval = Duration.seconds(2)
    /// A probe makes two or three requests, which is negligible at this rate.
    package static let idleProbeInterval = Duration.seconds(10)
    /// How long after the last change the short interval applies.
    package static let idleProbeDelay = Duration.seconds(60)
    /// Tolerates an occasional lost probe.
    package static let probeFailureLimit = 3
    /// One idle probe interval plus a healthy datastore's response time. Peers learn of a failure
    /// within 15 s.
    package static let silenceLimit = Duration.seconds(12)
    /// Matches the time after which K3s evicts a stalled learner.
    package static let stalledMemberLimit = Duration.seconds(300)
    /// Matches the joiner's own timeout, after which the member is abandoned.
    package static let unstartedMemberLimit = Duration.seconds(120)
    /// A removal may have to wait for a leader election.
    package static let leaveResponseTimeout = Duration.seconds(40)
    /// Enough time to discover a ready server, if one exists.
    package static let serverSearchLimit = Duration.seconds(15)
    /// Servers are admitted one at a time, and each takes about a minute.
    package static let postponementLimit = Duration.seconds(180)
    /// Enough time for a joiner to start and catch up, even on a slow disk.
    package static let slowMemberLimit = Duration.seconds(60)
    /// Lets a reinstalled or replaced server reclaim its slot before an agent is promoted.
    package static let promotionDelay = Duration.seconds(120)
    /// For the machine that a slot was freed for. The other agents learn of it in this time.
    package static let successionDelay: Duration = .seconds(10)
    package static let restartRange = Duration.seconds(1)...Duration.seconds(5)
    /// The fourth consecutive failure backs off for longer than an unstarted member may hold the
    /// join slot, so other joiners get a turn.
    package static let startBackoffFactor = 4
    package static let startBackoffLimit = Duration.seconds(300)
    /// An agent holds no slot, so it can retry sooner.
    package static let agentBackoffLimit = Duration.seconds(20)
    /// 5 s * 4^4 is past the limit.
    package static let startFailureLimit = 5
    package static let bootstrapRetry = Duration.seconds(5)
    /// Enough time for reachable peers to discover each other and sync their ledgers.
    package static let discoveryPeriod = Duration.seconds(10)
    /// Enough time for machines powered on together to boot and start their datastores.
    package static let bootLimit = Duration.seconds(180)
    /// Enough time for the mesh to detect a dead node, even on a busy machine.
    package static let detectionLimit = Duration.seconds(60)
    /// Machines that fail together are declared dead within this time of each other.
    package static let detectionSpread = Duration.seconds(5)
    /// One exit may be a `kill`, and a second may follow from the first.
    package static let crashLoopCount = 3
    /// Enough time after startup to refresh stored facts and detect a cloned identity.
    package static let rejoinDelay = Duration.seconds(15)
    /// Grants can be short-lived because a joiner retransmits every two seconds.
    package static let grantLifetime = Duration.seconds(120)
}
