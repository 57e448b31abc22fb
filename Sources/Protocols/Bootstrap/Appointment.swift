import Cryptography
import MeshBase

/// A statement, signed with the owner key, that replaces the machines of a duty when too few of
/// them remain to hand it over. See docs/development/protocols/appointments.md.
///
///     size   field
///     4      generation, 1...2^31-1
///     1      duty
///     32     subject
///     1 + n  facts, at most 64 bytes
///     64     owner key signature over the label, the length-prefixed mesh ID, 32 zero bytes and
///            the fields above
///
/// It is not bound to the bootstrap policy, because machines with an edgevpn token can have
/// different ones.
package struct Appointment: AdminOrder, Hashable, Sendable {
    package enum Duty: UInt8, Hashable, Sendable, CaseIterable {
        /// The node begins the generation with an empty cluster.
        case bootstrap = 1
        /// The node begins the generation with the backup that it has unpacked.
        case rebuild = 2
        /// The node begins the generation with the K3s that it already runs.
        case adopt = 3
        /// The node is the first voter of a new chain of lease voters.
        case leaseVoter = 4
        /// The subject is the hash of the generation's `ready` value. New nodes accept that value
        /// although its voters are no longer members.
        case endorsement = 5

        /// Whether the node is the founder and the only voter of a new bootstrap generation.
        package var isFounder: Bool { [.bootstrap, .rebuild, .adopt].contains(self) }
    }

    package let generation: UInt32
    package let duty: Duty
    package let subject: Bytes32
    /// The facts that the founder certifies with `ready`, apart from its datastore's own.
    package let facts: [UInt8]
    /// 64 bytes.
    private(set) var signature: [UInt8] = []

    static let label: String = "edgevpn-swift appointment v1"
    /// Longer than a reset and a choice, so the length tells them apart.
    static let encodedRange: ClosedRange<Int> = 102...(102 + Outcome.factsLimit)

    /// - Parameter sign: signs bytes with the owner key.
    package init(
        _ duty: Duty, _ subject: Bytes32, generation: UInt32, facts: [UInt8] = [], meshID: [UInt8],
        sign: ([UInt8]) -> [UInt8]
    ) {
        precondition(facts.count <= Outcome.factsLimit, "facts have a bound")
        (self.generation, self.duty, self.subject, self.facts) = (generation, duty, subject, facts)
        signature = sign(signedBytes(meshID: meshID, policyHash: .zero))
        precondition(signature.count == 64, "a signature has 64 bytes")
    }

    /// The appointed node, for every duty but an endorsement.
    package var node: NodeID { NodeID(subject) }

    var fields: [UInt8] {
        var writer = ByteWriter()
        writer.write(generation)
        writer.write(duty.rawValue)
        writer.write(subject)
        writer.write(short: facts)
        return writer.bytes
    }

    package var encoded: [UInt8] { fields + signature }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        generation = try reader.readUInt32()
        guard (1...BootstrapMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        guard let duty = Duty(rawValue: try reader.readByte()) else { throw .field("duty") }
        self.duty = duty
        subject = try reader.readBytes32()
        facts = try reader.readShortBytes()
        guard facts.count <= Outcome.factsLimit else { throw .field("facts") }
        signature = try reader.readBytes(64)
        try reader.finish()
    }
}
