import MeshBase

/// A node's persistent bootstrap state, kept for the lifetime of its identity.
///
/// The store writes it atomically with a checksum, and must report corruption
/// (``BootstrapConfiguration/hasLostVotes``): a voter that lost its votes must not vote again.
///
///     size       field
///     1          layout version, 2; 1 had no reset; 3 until an appointed founder is certified;
///                4 with flag 8
///     1 + n      mesh ID
///     32         node
///     32         policy hash
///     4          generation
///     1          flags: 1 votes lost, 2 contradiction seen, 4 appointed, 8 awaits a successor
///     4          generation whose datastore was started here, 0 = none
///     n          claim register, then outcome register
///     2 + n      certificate of the previous generation's `abandoned`
///     0 or 68    since version 2, after its length (2): the reset that began this generation
///     1          count of voter identities, then 32 bytes each, in order of discovery
///     2 + n      with flag 4: the appointment that began a generation
///     n          fields of later releases, preserved unchanged
///
/// A release that adds fields that a voter must not ignore increases the layout version. An earlier
/// release then leaves the record untouched and does not vote.
package struct BootstrapRecord: Hashable, Sendable {
    var meshID: [UInt8]
    var node: NodeID
    var policyHash: Bytes32
    package internal(set) var generation: UInt32 = 1
    /// Set permanently once the store has lost or corrupted the record.
    var hasLostVotes = false
    /// Whether two certificates or votes conflicted, which means that a safety assumption is
    /// violated.
    var hasContradiction = false
    /// Whether the owner has chosen a cluster of this generation whose certificate has not arrived.
    var awaitsSuccessor = false
    /// The generation in which this node started the datastore, whose data is on disk.
    var startedGeneration: UInt32 = 0
    package internal(set) var claim = WriteOnceRegister()
    package internal(set) var outcome = WriteOnceRegister()
    /// The certificate that ended the previous generation, if any.
    package internal(set) var abandonment: DecisionCertificate?
    /// The reset that began this generation, if any.
    package internal(set) var reset: BootstrapReset?
    /// The appointment that began this generation, if any.
    var appointment: Appointment?
    /// Voter identities in order of discovery, at most T + f + 1.
    package internal(set) var voters: [NodeID] = []

    /// Data from a later release, preserved for a later upgrade.
    private var unknownFlags: UInt8 = 0
    private var unknownFields: [UInt8] = []

    /// Whether a later release wrote the record, in which case this release must not vote.
    static func isOfLaterRelease(_ bytes: [UInt8]) -> Bool { bytes.first ?? 0 > awaitingLayout }

    /// T + f + 1 for the largest policy.
    static let voterLimit = 129
    private static let layoutVersion: UInt8 = 2
    /// Keeps an earlier release from electing a second founder. After `ready` it has nothing to
    /// decide, and can run the cluster.
    private static let appointedLayout: UInt8 = 3
    /// Keeps an earlier release from voting in a generation that is already decided.
    private static let awaitingLayout: UInt8 = 4

    /// Whether the owner key began this generation, which voids all earlier decisions.
    var beganByOrder: Bool { reset != nil || appointment != nil || awaitsSuccessor }

    init(meshID: [UInt8], node: NodeID, policyHash: Bytes32) {
        self.meshID = meshID
        self.node = node
        self.policyHash = policyHash
    }

    package internal(set) subscript(register: RegisterKind) -> WriteOnceRegister {
        get { register == .claim ? claim : outcome }
        set { if register == .claim { claim = newValue } else { outcome = newValue } }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 1_024)
        let isDeciding = appointment != nil && outcome.certificate == nil
        let layout = isDeciding ? Self.appointedLayout : Self.layoutVersion
        writer.write(awaitsSuccessor ? Self.awaitingLayout : layout)
        writer.write(short: meshID)
        writer.write(node)
        writer.write(policyHash)
        writer.write(generation)
        let faults: UInt8 = (hasLostVotes ? 1 : 0) | (hasContradiction ? 2 : 0)
        let orders: UInt8 = (appointment == nil ? 0 : 4) | (awaitsSuccessor ? 8 : 0)
        writer.write(unknownFlags | faults | orders)
        writer.write(startedGeneration)
        claim.encode(into: &writer)
        outcome.encode(into: &writer)
        writer.write(long: abandonment?.encoded ?? [])
        writer.write(long: reset?.encoded ?? [])
        writer.write(UInt8(voters.count))
        for voter in voters { writer.write(voter) }
        if let appointment { writer.write(long: appointment.encoded) }
        writer.write(raw: unknownFields)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let version = try reader.readByte()
        guard (1...Self.awaitingLayout).contains(version) else { throw .field("layout version") }
        meshID = try reader.readShortBytes()
        node = try reader.readNodeID()
        policyHash = try reader.readBytes32()
        generation = try reader.readUInt32()
        guard generation > 0, generation <= BootstrapMessage.generationLimit + 1 else {
            throw .field("generation")
        }
        let flags = try reader.readByte()
        unknownFlags = flags & ~15
        awaitsSuccessor = flags & 8 != 0
        hasLostVotes = flags & 1 != 0
        hasContradiction = flags & 2 != 0
        startedGeneration = try reader.readUInt32()
        claim = try WriteOnceRegister(from: &reader)
        outcome = try WriteOnceRegister(from: &reader)
        let proof = try reader.readLongBytes(limit: DecisionCertificate.encodedLimit)
        if !proof.isEmpty { abandonment = try DecisionCertificate(decoding: proof) }
        if version > 1 {
            let word = try reader.readLongBytes(limit: BootstrapReset.encodedCount)
            if !word.isEmpty { reset = try BootstrapReset(decoding: word) }
        }
        let count = Int(try reader.readByte())
        guard count <= Self.voterLimit else { throw .field("voter count") }
        for _ in 0..<count { voters.append(try reader.readNodeID()) }
        if flags & 4 != 0 {
            let stored = try Appointment(
                decoding: try reader.readLongBytes(limit: Appointment.encodedRange.upperBound))
            // An earlier release preserves the field when it begins another generation.
            if stored.generation == generation { appointment = stored }
        }
        unknownFields = reader.readRest()
    }
}
