import MeshBase
import Voting

/// This node's view of who should vote. It is only a hint; the current voters decide.
struct VoterPreferences: Hashable, Sendable {
    /// Live candidates, in order of preference.
    var candidates: [NodeID] = []
    /// When each absent voter became unreachable.
    var absent: [NodeID: BootInstant] = [:]
    /// Voters that are no longer servers.
    var demoted: [NodeID] = []
    var nextTry = BootInstant.zero
    /// When to next query a server for voter changes.
    var nextVoterQuery = BootInstant.zero
    /// The same, while the query can wait to save traffic.
    var nextRemoteQuery: BootInstant = .zero
}

extension LeaseManager {
    /// The live servers that may become voters, in order of preference.
    package var voterCandidates: [NodeID] { voterPreferences.candidates }

    /// Updates the voter candidates and peer liveness.
    ///
    /// - Parameters:
    ///   - candidates: ready servers with durable state, in order of preference.
    ///   - alive: all nodes that appear to be alive, including this one.
    ///   - demoted: voters that are no longer servers.
    package mutating func voterCandidatesChanged(
        candidates: [NodeID], alive: Set<NodeID>, demoted: [NodeID] = [],
        _ context: inout LeaseContext
    ) {
        guard chain != nil else { return }
        let known = voters + voterPreferences.candidates
        voterPreferences.candidates = Array(candidates.filter(alive.contains).prefix(64))
        // A new server is about to become a voter, and the voters notify only each other.
        if !voterPreferences.candidates.allSatisfy(known.contains) {
            voterPreferences.nextVoterQuery = min(
                voterPreferences.nextVoterQuery, context.now + timing.attempt)
        }
        voterPreferences.demoted = demoted
        for voter in voters {
            if alive.contains(voter) {
                voterPreferences.absent[voter] = nil
            } else if voterPreferences.absent[voter] == nil {
                voterPreferences.absent[voter] = context.now
            }
        }
        voterPreferences.absent = voterPreferences.absent.filter { voters.contains($0.key) }
        advance(&context)
    }

    /// The voter set that this node should propose; `nil` if no change is needed.
    private func wantedVoters(at now: BootInstant) -> [NodeID]? {
        // Only the first live voter proposes, to avoid competing proposals.
        guard isVoter, voters.first(where: { voterPreferences.absent[$0] == nil }) == node,
            let chain, !chain.isFull
        else { return nil }
        let members = chain.members
        let newcomer = voterPreferences.candidates.first { !members.contains($0) }
        if members.count < CertifiedVoters.memberLimit, let newcomer {
            return (members + [newcomer]).sorted()
        }
        // Removing one of an odd number leaves the quorum as it is. A server that is off every night
        // would only use up the chain.
        let isRemovalUseful =
            members.count.isMultiple(of: 2) || voterPreferences.absent.count > 1 || newcomer != nil
            || !voterPreferences.demoted.isEmpty
        let gone = members.first { member in
            voterPreferences.absent[member].map {
                isRemovalUseful && now >= $0 + timing.absence
                    || voterPreferences.demoted.contains(member)
            } ?? false
        }
        // While a voter is absent, the majority may need a demoted one.
        let demoted = voterPreferences.absent.isEmpty ? voterPreferences.demoted : []
        guard let removed = gone ?? members.last(where: demoted.contains), members.count > 1 else {
            return nil
        }
        return members.filter { $0 != removed }
    }

    /// The earliest time to accept `members` as the next voters. Their majorities might share no voter
    /// with a majority that granted a hold two sets before, so such holds must expire first.
    private func voterBarrier(for members: [NodeID]) -> BootInstant {
        guard rules.honorsHolds else { return .zero }
        // Servers can briefly disagree about a new server, and must not remove it again at once.
        let isRemoval = members.count < voters.count
        return max(isRemoval ? votersSince + timing.hold * 2 : earlierHoldsEnd, startBarrier)
    }

    var nextVoterStep: BootInstant? {
        guard isVoter else { return nil }
        var next: BootInstant?
        if let wanted = wantedVoters(at: latest) {
            next = max(voterBarrier(for: wanted), voterPreferences.nextTry)
        }
        for since in voterPreferences.absent.values where since + timing.absence > latest {
            next = earlier(next, since + timing.absence)
        }
        return next
    }

    mutating func stepVoters(_ context: inout LeaseContext) {
        guard let wanted = wantedVoters(at: context.now),
            context.now >= max(voterBarrier(for: wanted), voterPreferences.nextTry)
        else { return }
        voterPreferences.nextTry =
            context.now + timing.queryInterval
            * Double.random(in: 0.5...1.5, using: &context.random)
        guard rounds[.voters] == nil else { return }
        let names = unsettled.union(ownUnsettled).sorted().prefix(8)
        if names.isEmpty || !rules.settlesFirst {
            begin(.change(wanted), on: .voters, &context)
        }
        for name in names { begin(.settle, on: .lease(name), &context) }
    }

