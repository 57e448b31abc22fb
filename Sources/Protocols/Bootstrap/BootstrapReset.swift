import MeshBase

/// A statement, signed with the admin key, that voids all generations before `generation`. An
/// operator uses it after losing too many voters, or to recreate the cluster.
///
/// It overrides every earlier decision, including `ready`. It therefore requires the key that
/// signed the policy, which is not in any token.
///
///     size  field
///     4     the new generation, 2...2^31-1
///     64    admin key signature over the label, the length-prefixed mesh ID, the policy hash
///           and the generation
package struct BootstrapReset: AdminOrder, Hashable, Sendable {
    package let generation: UInt32
    /// 64 bytes.
    private(set) var signature: [UInt8] = []

    package static let encodedCount = 68
    static let label = "edgevpn-swift founding reset v1"

    /// - Parameters:
    ///   - generation: one more than the generation to end.
    ///   - sign: signs bytes with the admin key.
    package init(
        generation: UInt32, meshID: [UInt8], policyHash: Bytes32, sign: ([UInt8]) -> [UInt8]
    ) {
        precondition((2...BootstrapMessage.generationLimit).contains(generation))
        self.generation = generation
        signature = sign(signedBytes(meshID: meshID, policyHash: policyHash))
        precondition(signature.count == 64, "a signature has 64 bytes")
    }

    var fields: [UInt8] {
        var writer = ByteWriter()
        writer.write(generation)
        return writer.bytes
    }

    package var encoded: [UInt8] { fields + signature }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.finish()
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        generation = try reader.readUInt32()
        guard (2...BootstrapMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        signature = try reader.readBytes(64)
    }
}

extension BootstrapElection {
    /// Whether `encoded` is a reset that `owner` signed and that this node is already past.
    package func isPastReset(_ encoded: [UInt8], signedBy owner: NodeID) -> Bool {
        guard let reset = try? BootstrapReset(decoding: encoded),
            reset.generation <= record.generation
        else { return false }
        return isSigned(reset, by: owner)
    }

    mutating func receiveReset(_ reset: BootstrapReset, _ context: inout BootstrapContext) {
        let mayBeginThis =
            record.appointment != nil || record.awaitsSuccessor && record.reset == nil
        let isCurrent = mayBeginThis && reset.generation == record.generation
        guard isCurrent || reset.generation > record.generation else {
            return context.act(.dropped(.stale))
        }
        guard isSignedByAdminKey(reset) else { return context.act(.dropped(.badVote)) }
        receive(HeldOrder(content: .reset(reset), since: context.now), &context)
    }

    /// After a reset, a voter rejects claims until this time. The previous founder may still be
    /// running under a hold that this voter granted, possibly before a restart.
    var resetBarrier: BootInstant? {
        guard record.reset != nil, rules.honorsHolds else { return nil }
        return max(grantedUntil, startBarrier)
    }
}
