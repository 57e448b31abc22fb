import Cryptography
import MeshBase
import Voting

/// The two write-once registers of a generation.
package enum RegisterKind: UInt8, Hashable, Sendable, CaseIterable {
    /// Which node is the founder.
    case claim = 1
    /// The result of the bootstrap.
    case outcome = 2
}

/// The value of `claim[g]`.
package struct Claim: Hashable, Sendable {
    /// The one node that may start a new datastore in this generation.
    package let owner: NodeID

    package init(owner: NodeID) {
        self.owner = owner
    }
}

/// The value of `outcome[g]`.
package enum Outcome: Hashable, Sendable {
    /// The datastore is running, and `caHash` identifies its CA. `facts` holds up to ``factsLimit``
    /// bytes that the founder fixes permanently, such as its IPv4 address.
    case ready(owner: NodeID, caHash: Bytes32, facts: [UInt8])
    /// The claim is void and the next generation may begin.
    case abandoned(by: NodeID)

    package static let factsLimit = 64
}

/// What a register can hold.
package enum RegisterValue: Hashable, Sendable {
    case claim(Claim)
    case outcome(Outcome)

    /// Tag, owner, certificate authority, facts and their length.
    static let encodedLimit = 1 + 32 + 32 + 1 + Outcome.factsLimit

    package var register: RegisterKind {
        switch self {
        case .claim: .claim
        case .outcome: .outcome
        }
    }

    package var isAbandoned: Bool {
        if case .outcome(.abandoned) = self { true } else { false }
    }

    package var isReady: Bool { ready != nil }

    /// The contents of a `ready` outcome.
    package var ready: (owner: NodeID, caHash: Bytes32, facts: [UInt8])? {
        guard case .outcome(.ready(let owner, let caHash, let facts)) = self else { return nil }
        return (owner, caHash, facts)
    }

    package var hash: Bytes32 { sha256(encoded) }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedLimit)
        switch self {
        case .claim(let claim):
            writer.write(UInt8(1))
            writer.write(claim.owner)
        case .outcome(.ready(let owner, let caHash, let facts)):
            precondition(facts.count <= Outcome.factsLimit, "facts have a bound")
            writer.write(UInt8(2))
            writer.write(owner)
            writer.write(caHash)
            writer.write(short: facts)
        case .outcome(.abandoned(let node)):
            writer.write(UInt8(3))
            writer.write(node)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        switch try reader.readByte() {
        case 1: self = .claim(Claim(owner: try reader.readNodeID()))
        case 2:
            let owner = try reader.readNodeID()
            let caHash = try reader.readBytes32()
            let facts = try reader.readShortBytes()
            guard facts.count <= Outcome.factsLimit else { throw .field("facts") }
            self = .outcome(.ready(owner: owner, caHash: caHash, facts: facts))
        case 3: self = .outcome(.abandoned(by: try reader.readNodeID()))
        default: throw .field("value tag")
        }
        try reader.finish()
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(short: encoded)
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        try self.init(decoding: try reader.readShortBytes())
    }
}

/// A value together with the ballot under which an acceptor accepted it.
package struct AcceptedValue: Hashable, Sendable {
    package let ballot: Ballot
    package let value: RegisterValue

    package init(ballot: Ballot, value: RegisterValue) {
        self.ballot = ballot
        self.value = value
    }
}
