import Cryptography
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
package struct FoundingReset: Hashable, Sendable {
    package let generation: UInt32
    /// 64 bytes.
    let signature: [UInt8]

    package static let encodedCount = 68

    /// - Parameters:
    ///   - generation: one more than the generation to end.
    ///   - sign: signs bytes with the admin key.
    package init(
        generation: UInt32, meshID: [UInt8], policyHash: Bytes32, sign: ([UInt8]) -> [UInt8]
    ) {
        precondition((2...FoundingMessage.generationLimit).contains(generation))
        self.generation = generation
        signature = sign(
            Self.signedBytes(generation: generation, meshID: meshID, policyHash: policyHash))
        precondition(signature.count == 64, "a signature has 64 bytes")
    }

    func isValid(
        meshID: [UInt8], policyHash: Bytes32, root: NodeID, signer: any FoundingSigner
    ) -> Bool {
        let bytes = Self.signedBytes(
            generation: generation, meshID: meshID, policyHash: policyHash)
        return signer.verify(signature, bytes, by: root)
    }

    private static func signedBytes(
        generation: UInt32, meshID: [UInt8], policyHash: Bytes32
    ) -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        writer.write(shortText: "edgevpn-swift founding reset v1")
        writer.write(short: meshID)
        writer.write(policyHash)
        writer.write(generation)
        return writer.bytes
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedCount)
        encode(into: &writer)
        return writer.bytes
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(generation)
        writer.write(raw: signature)
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.finish()
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        generation = try reader.readUInt32()
        guard (2...FoundingMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        signature = try reader.readBytes(64)
    }
}

extension Founding {
    /// Applies a reset from outside the protocol: from the ledger or from an operator.
    ///
    /// - Parameter encoded: the output of ``FoundingReset/encoded``.
    package mutating func resetFound(
        _ encoded: [UInt8], at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [FoundingAction]
    ) {
        guard policy != nil else {
            actions.append(.dropped(.noPolicy))
            return
        }
        do throws(DecodingFailure) {
            if encoded.count == SplitBrainChoice.encodedCount {
                receiveChoice(try SplitBrainChoice(decoding: encoded), at: now, into: &actions)
            } else {
                receiveReset(try FoundingReset(decoding: encoded), at: now, into: &actions)
            }
        } catch {
            actions.append(.dropped(.malformed(error)))
            return
        }
        advance(at: now, random: &random, into: &actions)
    }

    /// `cluster reset`: applies a reset, or throws an error that explains why it was rejected.
    package mutating func operatorReset(
        _ encoded: [UInt8], at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [FoundingAction]
    ) throws(FoundingCommandError) {
        if policy == nil {
            throw FoundingCommandError(votingProblem ?? "the token has no bootstrap policy")
        }
        if let recordProblem { throw FoundingCommandError(recordProblem) }
        if let choice = try? SplitBrainChoice(decoding: encoded) {
            guard isSignedByAdminKey(choice) else {
                throw FoundingCommandError(
                    "the choice is not signed with this mesh's admin key, or is for another "
                        + "generation"
                )
            }
            receiveChoice(choice, at: now, into: &actions)
            advance(at: now, random: &random, into: &actions)
            return
        }
        guard let reset = try? FoundingReset(decoding: encoded) else {
            throw FoundingCommandError("the request is not a valid reset")
        }
        guard reset.generation > record.generation else {
            throw FoundingCommandError(
                "generation \(reset.generation) has already started; this node is in generation "
                    + "\(record.generation)")
        }
        guard isSignedByAdminKey(reset) else {
            throw FoundingCommandError("the reset is not signed with this mesh's admin key")
        }
        receiveReset(reset, at: now, into: &actions)
        advance(at: now, random: &random, into: &actions)
    }

    /// Whether `encoded` is a reset that `owner` signed and that this node is already past.
    package func isPastReset(_ encoded: [UInt8], signedBy owner: NodeID) -> Bool {
        guard let reset = try? FoundingReset(decoding: encoded),
            reset.generation <= record.generation
        else { return false }
        return reset.isValid(
            meshID: configuration.meshID, policyHash: policyHash, root: owner, signer: signer)
    }

    private func isSignedByAdminKey(_ reset: FoundingReset) -> Bool {
        if configuration.keptOrders.contains(sha256(reset.encoded)) { return true }
        guard let root = configuration.root else { return false }
        return reset.isValid(
            meshID: configuration.meshID, policyHash: policyHash, root: root, signer: signer)
    }

    mutating func receiveReset(
        _ reset: FoundingReset, at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        guard reset.generation > record.generation else {
            actions.append(.dropped(.stale))
            return
        }
        guard isSignedByAdminKey(reset) else {
            actions.append(.dropped(.badVote))
            return
        }
        if start != nil { stopDatastore(reason: "the bootstrap was reset", into: &actions) }
        enter(generation: reset.generation, proof: nil, at: now)
        record.reset = reset
        // A reset is the operator intervention that a contradiction requires.
        record.hasContradiction = false
        tally.removeAll(before: record.generation)
        save(into: &actions)
        actions.append(.reset(reset))
        fenceIfDue(at: now, into: &actions)
    }

    /// After a reset, a voter rejects claims until this time. The previous founder may still be
    /// running under a hold that this voter granted, possibly before a restart.
    var resetBarrier: BootInstant? {
        guard record.reset != nil, rules.honorsHolds else { return nil }
        return max(grantedUntil, startBarrier)
    }
}
