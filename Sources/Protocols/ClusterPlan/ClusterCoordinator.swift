import Cryptography
import MeshBase
import NetAddress

/// A state machine without I/O that bootstraps, joins and monitors one node's datastore.
///
/// Inputs come from bootstrap consensus (`foundingChanged`), the mesh (`membershipChanged`,
/// `factChanged`), other coordinators (`receive`) and the host (`hostReported`). Each input updates
/// the state; ``advance(at:random:into:)`` then reconciles the desired and actual state and issues
/// at most one command. The design is level-triggered, so a lost event only causes a delay.
///
///     inspecting -> empty -> founding -> running (founder)
///                        \-> requesting -> starting -> running (joined) <-> restarting
///     any -> archivingData -> empty
///     running -> leaving -> retired
///     running, restarting -> leaving -> archivingData (to rejoin)
///
/// The founder discloses nothing that lets another machine join (CA, address, grant) before `ready`
/// is certified: only `running` servers of the certified cluster serve requests and publish facts.
package struct ClusterCoordinator: Sendable {
    package let configuration: ClusterConfiguration

    var founding = FoundingSummary(phase: .none)
    /// All nodes of the mesh. The caller bounds the count.
    var peers: [NodeID: ClusterPeer] = [:]
    /// At most one per peer.
    var livenessPeriods: [NodeID: LivenessPeriod] = [:]
    /// One small fact per owner; the ledger bounds the owners.
    var roleFacts: [NodeID: RoleFact] = [:]
    var memberFacts: [NodeID: MemberListFact] = [:]
    /// The role preference and join obstacle that each node published.
    var joinStatuses: [NodeID: ClusterJoinStatus] = [:]
    var conflictAlarms = RateLimit()
    /// The CA hash of each node's datastore that this mesh did not bootstrap.
    var conflicts: [NodeID: Bytes32] = [:]
    var stage = Stage.inspecting
    var pending: PendingCommand?
    var admissions = AdmissionQueue()
    var observed = ObservedDatastore()
    var outage: Outage?
    /// What was published last, so that only changes are published.
    var published: [String: [UInt8]] = [:]
    var notBefore: BootInstant?
    /// When this run started. Peers may be undiscovered shortly afterward.
    var startedAt: BootInstant?
    /// Consecutive failures to start as a new member.
    var startFailures = 0
    /// The generation in which older data was last archived.
    var archivedInGeneration: UInt32 = 0
    /// When this machine began waiting to join the certified cluster.
    var waitingToJoinSince: BootInstant?
    /// When the published join status next changes without any input.
    var joinStatusDue: BootInstant?
    /// When this agent became the candidate to replace a missing server.
    var promotionCandidateSince: BootInstant?
    /// Whether this former agent is rejoining as a server.
    var isBeingPromoted = false
    /// The most recent error message.
    var lastErrorMessage = ""

    package init(configuration: ClusterConfiguration) {
        self.configuration = configuration
    }

    /// Whether this node participates in the cluster.
    package var isParticipating: Bool {
        configuration.kind != .none && configuration.role != .none
    }

    // MARK: - Inputs

    /// Handles a change in bootstrap consensus. May be called with an unchanged summary.
    package mutating func foundingChanged(
        _ summary: FoundingSummary, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        if summary.generation > founding.generation {
            // Reset the backoff, because this node may be the founder of the new generation.
            startFailures = 0
            notBefore = nil
        }
        founding = summary
        step(at: now, random: &random, into: &actions)
    }

    /// Replaces the list of known nodes, which includes this one.
    package mutating func membershipChanged(
        _ list: [ClusterPeer], at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        peers = Dictionary(list.map { ($0.id, $0) }, uniquingKeysWith: { _, last in last })
        updateLivenessPeriods(at: now.boot)
        step(at: now, random: &random, into: &actions)
    }

    /// Handles a change in the ledger bucket `cluster`. `value` is `nil` for a deleted entry.
    package mutating func factChanged(
        owner: NodeID, key: String, value: [UInt8]?, at now: Now,
        random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        do throws(DecodingFailure) {
            switch key {
            case ClusterFactKey.role:
                roleFacts[owner] = try value.map { bytes throws(DecodingFailure) in
                    try RoleFact(decoding: bytes)
                }
            case ClusterFactKey.members:
                memberFacts[owner] = try value.map { bytes throws(DecodingFailure) in
                    try MemberListFact(decoding: bytes)
                }
            case ClusterFactKey.standing:
                joinStatuses[owner] = try value.map { bytes throws(DecodingFailure) in
                    try ClusterJoinStatus(decoding: bytes)
                }
            case ClusterFactKey.conflict:
                try handleConflict(owner, value, at: now.boot, into: &actions)
            default:
                return
            }
        } catch {
            actions.append(.dropped(.malformed))
            return
        }
        step(at: now, random: &random, into: &actions)
    }

    /// Handles a join protocol message. The tunnel has authenticated `sender`.
    package mutating func receive(
        _ message: [UInt8], from sender: NodeID, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        guard let message = try? JoinMessage(decoding: message) else {
            actions.append(.dropped(.malformed))
            return
        }
        guard isParticipating else {
            actions.append(.dropped(.notTakingPart))
            return
        }
        guard sender != configuration.node, let peer = peers[sender] else {
            actions.append(.dropped(.unknownSender))
            return
        }
        let refusal: ClusterDropReason? =
            switch message {
            case .request(let request): take(request, from: peer, at: now, into: &actions)
            case .part(let part): take(part, from: sender)
            case .wait(let nonce, let reason):
                handleWait(nonce, reason, from: sender, at: now, random: &random)
            case .refusal(let nonce, let reason):
                handleRejection(nonce, reason, from: sender, at: now, random: &random)
            case .confirm(let nonce, let memberID):
                handleConfirm(nonce, memberID, from: sender, at: now, random: &random)
            case .leave(let nonce): handleLeave(nonce, from: peer, into: &actions)
            case .left(let nonce): handleLeft(nonce, from: sender)
            }
        if let refusal {
            actions.append(.dropped(refusal))
            return
        }
        step(at: now, random: &random, into: &actions)
    }

    /// Handles expired timers.
    package mutating func timeout(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        step(at: now, random: &random, into: &actions)
    }

    /// Runs after every input.
    mutating func step(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        advance(at: now, random: &random, into: &actions)
        promoteIfDue(at: now, random: &random, into: &actions)
        updateReadiness(at: now.boot, into: &actions)
        publishJoinStatus(at: now, into: &actions)
    }

    /// When to call `timeout` next; `nil` if no timer is pending. Read it once after `init`.
    package var deadline: BootInstant? {
        guard isParticipating else { return nil }
        if case .inspecting = stage, pending == nil { return notBefore ?? .zero }
        var next = earlier(notBefore, pending?.expires)
        if case .founding(let run) = stage, founding.readyCluster == nil {
            next = earlier(next, run.deadline)
        }
        if case .requesting(let attempt) = stage {
            next = earlier(next, attempt.sendAt)
            if attempt.target != nil { next = earlier(next, attempt.giveUpAt) }
        }
        if case .leaving(let departure) = stage, pending == nil {
            next = earlier(next, departure.sendAt)
            if departure.target != nil { next = earlier(next, departure.giveUpAt) }
        }
        if case .running = stage, pending == nil { next = earlier(next, observed.probeAt) }
        if case .halted(let cluster) = stage, pending == nil, notBefore == nil,
            founding.readyCluster == cluster
        {
            next = earlier(next, startedAt.map { $0 + ClusterTiming.discoveryPeriod })
        }
        return earlier(earlier(next, joinStatusDue), admissions.expiry)
    }
}

