import MeshBase

/// The startup configuration of bootstrap consensus.
package struct BootstrapConfiguration: Sendable {
    /// 16 bytes.
    package var meshID: [UInt8]
    /// From the token. Without a policy, the node does not bootstrap.
    package var policy: BootstrapPolicy?
    package var node: NodeID
    /// The public key of the mesh's owner, which verifies resets and choices.
    package var root: NodeID?
    /// The SHA-256 hashes of the resets and choices of previous owners that still count.
    var keptOrders: Set<Bytes32> = []
    /// This node's certificate has the voter bit.
    package var isVoter: Bool
    /// The token allows this node to become a voter when the bootstrap needs one.
    package var mayBecomeVoter = false
    /// The machine runs no datastore, so it does not wait for a bootstrap.
    package var isBystander: Bool = false
    /// The policy comes from this machine's configuration, because the token is edgevpn's.
    package var hasLocalPolicy: Bool = false
    /// This agent may become a voter on request; see BootstrapElection+Witnesses.
    package var mayWitness: Bool = false
    /// The machine has `role: server`, so it precedes the other possible founders.
    package var mustServe: Bool = false
    /// The caller reports the ``ClusterStake``. Otherwise every order is followed at once.
    package var holdsOrders: Bool = false
    /// The state directory survives a power cut.
    package var isDurable: Bool
    /// A datastore is configured, and the role allows this node to bootstrap it.
    package var mayFound: Bool
    /// This machine already has datastore data.
    package var hasLocalData: Bool
    /// The store has a record but cannot read it.
    package var hasLostVotes: Bool
    package var timing: BootstrapTiming
    /// Only the simulator imports this SPI, so no other module can disable a rule.
    @_spi(Simulation) public var rules: BootstrapRules = BootstrapRules()

    package init(
        meshID: [UInt8], policy: BootstrapPolicy?, node: NodeID, isVoter: Bool, isDurable: Bool,
        mayFound: Bool, hasLocalData: Bool, hasLostVotes: Bool = false, root: NodeID? = nil,
        timing: BootstrapTiming = BootstrapTiming()
    ) {
        self.meshID = meshID
        self.policy = policy
        self.node = node
        self.root = root
        self.isVoter = isVoter
        self.isDurable = isDurable
        self.mayFound = mayFound
        self.hasLocalData = hasLocalData
        self.hasLostVotes = hasLostVotes
        self.timing = timing
    }
}

/// Timeouts and intervals. No value can cause a split brain: a voter honors twice the owner's
/// ``hold`` or twice its own, whichever is longer.
package struct BootstrapTiming: Hashable, Sendable {
    /// L: how long an owner may run an uncertified datastore after requesting holds. Voters reject
    /// `abandoned` for 2L, which tolerates 50% clock drift.
    package var hold: Duration = .seconds(600)
    /// How long to wait for all T voters before proposing with q.
    package var observation: Duration = .seconds(10)
    /// The probe interval while nothing is decided.
    package var probeInterval: Duration = .seconds(1)
    /// The probe interval when nothing is urgent.
    package var slowProbeInterval: Duration = .seconds(5)
    /// The probe interval of a bystander that knows of no bootstrap. Many meshes never have one.
    package var idleProbeInterval: Duration = .seconds(3_600)
    /// A voter whose last status is older than this counts as unresponsive.
    package var statusLifetime: Duration = .seconds(15)
    /// How long to wait for a node that was seen and has become unreachable.
    package var absence: Duration = .seconds(60)
    /// Discovery counts as complete when no new node has appeared for this long.
    package var settling: Duration = .milliseconds(700)
    /// The delay between proposals of consecutive rendezvous ranks.
    package var rankDelay: Duration = .seconds(2)
    /// The retransmission interval for requests.
    package var resendInterval: Duration = .milliseconds(500)
    /// The timeout after which a proposal or hold request restarts.
    package var attempt: Duration = .seconds(5)
    /// The longest pause between two attempts.
    package var backoffLimit: Duration = .seconds(16)

    package init() {}
}

/// Switches that disable individual safety rules, to check that the simulator detects each
/// omission. A node always uses the defaults; see ``BootstrapConfiguration/rules``.
package struct BootstrapRules: Hashable, Sendable {
    /// Added to the quorum.
    package var quorumOffset = 0
    /// Votes are durable before they are sent.
    package var persistsVotes = true
    /// An acceptor rejects ballots below its promise.
    package var keepsPromises = true
    /// A proposer adopts the accepted value with the highest ballot.
    package var adoptsAcceptedValues = true
    /// A proposer stops when two values were accepted under one ballot.
    package var detectsConflictingValues = true
    /// A new generation requires the previous one's abandonment certificate.
    package var requiresAbandonment = true
    /// A voter rejects `abandoned` while its hold lasts.
    package var honorsHolds = true
    /// A restarted voter assumes that it granted a hold just before the restart.
    package var waitsAfterStart = true
    /// An owner stops its datastore when its deadline passes.
    package var obeysDeadline = true
    /// Nodes with the bootstrap token become voters only if the policy has room for them.
    package var choosesVoters = true
    /// A proposer computes its quorum from all voters listed in the promises.
    package var countsKnownVoters = true
    /// A node stops on a violated invariant. The simulator disables this to observe the result.
    package var checksInvariants = true

    package init() {}
}

