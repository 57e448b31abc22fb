import MeshBase

/// The body of a `checkpoint` entry: the history that nodes may discard.
///
/// It can retire only policies, rotations, invitations and joins, so it never undoes a revocation.
/// Checkpoints add up, and entries that none of them lists stay valid. ``Retirements`` applies them.
package struct Checkpoint: Hashable, Sendable {
    /// The first eight bytes of a key or a hash.
    typealias Tag = UInt64

    /// Identifies an `invite` entry.
    struct Part: Hashable, Comparable, Sendable {
        let issuer: Tag
        let entry: Tag

        static func < (lhs: Part, rhs: Part) -> Bool {
            (lhs.issuer, lhs.entry) < (rhs.issuer, rhs.entry)
        }
    }

    /// Orders the checkpoints of one signer.
    var version: UInt64 = 0
    /// The signer's own policies and rotations with lower versions are retired.
    var policyFloor: UInt64 = 0
    var rotationFloor: UInt64 = 0
    /// The issuers whose invitations are retired with all their joins.
    var endedIssuers: Set<Tag> = []
    /// The use numbers that stay spent, although their joins are retired.
    var uses: [Part: RangeSet<Int>] = [:]

    /// Whether this checkpoint retires everything that `other` does.
    func covers(_ other: Checkpoint) -> Bool {
        policyFloor >= other.policyFloor && rotationFloor >= other.rotationFloor
            && endedIssuers.isSuperset(of: other.endedIssuers)
            && other.uses.allSatisfy { part, numbers in
                endedIssuers.contains(part.issuer) || uses[part]?.isSuperset(of: numbers) == true
            }
    }

    mutating func formUnion(_ other: Checkpoint) {
        version = max(version, other.version)
        policyFloor = max(policyFloor, other.policyFloor)
        rotationFloor = max(rotationFloor, other.rotationFloor)
        endedIssuers.formUnion(other.endedIssuers)
        uses.merge(other.uses) { $0.union($1) }
    }

    func encode(into writer: inout ByteWriter) {
        for number in [version, policyFloor, rotationFloor] { writer.write(number) }
        writer.write(UInt32(clamping: endedIssuers.count))
        for issuer in endedIssuers.sorted() { writer.write(issuer) }
        for (part, numbers) in uses.sorted(by: { $0.key < $1.key }) where !numbers.isEmpty {
            writer.write(part.issuer)
            writer.write(part.entry)
            writer.write(UInt16(clamping: numbers.ranges.count))
            for range in numbers.ranges {
                writer.write(UInt16(clamping: range.lowerBound))
                writer.write(UInt16(clamping: range.upperBound))
            }
        }
    }
}

extension Checkpoint {
    /// The caller checks that the encoding is the canonical one.
    init(from reader: inout ByteReader) throws(DecodingFailure) {
        version = try reader.readUInt64()
        policyFloor = try reader.readUInt64()
        rotationFloor = try reader.readUInt64()
        for _ in 0..<(try reader.readUInt32()) { endedIssuers.insert(try reader.readUInt64()) }
        while reader.remaining > 0 {
            let part = Part(issuer: try reader.readUInt64(), entry: try reader.readUInt64())
            var ranges: [Range<Int>] = []
            for _ in 0..<(try reader.readUInt16()) {
                let (start, end) = (Int(try reader.readUInt16()), Int(try reader.readUInt16()))
                guard start < end, end <= AdminLimits.uses else { throw .field("uses") }
                ranges.append(start..<end)
            }
            uses[part] = RangeSet(ranges)
        }
    }
}

extension Checkpoint.Part {
    init(issuer: NodeID, entry: Bytes32) {
        self.init(issuer: issuer.bytes.prefix64, entry: entry.prefix64)
    }
}

extension RangeSet<Int> {
    var size: Int { ranges.reduce(0) { $0 + $1.count } }
}
