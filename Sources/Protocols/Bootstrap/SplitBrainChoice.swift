import Cryptography
import MeshBase

/// Resolves a split brain: a statement, signed with the admin key, that selects which of two
/// independently bootstrapped clusters to keep.
///
///     size  field
///     4     the generation in which both were certified
///     32    the founder of the cluster to keep
///     64    admin key signature over the label, the length-prefixed mesh ID, the policy hash
///           and the fields above
package struct SplitBrainChoice: AdminOrder, Hashable, Sendable {
    package let generation: UInt32
    package let founder: NodeID
    /// 64 bytes.
    private(set) var signature: [UInt8] = []

    package static let encodedCount = 100
    static let label = "edgevpn-swift founding choice v1"

    /// - Parameter sign: signs bytes with the admin key.
    package init(
        generation: UInt32, founder: NodeID, meshID: [UInt8], policyHash: Bytes32,
        sign: ([UInt8]) -> [UInt8]
    ) {
        self.generation = generation
        self.founder = founder
        signature = sign(signedBytes(meshID: meshID, policyHash: policyHash))
        precondition(signature.count == 64, "a signature has 64 bytes")
    }

    var fields: [UInt8] {
        var writer = ByteWriter()
        writer.write(generation)
        writer.write(founder)
        return writer.bytes
    }

    package var encoded: [UInt8] { fields + signature }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        generation = try reader.readUInt32()
        guard (1...BootstrapMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        founder = try reader.readNodeID()
        signature = try reader.readBytes(64)
        try reader.finish()
    }
}

extension BootstrapElection {
    /// The founder whose cluster an operator chose after a split brain.
    package var keptFounder: NodeID? { choice?.founder }

    /// Whether the operator chose this generation's cluster over another.
    package var isChosen: Bool { choice?.generation == record.generation || isSuccessor }

    /// Whether a statement belongs to the cluster that the operator discarded.
    func isFromDiscardedCluster(_ statement: VoteStatement) -> Bool {
        guard let choice, statement.generation == choice.generation else { return false }
        return switch statement.value {
        case .claim(let claim): claim.owner != choice.founder
        case .outcome(.ready(let owner, _, _)): owner != choice.founder
        case .outcome(.abandoned): true
        }
    }

    /// Whether the choice is signed with the admin key and is for this generation.
    func isValid(_ choice: SplitBrainChoice) -> Bool {
        choice.generation == record.generation && record.appointment == nil
            && isSignedByAdminKey(choice)
    }

    /// Applies the operator's choice. A node of the discarded cluster drops its certificates, keeps
    /// its votes, and waits for the chosen cluster's certificates.
    mutating func receiveChoice(_ choice: SplitBrainChoice, _ context: inout BootstrapContext) {
        guard self.choice != choice else { return }
        guard isValid(choice) else {
            context.act(.dropped(choice.generation == record.generation ? .badVote : .stale))
            return
        }
        self.choice = choice
        record.hasContradiction = false
        if let owner, owner != choice.founder {
            abortEverything(reason: "an operator chose to keep another cluster", &context)
            record.claim.certificate = nil
            record.outcome.certificate = nil
            observingSince = context.now
            probes.scheduleEarly(at: context.now)
        }
        tally = VoteTally()
        save(&context)
        context.act(.choice(choice))
    }
}