/// A side effect that bootstrap consensus requests. The caller executes actions in order.
package enum BootstrapAction: Hashable, Sendable {
    /// The whole ``BootstrapRecord``. It must be durable before any later action of the same list.
    case persist([UInt8])
    /// At most 1,200 bytes. May be lost, duplicated or reordered.
    case send(to: NodeID, [UInt8])
    /// Start the datastore, either empty or with this generation's data. Unless ready is decided
    /// first, it must stop by `deadline`, even if the daemon dies.
    case startDatastore(generation: UInt32, deadline: BootInstant)
    /// Stop the datastore at once; its data stays.
    case stopDatastore(reason: String)
    /// Stop the datastore and rename its data, never delete it; then call
    /// ``BootstrapElection/datastoreFenced(_:)``.
    case fenceDatastore(generation: UInt32)
    /// This node is now a voter: issue, persist and advertise a certificate with the voter bit.
    case becomeVoter
    /// A register is decided; publish the proof.
    case decided(DecisionCertificate)
    /// A reset voided every earlier generation; publish it.
    case reset(BootstrapReset)
    /// An operator chose between two clusters; publish the choice and republish the certificates.
    case choice(SplitBrainChoice)
    /// The owner made an appointment; publish it and read the published certificates again.
    case appointed(Appointment)
    /// The owner listed the clusters that another replaces; publish that and read the published
    /// orders and certificates again.
    case superseded(Supersession)
    /// Publish this server's objection, or that it has none.
    case objection(Objection?)
    /// A vote comes from a node whose membership certificate is unknown. Look it up and call
    /// ``BootstrapElection/voterSeen(_:_:)``.
    case voterUnknown(NodeID)
    /// A safety assumption is violated and needs an operator.
    case alarm(BootstrapAlarmCause, String)
    case dropped(BootstrapDropReason)
}

package typealias BootstrapContext = CoreContext<BootInstant, BootstrapAction>

/// Which safety assumption is violated.
package enum BootstrapAlarmCause: Hashable, Sendable {
    case ballotsExhausted
    /// Voters accepted two values under one ballot. Only a reset is sure to resolve this.
    case conflictingValues
    /// A proposer sent this voter two values in one ballot.
    case conflictingProposals
    case conflictingCertificates
    case tooManyVoters
    case foreignPolicy
}

/// Why a message had no effect.
package enum BootstrapDropReason: Hashable, Sendable {
    case malformed(DecodingFailure)
    case badSignature
    /// The sender uses a different policy.
    case foreignPolicy
    /// This node has no bootstrap policy.
    case noPolicy
    /// The sender is not known as a voter.
    case notAVoter
    /// This node does not vote.
    case notVoting
    /// The generation or ballot is obsolete.
    case stale
    /// The message depends on a certificate that this node does not have yet.
    case ahead
    /// The message violates the register's rules.
    case forbidden
    /// The signature on a vote is invalid.
    case badVote
}

/// Why an operator's command was rejected.
package struct BootstrapCommandError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    init(_ description: String) {
        self.description = description
    }
}

/// The bootstrap status, for the CLI, the coordinator and the API.
package struct BootstrapView: Hashable, Sendable {
    package enum Phase: String, Hashable, Sendable {
        /// No datastore is configured and nothing is decided.
        case none
        /// This node cannot bootstrap; ``BootstrapView/reason`` suggests a fix.
        case refused
        /// Too few voters are responding, or it is another node's turn.
        case waiting
        /// A claim is being decided, or its owner is collecting holds.
        case claiming
        /// The owner is starting its datastore.
        case starting
        /// Ready is certified: the cluster exists.
        case ready
        /// This node's datastore is stopped: its deadline passed or its claim was abandoned.
        case fenced
        /// A safety assumption is violated; this node neither votes nor bootstraps.
        case alarm
    }

    package var phase: Phase
    package var generation: UInt32
    /// The owner in the certified claim or outcome.
    package var owner: NodeID?
    package var isOwner: Bool
    /// All voter identities ever seen, including this node.
    package var votersSeen: [NodeID]
    /// Every known voter with its last status, sorted, including this node.
    package var voters: [VoterView]
    /// The number of responsive voters, including this node.
    package var answering: Int
    /// The number of responsive voters and candidates.
    package var present: Int
    /// 0 without a policy.
    package var quorum: Int
    /// A human-readable status.
    package var reason: String
    /// While `starting` on the owner: the datastore must not run past it.
    package var startDeadline: BootInstant?
    package var claimCertificate: DecisionCertificate?
    package var readyCertificate: DecisionCertificate?
    /// The reset by which this generation began.
    package var reset: BootstrapReset?
    /// Present also when the cluster is ready.
    package var alarm: String?

    /// One voter as this node knows it.
    package struct VoterView: Hashable, Sendable {
        package var node: NodeID
        package var answers: Bool
        /// Whether it reports that it can be the founder.
        package var mayFound: Bool
        /// Whether it reports existing datastore data on its disk.
        package var hasLocalData: Bool
        /// The time since its last response; `nil` if there was none since this node started.
        package var silence: Duration?
    }

    /// When this node automatically takes over from the owner.
    package var takeoverDue: BootInstant?
    /// Why `cluster takeover` is impossible under this policy.
    package var takeoverProblem: String?
    /// Why this node cannot vote; `nil` if it can.
    package var votingProblem: String?
    /// The time since the owner's last message.
    package var timeSinceOwnerSeen: Duration?
    /// The nodes that may bootstrap a cluster under another policy.
    package var policyRivals: [NodeID]
    package var hasSplitBrain: Bool
    /// The agents that have offered to vote on request.
    package var witnesses: Set<NodeID>
    /// Whether an operator has run `cluster init` on this node.
    package var isInitRequested: Bool

    /// The contents of the ready certificate.
    package var ready: (owner: NodeID, caHash: Bytes32, facts: [UInt8])? {
        readyCertificate?.statement.value.ready
    }
}