// MARK: - State

extension ClusterCoordinator {
    enum Stage: Hashable, Sendable {
        /// The local disk has not been inspected yet.
        case inspecting
        /// No datastore is on this machine.
        case empty
        /// This node owns the claim, and its datastore is starting or awaiting the certificate.
        case founding(FoundingRun)
        /// Uncertified bootstrap data is on disk, and the datastore is stopped.
        case halted(ClusterIdentity)
        case requesting(JoinAttempt)
        /// The host is starting the datastore from the grant.
        case starting(ClusterIdentity, DatastoreRole)
        case restarting(ClusterIdentity, DatastoreRole)
        case running(ClusterIdentity, DatastoreRole)
        case archivingData(generation: UInt32, reason: String)
        case leaving(LeaveAttempt)
        case retired
        case alarmed(String)
    }

    struct FoundingRun: Hashable, Sendable {
        var generation: UInt32
        /// The datastore must not run past it without a certificate.
        var deadline: BootInstant
        /// Present once the datastore is healthy.
        var cluster: ClusterIdentity?
        var facts = GenesisFacts()
    }

    struct PendingCommand: Hashable, Sendable {
        var command: HostCommand
        /// Keeps a hung executor from blocking the node forever.
        var expires: BootInstant
    }
}

/// The coordinator's timeouts and intervals.
enum ClusterTiming {
    /// Longer than any command: bootstrap and join time out by themselves after two minutes.
    static let commandLimit = Duration.seconds(180)
    /// The retransmission interval: a few round trips on a slow path.
    static let requestInterval = Duration.seconds(2)
    /// How long to wait for a server's response before trying the next server.
    static let joinResponseTimeout = Duration.seconds(10)
    /// The datastore rejects a second membership change for about five seconds after the first.
    static let retryRange = Duration.seconds(1)...Duration.seconds(5)
    /// Waiting for a server slot is not urgent.
    static let fullRetryRange = Duration.seconds(20)...Duration.seconds(40)
    /// Applies while the membership is changing.
    static let busyProbeInterval = Duration.seconds(2)
    /// A probe spawns two short processes, which is negligible at this rate.
    static let idleProbeInterval = Duration.seconds(10)
    /// How long after the last change the short interval applies.
    static let idleProbeDelay = Duration.seconds(60)
    /// Tolerates an occasional lost probe.
    static let probeFailureLimit = 3
    /// One idle probe interval plus a healthy datastore's response time. Peers learn of a failure
    /// within 15 s.
    static let silenceLimit = Duration.seconds(12)
    /// Matches the time after which K3s evicts a stalled learner.
    static let stalledMemberLimit = Duration.seconds(300)
    /// Matches the joiner's own timeout, after which the member is abandoned.
    static let unstartedMemberLimit = Duration.seconds(120)
    /// A removal may have to wait for a leader election.
    static let leaveResponseTimeout = Duration.seconds(40)
    /// Enough time to discover a ready server, if one exists.
    static let serverSearchLimit = Duration.seconds(15)
    /// Servers are admitted one at a time, and each takes about a minute.
    static let postponementLimit = Duration.seconds(180)
    /// Enough time for a joiner to start and catch up, even on a slow disk.
    static let slowMemberLimit = Duration.seconds(60)
    /// Lets a reinstalled or replaced server reclaim its slot before an agent is promoted.
    static let promotionDelay = Duration.seconds(120)
    static let restartRange = Duration.seconds(1)...Duration.seconds(5)
    /// The fourth consecutive failure backs off for longer than an unstarted member may hold the
    /// join slot, so other joiners get a turn.
    static let startBackoffFactor = 4
    static let startBackoffLimit = Duration.seconds(300)
    /// An agent holds no slot, so it can retry sooner.
    static let agentBackoffLimit = Duration.seconds(20)
    /// 5 s * 4^4 is past the limit.
    static let startFailureLimit = 5
    static let foundingRetry = Duration.seconds(5)
    /// Enough time for reachable peers to discover each other and sync their ledgers.
    static let discoveryPeriod = Duration.seconds(10)
    /// Enough time for machines powered on together to boot and start their datastores.
    static let bootLimit = Duration.seconds(180)
    /// Enough time for the mesh to detect a dead node, even on a busy machine.
    static let detectionLimit = Duration.seconds(60)
    /// One exit may be a `kill`, and a second may follow from the first.
    static let crashLoopCount = 3
    /// Enough time after startup to refresh stored facts and detect a cloned identity.
    static let rejoinDelay = Duration.seconds(15)
    /// Grants can be short-lived because a joiner retransmits every two seconds.
    static let grantLifetime = Duration.seconds(120)
}
