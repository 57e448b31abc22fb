import MeshBase
import Voting

/// One attempt to write a register (Lamport, "Paxos Made Simple", section 2.2): collect promises,
/// adopt the accepted value with the highest ballot, then request acceptance.
package struct Proposer: Hashable, Sendable {
    package enum Stage: Hashable, Sendable {
        case preparing
        case accepting
    }

    package let generation: UInt32
    package let ballot: Ballot
    /// The value to propose if the register is still empty.
    package let wanted: RegisterValue
    package private(set) var stage = Stage.preparing
    /// The value being proposed: ``wanted``, or one adopted from an earlier ballot.
    package private(set) var value: RegisterValue
    private var newest: AcceptedValue?
    /// Whether voters accepted two values under the highest ballot, because its proposer was cloned
    /// or its disk was rolled back. Either value may have been chosen, so this attempt proposes
    /// neither.
    package private(set) var isContradicted = false
    private var promises: Set<NodeID> = []
    private var votes: [NodeID: [UInt8]] = [:]
    /// The union of the voters listed in the promises, by ``NodeID/shortKey``.
    private var known: Set<UInt64>
    /// The number of acceptances required. Fixed once enough voters have promised.
    private var quorum = Int.max

    /// - Parameter voters: the voters that the proposing node knows.
    package init(
        generation: UInt32, ballot: Ballot, wanted: RegisterValue, voters: some Sequence<NodeID>
    ) {
        self.generation = generation
        self.ballot = ballot
        self.wanted = wanted
        known = Set(voters.map(\.shortKey))
        value = wanted
    }

    package var register: RegisterKind { wanted.register }

    /// Whether `node` has responded in the current stage.
    package func hasResponse(of node: NodeID) -> Bool {
        switch stage {
        case .preparing: promises.contains(node)
        case .accepting: votes[node] != nil
        }
    }

    /// Counts a promise.
    ///
    /// - Parameters:
    ///   - known: the voters that the sender knows.
    ///   - quorum: returns the quorum for a number of known voters.
    /// - Returns: whether this promise completes the quorum, so that the accept stage begins.
    ///   Always false while the attempt ``isContradicted``.
    package mutating func promised(
        by voter: NodeID, accepted: AcceptedValue?, known voters: [UInt64] = [],
        rules: BootstrapRules, quorum count: (_ known: Int) -> Int
    ) -> Bool {
        guard stage == .preparing else { return false }
        promises.insert(voter)
        // A voter that sends no list may have joined during this attempt.
        known.insert(voter.shortKey)
        known.formUnion(voters)
        if let accepted {
            if let newest, newest.ballot >= accepted.ballot {
                let isConflictingValue =
                    newest.ballot == accepted.ballot && newest.value != accepted.value
                if isConflictingValue, rules.detectsConflictingValues { isContradicted = true }
            } else {
                newest = accepted
                isContradicted = false
            }
        }
        quorum = count(known.count)
        guard promises.count >= quorum, !isContradicted else { return false }
        stage = .accepting
        if let newest, rules.adoptsAcceptedValues { value = newest.value }
        return true
    }

    /// Counts a verified vote.
    ///
    /// - Returns: the certificate, once the quorum is complete.
    package mutating func accepted(by voter: NodeID, vote: [UInt8]) -> DecisionCertificate? {
        guard stage == .accepting else { return nil }
        votes[voter] = vote
        guard votes.count >= quorum else { return nil }
        let sorted = votes.sorted { $0.key < $1.key }
        return DecisionCertificate(
            statement: statement,
            votes: sorted.prefix(min(quorum, BootstrapPolicy.voterLimitMaximum))
                .map { Vote(voter: $0.key, signature: $0.value) })
    }

    package var statement: VoteStatement {
        VoteStatement(generation: generation, ballot: ballot, value: value)
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        var writer = ByteWriter()
        writer.write(generation)
        ballot.encode(into: &writer)
        value.encode(into: &writer)
        fingerprint.mix(writer.bytes)
        fingerprint.mix(stage == .accepting)
        fingerprint.mix(isContradicted)
        for node in promises.sorted() { fingerprint.mix(node) }
        for node in votes.keys.sorted() { fingerprint.mix(node) }
        for key in known.sorted() { fingerprint.mix(key) }
    }
}
