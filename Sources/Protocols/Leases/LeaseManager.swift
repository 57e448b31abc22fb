import MeshBase
import Voting

/// Leases with fencing numbers, decided by a majority of certified voters after the bootstrap.
///
/// 1. Voters: initially the founder, then changed one at a time (LeaseManager+Voters).
/// 2. Campaign: query the holder. If the lease appears free, write the next number with this
///    session as its holder in a CASPaxos round (LeaseManager+Sessions, +Rounds).
/// 3. Hold: repeatedly collect a majority of grants under a fresh nonce. The deadline is measured
///    from the request, and the holder must stop its work by then.
/// 4. Vote: reject later numbers while a hold lasts (LeaseManager+Voting).
///
/// Each number goes to one session, numbers only increase, and a later number is chosen only after
/// every hold on an earlier one has expired. See docs/development/protocols/leases.md.
package struct LeaseManager: Sendable {
    package let configuration: LeaseConfiguration
    /// Makes the queries for voter changes rare, because they would cross an uplink.
    package var areServersRemote: Bool = false
    let signer: any VoteSigner
    var record: LeaseRecord?
    var chain: VoterChain?
    /// Whether a later release wrote the stored state, which must then not be overwritten.
    private let hasNewerStoredState: Bool
    /// This voter grants no new number until then, because it cannot know the holds granted before.
    private(set) var startBarrier: BootInstant
    var latest: BootInstant

    // Voting
    var holds: [String: Hold] = [:]
    /// When this node learned the current voter set.
    var votersSince: BootInstant
    /// When the holds that this voter granted under earlier voter sets have all expired.
    var earlierHoldsEnd: BootInstant = .zero
    var requestLimits = LeaseRequestLimits()
    var queues: LeaseQueues = LeaseQueues()

    // Sessions and rounds
    /// This node's sessions by lease name, in arrival order.
    var sessions: [String: [Session]] = [:]
    var rounds: [LeaseMessage.Key: Round] = [:]
    var highestRound: UInt32 = 0
    /// Leases that must be rewritten before the voters may change.
    var unsettled: Set<String> = []

    // Voters
    var voterPreferences = VoterPreferences()

    struct Hold: Hashable, Sendable {
        var number: UInt64
        var until: BootInstant
    }

    /// 256 names, and a few sessions of this node for one of them.
    static let sessionLimit = 256

    /// - Parameters:
    ///   - record: the bytes of the last ``LeaseAction/persist(_:)``.
    ///   - voters: the bytes of the last ``LeaseAction/persistVoters(_:)``.
    package init(
        configuration: LeaseConfiguration, record: [UInt8]?, voters: [UInt8]?,
        at now: BootInstant, signer: any VoteSigner
    ) {
        var configuration = configuration
        self.record = record.flatMap { try? LeaseRecord(decoding: $0) }
        chain = voters.flatMap { try? VoterChain(decoding: $0) }
        hasNewerStoredState =
            record?.first ?? 0 > LeaseRecord.layoutVersion
            || voters?.first ?? 0 > VoterChain.layoutVersion
        // Unreadable state means lost votes, so never vote again under this identity.
        if record != nil, self.record == nil { configuration.mayVote = false }
        if voters != nil, chain == nil { configuration.mayVote = false }
        // The record is persisted before the voter list, so a missing record was lost.
        if let chain, self.record == nil, !configuration.rules.persistsVotes {
            self.record = LeaseRecord(generation: chain.generation)
        }
        self.configuration = configuration
        self.signer = signer
        latest = now
        votersSince = now
        // A node stores a record before it votes, so a node without one has granted no hold.
        let mayHaveGranted = (record != nil || voters != nil) && configuration.rules.waitsAfterStart
        startBarrier = mayHaveGranted ? now + configuration.timing.hold * 2 : now
    }

    var node: NodeID { configuration.node }
    var timing: LeaseTiming { configuration.timing }
    var rules: LeaseRules { configuration.rules }
    var epoch: UInt32 { chain?.epoch ?? 0 }
    var quorum: Int { chain?.quorum ?? .max }
    package var voters: [NodeID] { chain?.members ?? [] }
    /// 0 until a cluster is ready.
    package var generation: UInt32 { chain?.generation ?? 0 }
    package var voterEpoch: UInt32 { epoch }
    /// The used parts of two limits of a generation. Only a voter knows the names.
    package var namePercent: Int {
        isVoter ? (record?.slots.count ?? 0) * 100 / LeaseRecord.nameLimit : 0
    }
    package var changePercent: Int { (chain?.links.count ?? 0) * 100 / CertifiedVoters.chainLimit }

    func hasQuorum(without excluded: Set<NodeID>) -> Bool {
        voters.count { !excluded.contains($0) } >= quorum
    }

    /// Starts a generation once its cluster is ready, with the founder as the first voter.
    ///
    /// - Parameter isAppointed: whether the owner key began the generation without a wait, so that
    ///   a holder of the previous one may still be running.
    /// - Parameter isKept: whether an operator chose this founder's cluster after a split brain. The
    ///   voters and votes of another founder in the same generation are then discarded.
    package mutating func founded(
        generation: UInt32, founder: NodeID, isAppointed: Bool = false, isKept: Bool = false,
        _ context: inout LeaseContext
    ) {
        let hasRival = isKept && self.generation == generation && chain?.founder != founder
        // On a full disk, the record can be ahead of the stored chain.
        guard self.generation < generation || hasRival, record?.generation ?? 0 <= generation
        else { return }
        chain = VoterChain(generation: generation, founder: founder)
        // If only the voter list was lost, this generation's votes remain valid.
        if record?.generation != generation || hasRival {
            record = LeaseRecord(generation: generation)
        }
        holds = [:]
        queues = LeaseQueues()
        rounds = [:]
        unsettled = []
        sessions = sessions.mapValues { $0.map { $0.withoutNumber(at: context.now) } }
        // These voters are new, so no hold has been granted under them.
        votersSince = context.now
        earlierHoldsEnd = .zero
        if isAppointed || hasRival { startBarrier = context.now + timing.hold * 2 }
        // The order matters: see `init`.
        persist(&context)
        persistVoters(&context)
        context.act(.votersChanged(epoch: epoch, voters))
        advance(&context)
    }

    /// Handles a message from `peer`, which the tunnel has authenticated.
    package mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, _ context: inout LeaseContext
    ) {
        guard let message = try? LeaseMessage(decoding: bytes) else {
            context.act(.dropped(.malformed))
            return
        }
        guard let chain, message.generation == chain.generation else {
            context.act(.dropped(.noCluster))
            return
        }
        switch message.body {
        case .want:
            sendLinks(after: message.epoch, to: peer, &context)
            // Nobody queries a former server, although it may be the only one that knows a change.
            if message.epoch > epoch { send(.want, to: peer, &context) }
            return
        case .voters(let link): receive(link, from: peer, &context)
        case _ where message.epoch < epoch:
            context.act(.dropped(.otherEpoch))
            return sendLinks(after: message.epoch, to: peer, &context)
        case _ where message.epoch > epoch:
            context.act(.dropped(.otherEpoch))
            return send(.want, to: peer, &context)
        case .query, .prepare, .accept, .hold, .settled:
            handleWithinLimits(message.body, from: peer, &context)
        case .seen, .promise, .accepted, .refusal, .holdGrant, .holdRefusal:
            if voters.contains(peer) {
                take(message.body, from: peer, &context)
            } else {
                context.act(.dropped(.notAVoter))
            }
        }
        advance(&context)
    }

    package mutating func timeout(_ context: inout LeaseContext) {
        advance(&context)
    }

    /// When to call ``timeout(_:)`` next.
    package var deadline: BootInstant? {
        guard chain != nil else { return nil }
        var next: BootInstant?
        for round in rounds.values { next = earlier(next, min(round.resendAt, round.endsAt)) }
        for session in sessions.values.joined() { next = earlier(next, session.nextStep) }
        return earlier(earlier(next, nextVoterStep), voterQueryDue)
    }

    mutating func advance(_ context: inout LeaseContext) {
        latest = context.now
        guard chain != nil else { return }
        stepRounds(&context)
        for name in sessions.keys.sorted() {
            stepSessions(name, &context)
        }
        stepVoters(&context)
        stepVoterQuery(&context)
    }

    mutating func persist(_ context: inout LeaseContext) {
        guard let record, rules.persistsVotes, !hasNewerStoredState else { return }
        context.act(.persist(record.encoded))
    }

    func persistVoters(_ context: inout LeaseContext) {
        if let chain, !hasNewerStoredState { context.act(.persistVoters(chain.encoded)) }
    }

    func send(_ body: LeaseMessage.Body, to peer: NodeID, _ context: inout LeaseContext) {
        guard let chain else { return }
        let message = LeaseMessage(generation: chain.generation, epoch: chain.epoch, body: body)
        context.act(.send(to: peer, message.encode()))
    }

    /// Sends to every voter but this node.
    func sendVoters(_ body: LeaseMessage.Body, _ context: inout LeaseContext) {
        for voter in voters where voter != node { send(body, to: voter, &context) }
    }
}
