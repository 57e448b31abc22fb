import MeshBase
import Voting

/// The statement that a voter signs when it accepts a value under a ballot.
package struct VoteStatement: Hashable, Sendable {
    package let generation: UInt32
    package let ballot: Ballot
    package let value: RegisterValue

    package init(generation: UInt32, ballot: Ballot, value: RegisterValue) {
        self.generation = generation
        self.ballot = ballot
        self.value = value
    }

    package var register: RegisterKind { value.register }

    /// The signed bytes: label, length-prefixed mesh ID, policy hash, generation, register, ballot
    /// and value hash.
    func signedBytes(meshID: [UInt8], policyHash: Bytes32) -> [UInt8] {
        var writer = ByteWriter(capacity: 192)
        writer.write(shortText: "edgevpn-swift founding vote v1")
        writer.write(short: meshID)
        writer.write(policyHash)
        writer.write(generation)
        writer.write(register.rawValue)
        ballot.encode(into: &writer)
        writer.write(value.hash)
        return writer.bytes
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(generation)
        ballot.encode(into: &writer)
        value.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        generation = try reader.readUInt32()
        guard (1...BootstrapMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        ballot = try Ballot(from: &reader)
        value = try RegisterValue(from: &reader)
    }
}

/// The proof that a register is decided: one statement and the votes of q voters.
///
///     size       field
///     4          generation
///     36         ballot: round, proposer
///     1 + n      value, n <= 130
///     1          count of votes, at most 64
///     96 each    voter, signature; ascending by voter
package struct DecisionCertificate: Hashable, Sendable {
    package let statement: VoteStatement
    /// Sorted by voter, without duplicates.
    package let votes: [Vote]

    static let encodedLimit =
        4 + Ballot.encodedCount + 1 + RegisterValue.encodedLimit + 1
        + BootstrapPolicy.voterLimitMaximum * Vote.encodedCount

    init(statement: VoteStatement, votes: [Vote]) {
        self.statement = statement
        self.votes = votes.sorted { $0.voter < $1.voter }
    }

    /// Whether the certificate is valid under `policy`.
    ///
    /// - Parameter isVoter: whether the node has a valid membership certificate with the voter bit.
    package func isValid(
        meshID: [UInt8], policy: BootstrapPolicy, signer: some VoteSigner,
        isVoter: (NodeID) -> Bool
    ) -> Bool {
        guard votes.count >= policy.quorum else { return false }
        for (earlier, later) in zip(votes, votes.dropFirst()) where earlier.voter >= later.voter {
            return false
        }
        let bytes = statement.signedBytes(meshID: meshID, policyHash: policy.hash)
        return votes.allSatisfy {
            isVoter($0.voter) && signer.verify($0.signature, bytes, by: $0.voter)
        }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 256 + votes.count * Vote.encodedCount)
        statement.encode(into: &writer)
        writer.write(UInt8(votes.count))
        for vote in votes { vote.encode(into: &writer) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        statement = try VoteStatement(from: &reader)
        let count = Int(try reader.readByte())
        guard (1...BootstrapPolicy.voterLimitMaximum).contains(count) else {
            throw .field("vote count")
        }
        var votes: [Vote] = []
        for _ in 0..<count {
            let vote = try Vote(from: &reader)
            if let last = votes.last, last.voter >= vote.voter { throw .field("vote order") }
            votes.append(vote)
        }
        self.votes = votes
        try reader.finish()
    }
}

/// Verified votes for statements that have not reached a quorum.
///
/// A certificate too large for one message arrives in parts, in any order and from any node. Each
/// signature is verified independently.
struct VoteTally: Sendable {
    private(set) var pending: [(statement: VoteStatement, votes: [Vote])] = []

    /// Both registers of this generation and the next, under two competing ballots. More can come
    /// only from voters that keep proposing; the oldest is then evicted and requested again.
    static let statementLimit = 8

    /// Adds verified votes; returns the certificate once there are `quorum`.
    mutating func add(
        _ votes: [Vote], for statement: VoteStatement, quorum: Int
    ) -> DecisionCertificate? {
        var collected: [Vote] = []
        if let index = pending.firstIndex(where: { $0.statement == statement }) {
            collected = pending.remove(at: index).votes
        }
        for vote in votes where !collected.contains(where: { $0.voter == vote.voter }) {
            collected.append(vote)
        }
        if collected.count >= quorum {
            return DecisionCertificate(statement: statement, votes: Array(collected.prefix(quorum)))
        }
        if pending.count == Self.statementLimit { pending.removeFirst() }
        pending.append((statement, collected))
        return nil
    }

    mutating func removeAll(before generation: UInt32) {
        pending.removeAll { $0.statement.generation < generation }
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for (statement, votes) in pending {
            fingerprint.mix(DecisionCertificate(statement: statement, votes: votes).encoded)
        }
    }
}
