import MeshBase

/// A reported state of one member.
package struct Rumor: Hashable, Sendable {
    /// `.alive`, `.suspect`, `.dead` or `.left`.
    package var state: MemberState
    package var subject: NodeID
    package var incarnation: UInt32
    /// The node that reports the state. Independent accusers shorten a suspicion.
    package var accuser: NodeID

    /// Whether the subject reported this itself. A forwarded rumor has its sender as the accuser.
    var isFirstHand: Bool { state != .suspect && accuser == subject }

    var encodedCount: Int { carriesAccuser ? 69 : 37 }
    private var carriesAccuser: Bool { state == .suspect }

    func encode(into writer: inout ByteWriter) {
        writer.write(state.rawValue)
        writer.write(subject)
        writer.write(incarnation)
        if carriesAccuser { writer.write(accuser) }
    }

    package init(state: MemberState, subject: NodeID, incarnation: UInt32, accuser: NodeID) {
        self.state = state
        self.subject = subject
        self.incarnation = incarnation
        self.accuser = accuser
    }

    init(from reader: inout ByteReader, sender: NodeID) throws(DecodingFailure) {
        guard let state = MemberState(rawValue: try reader.readByte()), state != .unknown else {
            throw .field("member state")
        }
        self.state = state
        subject = try reader.readNodeID()
        incarnation = try reader.readUInt32()
        accuser = sender
        if carriesAccuser { accuser = try reader.readNodeID() }
    }
}

/// A SWIM message; the channel authenticates the sender.
///
///     size  field
///     1     kind
///     4     the sender's incarnation
///     4     sequence (none in a gossip)
///     32    target (ping request only)
///     1     number of rumors
///     ...   rumors: state, subject, incarnation, and for a suspicion its accuser
///     1     optional extension: 1 = a summary follows, 2 = the rumors are table rows
///     16    a ``TableSummary``
///     ...   skipped: fields of later releases
package struct SwimMessage: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case ping(sequence: UInt32)
        case ack(sequence: UInt32)
        /// The target of an indirect probe did not respond in time.
        case nack(sequence: UInt32)
        case pingRequest(sequence: UInt32, target: NodeID)
        case gossip
    }

    package var kind: Kind
    package var incarnation: UInt32
    package var rumors: [Rumor] = []
    package var summary: TableSummary?
    /// Whether the rumors are rows of the sender's table, which may be old. Excludes a summary.
    package var isRepair: Bool = false

    private static let summaryTag: UInt8 = 1
    private static let repairTag: UInt8 = 2

    /// The encoded size without the rumors.
    var overhead: Int {
        let trailer = summary == nil ? (isRepair ? 1 : 0) : 1 + TableSummary.encodedCount
        return switch kind {
        case .ping, .ack, .nack: 10 + trailer
        case .pingRequest: 42 + trailer
        case .gossip: 6 + trailer
        }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: SwimLimits.messageBytes)
        switch kind {
        case .ping(let sequence): writeHead(1, sequence, into: &writer)
        case .ack(let sequence): writeHead(2, sequence, into: &writer)
        case .nack(let sequence): writeHead(3, sequence, into: &writer)
        case .pingRequest(let sequence, let target):
            writeHead(4, sequence, into: &writer)
            writer.write(target)
        case .gossip: writeHead(5, nil, into: &writer)
        }
        writer.write(UInt8(rumors.count))
        for rumor in rumors { rumor.encode(into: &writer) }
        if let summary {
            writer.write(Self.summaryTag)
            summary.encode(into: &writer)
        } else if isRepair {
            writer.write(Self.repairTag)
        }
        return writer.bytes
    }

    package init(kind: Kind, incarnation: UInt32) {
        self.kind = kind
        self.incarnation = incarnation
    }

    package init(decoding bytes: [UInt8], sender: NodeID) throws(DecodingFailure) {
        guard bytes.count <= SwimLimits.messageBytes else { throw .field("length") }
        var reader = ByteReader(bytes)
        let tag = try reader.readByte()
        incarnation = try reader.readUInt32()
        switch tag {
        case 1: kind = .ping(sequence: try reader.readUInt32())
        case 2: kind = .ack(sequence: try reader.readUInt32())
        case 3: kind = .nack(sequence: try reader.readUInt32())
        case 4:
            kind = .pingRequest(
                sequence: try reader.readUInt32(), target: try reader.readNodeID())
        case 5: kind = .gossip
        default: throw .field("message kind")
        }
        for _ in 0..<(try reader.readByte()) {
            rumors.append(try Rumor(from: &reader, sender: sender))
        }
        let extensionTag = try? reader.readByte()
        isRepair = extensionTag == Self.repairTag
        if extensionTag == Self.summaryTag { summary = try? TableSummary(from: &reader) }
    }

    private func writeHead(_ tag: UInt8, _ sequence: UInt32?, into writer: inout ByteWriter) {
        writer.write(tag)
        writer.write(incarnation)
        if let sequence { writer.write(sequence) }
    }
}
