import MeshBase
import Voting

/// A set of lease voters with its certificate.
///
/// A generation's first set is the founder in the ready certificate. Each later set differs from
/// the previous one by one node and is signed by a majority of it, so any node that knows the
/// founder can verify the whole chain.
///
///     size      field
///     4         epoch, starting at 2
///     1 + 32 n  members, ascending, at most 7
///     36        ballot
///     1         count of votes
///     96 each   voter, signature
package struct CertifiedVoters: Hashable, Sendable {
    let epoch: UInt32
    let members: [NodeID]
    let ballot: Ballot
    let votes: [Vote]

    /// Seven voters tolerate three failures; more would slow every decision.
    static let memberLimit = 7
    /// Enough for years: a change takes at least 2L, and a voter is replaced only after minutes of
    /// absence.
    static let chainLimit = 1_024

    static func signedBytes(
        meshID: [UInt8], generation: UInt32, epoch: UInt32, members: [NodeID], ballot: Ballot
    ) -> [UInt8] {
        var writer = ByteWriter(capacity: 384)
        writer.write(shortText: "edgevpn-swift lease voters v1")
        writer.write(short: meshID)
        writer.write(generation)
        writer.write(epoch)
        writer.write(UInt8(members.count))
        for member in members { writer.write(member) }
        ballot.encode(into: &writer)
        return writer.bytes
    }

    /// Whether `members` differs from `former` by exactly one node.
    static func isOneStep(from former: [NodeID], to members: [NodeID]) -> Bool {
        (1...memberLimit).contains(members.count) && members == Set(members).sorted()
            && Set(former).symmetricDifference(members).count == 1
    }

    func isValid(
        after former: (epoch: UInt32, members: [NodeID]), meshID: [UInt8], generation: UInt32,
        signer: any VoteSigner
    ) -> Bool {
        guard epoch == former.epoch + 1, Self.isOneStep(from: former.members, to: members),
            votes.count > former.members.count / 2,
            Set(votes.map(\.voter)).count == votes.count
        else { return false }
        let bytes = Self.signedBytes(
            meshID: meshID, generation: generation, epoch: epoch, members: members,
            ballot: ballot)
        return votes.allSatisfy {
            former.members.contains($0.voter) && signer.verify($0.signature, bytes, by: $0.voter)
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(epoch)
        writer.write(UInt8(members.count))
        for member in members { writer.write(member) }
        ballot.encode(into: &writer)
        writer.write(UInt8(votes.count))
        for vote in votes { vote.encode(into: &writer) }
    }

    package init(epoch: UInt32, members: [NodeID], ballot: Ballot, votes: [Vote]) {
        self.epoch = epoch
        self.members = members
        self.ballot = ballot
        self.votes = votes
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        epoch = try reader.readUInt32()
        members = try Self.readMembers(from: &reader)
        ballot = try Ballot(from: &reader)
        let count = try reader.readByte()
        guard count <= Self.memberLimit else { throw .field("vote count") }
        var votes: [Vote] = []
        for _ in 0..<count { votes.append(try Vote(from: &reader)) }
        self.votes = votes
    }

    static func readMembers(from reader: inout ByteReader) throws(DecodingFailure) -> [NodeID] {
        let count = try reader.readByte()
        guard (1...memberLimit).contains(Int(count)) else { throw .field("member count") }
        var members: [NodeID] = []
        for _ in 0..<count { members.append(try reader.readNodeID()) }
        guard members == Set(members).sorted() else { throw .field("member order") }
        return members
    }
}

/// The history of voter sets, starting with the founder.
struct VoterChain: Hashable, Sendable {
    let generation: UInt32
    let founder: NodeID
    private(set) var links: [CertifiedVoters] = []
    /// Data from a later release, preserved for a later upgrade.
    private var unknownFields: [UInt8] = []
    static let layoutVersion: UInt8 = 1

    init(generation: UInt32, founder: NodeID) {
        self.generation = generation
        self.founder = founder
    }

    var epoch: UInt32 { links.last?.epoch ?? 1 }
    var members: [NodeID] { links.last?.members ?? [founder] }
    var quorum: Int { members.count / 2 + 1 }
    var isFull: Bool { links.count >= CertifiedVoters.chainLimit }

    /// Appends a verified link.
    mutating func append(_ link: CertifiedVoters) {
        precondition(link.epoch == epoch + 1, "voters follow each other")
        links.append(link)
    }

    /// The links after `epoch`, oldest first.
    func links(after epoch: UInt32) -> ArraySlice<CertifiedVoters> {
        epoch < 1 ? [] : links.dropFirst(Int(epoch) - 1)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 256 + links.count * 640)
        writer.write(Self.layoutVersion)
        writer.write(generation)
        writer.write(founder)
        writer.write(UInt16(links.count))
        for link in links { link.encode(into: &writer) }
        writer.write(raw: unknownFields)
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.layoutVersion else { throw .field("layout version") }
        generation = try reader.readUInt32()
        guard generation > 0 else { throw .field("generation") }
        founder = try reader.readNodeID()
        let count = Int(try reader.readUInt16())
        guard count <= CertifiedVoters.chainLimit else { throw .field("link count") }
        for _ in 0..<count {
            let link = try CertifiedVoters(from: &reader)
            guard link.epoch == epoch + 1 else { throw .field("epoch") }
            links.append(link)
        }
        unknownFields = reader.readRest()
    }
}
