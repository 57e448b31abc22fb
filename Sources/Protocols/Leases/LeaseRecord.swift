import MeshBase
import Voting

/// One voter's acceptor state for one lease (Rystsov, "CASPaxos: Replicated State Machines without
/// Logs").
struct LeaseSlot: Hashable, Sendable {
    var promised: Ballot?
    var accepted: Accepted?
    /// The latest epoch in which a value for this lease is known to have been chosen.
    var settledEpoch: UInt32 = 0

    struct Accepted: Hashable, Sendable {
        var ballot: Ballot
        var epoch: UInt32
        var state: LeaseState
    }
}

/// One voter's acceptor state for the next voter set. It is valid for one epoch.
struct VoterSlot: Hashable, Sendable {
    var promised: Ballot?
    var accepted: Accepted?

    struct Accepted: Hashable, Sendable {
        var ballot: Ballot
        var members: [NodeID]
    }
}

/// A voter's persistent lease state. Names are never deleted, because their fencing numbers must
/// not restart.
///
///     size   field
///     1      layout version, 1
///     4      bootstrap generation
///     4      epoch of the slot for the next voter set
///     n      that slot: flags (1: 1 promised, 2 accepted), ballot, ballot and members
///     2      count of names, at most 256
///     each   name (1 + n), flags, promised ballot, accepted ballot, its epoch (4) and state,
///            settled epoch (4)
///     n      fields of later releases, preserved unchanged; a field that a voter must not
///            ignore requires a new layout version
package struct LeaseRecord: Hashable, Sendable {
    var generation: UInt32
    var voterEpoch: UInt32 = 1
    var voters = VoterSlot()
    var slots: [String: LeaseSlot] = [:]

    /// 256 names of 64 bytes with all their fields take less than 62 KB, which fits in one slot of
    /// the disk format.
    static let nameLimit = 256
    package static let nameByteLimit = 64

    /// Data from a later release, preserved for a later upgrade.
    private var unknownFields: [UInt8] = []
    static let layoutVersion: UInt8 = 1

    init(generation: UInt32) {
        self.generation = generation
    }

    package static func isName(_ name: String) -> Bool {
        (1...nameByteLimit).contains(name.utf8.count)
            && name.utf8.allSatisfy { $0 > 32 && $0 != 127 }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 1_024)
        writer.write(Self.layoutVersion)
        writer.write(generation)
        writer.write(voterEpoch)
        writer.write(UInt8((voters.promised == nil ? 0 : 1) | (voters.accepted == nil ? 0 : 2)))
        voters.promised?.encode(into: &writer)
        if let accepted = voters.accepted {
            accepted.ballot.encode(into: &writer)
            writer.write(UInt8(accepted.members.count))
            for member in accepted.members { writer.write(member) }
        }
        writer.write(UInt16(slots.count))
        for (name, slot) in slots.sorted(by: { $0.key < $1.key }) {
            writer.write(shortText: name)
            writer.write(UInt8((slot.promised == nil ? 0 : 1) | (slot.accepted == nil ? 0 : 2)))
            slot.promised?.encode(into: &writer)
            if let accepted = slot.accepted {
                accepted.ballot.encode(into: &writer)
                writer.write(accepted.epoch)
                accepted.state.encode(into: &writer)
            }
            writer.write(slot.settledEpoch)
        }
        writer.write(raw: unknownFields)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.layoutVersion else { throw .field("layout version") }
        generation = try reader.readUInt32()
        voterEpoch = try reader.readUInt32()
        let flags = try reader.readByte()
        guard flags < 4 else { throw .field("flags") }
        if flags & 1 != 0 { voters.promised = try Ballot(from: &reader) }
        if flags & 2 != 0 {
            let ballot = try Ballot(from: &reader)
            voters.accepted = VoterSlot.Accepted(
                ballot: ballot, members: try CertifiedVoters.readMembers(from: &reader))
        }
        let count = Int(try reader.readUInt16())
        guard count <= Self.nameLimit else { throw .field("name count") }
        for _ in 0..<count {
            let name = try reader.readShortText()
            guard Self.isName(name) else { throw .field("name") }
            var slot = LeaseSlot()
            let flags = try reader.readByte()
            guard flags < 4 else { throw .field("flags") }
            if flags & 1 != 0 { slot.promised = try Ballot(from: &reader) }
            if flags & 2 != 0 {
                let ballot = try Ballot(from: &reader)
                let epoch = try reader.readUInt32()
                slot.accepted = LeaseSlot.Accepted(
                    ballot: ballot, epoch: epoch, state: try LeaseState(from: &reader))
            }
            slot.settledEpoch = try reader.readUInt32()
            slots[name] = slot
        }
        unknownFields = reader.readRest()
    }
}