    /// Periodically queries a server for voter changes. Voters notify only each other, and all
    /// voters that a non-voter knows may have been replaced.
    mutating func stepVoterQuery(_ context: inout LeaseContext) {
        guard let next = voterQueryDue, context.now >= next else { return }
        let others = voterPreferences.candidates.filter { $0 != node }
        guard let server = others.randomElement(using: &context.random) else { return }
        let jitter = Double.random(in: 0.5...1.5, using: &context.random)
        voterPreferences.nextVoterQuery = context.now + timing.inquiry * jitter
        voterPreferences.nextRemoteQuery = context.now + timing.remoteInquiry * jitter
        send(.want, to: server, &context)
    }

    var voterQueryDue: BootInstant? {
        guard rules.queriesVoterChanges, voterPreferences.candidates.contains(where: { $0 != node })
        else {
            return nil
        }
        // Known voters that still run report later voter sets with their next response.
        let canWait =
            areServersRemote
            && voters.count(where: voterPreferences.candidates.contains) * 2 > voters.count
        return canWait ? voterPreferences.nextRemoteQuery : voterPreferences.nextVoterQuery
    }

    /// The leases whose local value has not been rewritten under the current voters.
    private var ownUnsettled: [String] {
        (record?.slots ?? [:]).filter { $0.value.accepted != nil && $0.value.settledEpoch < epoch }
            .map(\.key)
    }

    mutating func resetVoterSlot() {
        let present = epoch
        guard let known = record?.voterEpoch, known < present else { return }
        record?.voterEpoch = present
        record?.voters = VoterSlot()
    }

    mutating func accept(_ members: [NodeID], _ ballot: Ballot, _ context: inout LeaseContext)
        -> LeaseMessage.Body
    {
        resetVoterSlot()
        if let promised = record?.voters.promised, promised > ballot {
            return .refusal(.voters, ballot, .promisedHigher(promised))
        }
        guard CertifiedVoters.isOneStep(from: voters, to: members), chain?.isFull == false else {
            return .refusal(.voters, ballot, .full)
        }
        if context.now < voterBarrier(for: members) { return .refusal(.voters, ballot, .held) }
        if rules.settlesFirst, let name = ownUnsettled.min() {
            return .refusal(.voters, ballot, .unsettled(name))
        }
        if let accepted = record?.voters.accepted, accepted.ballot == ballot,
            accepted.members != members
        {
            return .refusal(.voters, ballot, .held)
        }
        record?.voters.promised = ballot
        record?.voters.accepted = VoterSlot.Accepted(ballot: ballot, members: members)
        persist(&context)
        let bytes = signedVoters(members, ballot)
        return .accepted(.voters, ballot, vote: signer.sign(bytes))
    }

    private func signedVoters(_ members: [NodeID], _ ballot: Ballot) -> [UInt8] {
        CertifiedVoters.signedBytes(
            meshID: configuration.meshID, generation: chain?.generation ?? 0, epoch: epoch + 1,
            members: members, ballot: ballot)
    }

    func isVote(
        _ vote: [UInt8], of voter: NodeID, for members: [NodeID], _ ballot: Ballot
    ) -> Bool {
        signer.verify(vote, signedVoters(members, ballot), by: voter)
    }

    mutating func receive(_ link: CertifiedVoters, from peer: NodeID, _ context: inout LeaseContext)
    {
        guard let chain, link.epoch > chain.epoch else {
            context.act(.dropped(.stale))
            return
        }
        guard link.epoch == chain.epoch + 1 else {
            context.act(.dropped(.otherEpoch))
            send(.want, to: peer, &context)
            return
        }
        guard
            link.isValid(
                after: (chain.epoch, chain.members), meshID: configuration.meshID,
                generation: chain.generation, signer: signer)
        else {
            context.act(.dropped(.badVote))
            return
        }
        learn(link, &context)
        // There may be more voter changes than fit in one response.
        voterPreferences.nextVoterQuery = min(
            voterPreferences.nextVoterQuery, context.now + timing.resend)
        voterPreferences.nextRemoteQuery = voterPreferences.nextVoterQuery
    }

    /// Applies a verified voter change, and cancels the rounds of the previous voter set.
    mutating func learn(_ link: CertifiedVoters, _ context: inout LeaseContext) {
        let former = voters
        chain?.append(link)
        rounds = [:]
        unsettled = []
        votersSince = context.now
        // Any member can request a longer hold, but no holder relies on one.
        earlierHoldsEnd = min(
            holds.values.map(\.until).max() ?? .zero, context.now + timing.hold * 2)
        sessions = sessions.mapValues { $0.map { $0.withoutGrants() } }
        voterPreferences.absent = voterPreferences.absent.filter { link.members.contains($0.key) }
        resetVoterSlot()
        persistVoters(&context)
        persist(&context)
        let concerned = Set(former).union(link.members)
        if concerned.contains(node) {
            for voter in concerned.sorted() where voter != node {
                send(.voters(link), to: voter, &context)
            }
        }
        context.act(.votersChanged(epoch: epoch, voters))
    }

    /// Sends up to eight voter changes, so a new node catches up in a few exchanges.
    func sendLinks(after epoch: UInt32, to peer: NodeID, _ context: inout LeaseContext) {
        for link in (chain?.links(after: epoch) ?? []).prefix(8) {
            send(.voters(link), to: peer, &context)
        }
    }
}
