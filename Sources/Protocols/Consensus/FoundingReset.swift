import Cryptography
import MeshBase

/// A reset, a choice or an appointment: a statement about the bootstrap that is signed with the admin key.
protocol AdminOrder {
    static var label: String { get }
    /// The encoding without the signature.
    var fields: [UInt8] { get }
    var signature: [UInt8] { get }
    var encoded: [UInt8] { get }
}

extension AdminOrder {
    func signedBytes(meshID: [UInt8], policyHash: Bytes32) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(shortText: Self.label)
        writer.write(short: meshID)
        writer.write(policyHash)
        return writer.bytes + fields
    }
}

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
package struct FoundingReset: AdminOrder, Hashable, Sendable {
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
        precondition((2...FoundingMessage.generationLimit).contains(generation))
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
        guard (2...FoundingMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        signature = try reader.readBytes(64)
    }
}

extension Founding {
    /// Applies a reset, a choice or an appointment from the ledger.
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
            } else if Appointment.encodedRange.contains(encoded.count) {
                receiveAppointment(try Appointment(decoding: encoded), at: now, into: &actions)
            } else {
                receiveReset(try FoundingReset(decoding: encoded), at: now, into: &actions)
            }
        } catch {
            actions.append(.dropped(.malformed(error)))
            return
        }
        advance(at: now, random: &random, into: &actions)
    }

    /// Applies an operator's reset, choice or appointment, or throws an error that explains why it was rejected.
    package mutating func operatorReset(
        _ encoded: [UInt8], at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [FoundingAction]
    ) throws(FoundingCommandError) {
        if policy == nil {
            throw FoundingCommandError(votingProblem ?? "the token has no bootstrap policy")
        }
        if let recordProblem { throw FoundingCommandError(recordProblem) }
        if let choice = try? SplitBrainChoice(decoding: encoded) {
            guard !hasRivalOrder, record.appointment == nil else {
                throw FoundingCommandError(
                    "a choice cannot end a generation that has an appointed founder")
            }
            guard isValid(choice) else {
                throw FoundingCommandError(
                    "the choice is not signed with this mesh's admin key, or is for another "
                        + "generation"
                )
            }
            receiveChoice(choice, at: now, into: &actions)
            advance(at: now, random: &random, into: &actions)
            return
        }
        if let order = try? Appointment(decoding: encoded) {
            guard isSignedByAdminKey(order) else {
                throw FoundingCommandError(
                    "the appointment is not signed with this mesh's owner key")
            }
            guard !order.duty.isFounder || order.generation > record.generation else {
                throw FoundingCommandError("generation \(order.generation) has already started")
            }
            receiveAppointment(order, at: now, into: &actions)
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
        return isSigned(reset, by: owner)
    }

    func isSignedByAdminKey(_ order: some AdminOrder) -> Bool {
        if configuration.keptOrders.contains(sha256(order.encoded)) { return true }
        guard let root = configuration.root else { return false }
        return isSigned(order, by: root)
    }

    private func isSigned(_ order: some AdminOrder, by key: NodeID) -> Bool {
        let bytes = order.signedBytes(
            meshID: configuration.meshID, policyHash: order is Appointment ? .zero : policyHash)
        return signer.verify(order.signature, bytes, by: key)
    }

    mutating func receiveReset(
        _ reset: FoundingReset, at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        let mayBeRival = reset.generation == record.generation && record.appointment != nil
        guard reset.generation > record.generation || mayBeRival else {
            actions.append(.dropped(.stale))
            return
        }
        guard isSignedByAdminKey(reset) else {
            actions.append(.dropped(.badVote))
            return
        }
        guard !isRival(reset.generation, into: &actions) else { return }
        begin(reset.generation, at: now, into: &actions) { $0.reset = reset }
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
