import MeshBase

/// Something that takes one machine out of service on purpose. The raw values are published.
package enum PlannedChange: UInt8, Hashable, Sendable, CaseIterable {
    case promotion = 1
    case demotion, upgrade, renewal
    /// A renewal that accepts a pause of the datastore, because the certificates are about to expire.
    case urgentRenewal
    case reboot
    /// An operator or another program has cordoned the machine's Node.
    case external
    /// A change of a later release.
    case other = 255

    /// `nil` if the pods keep running.
    package var drain: DrainScope? {
        switch self {
        case .promotion, .demotion, .reboot: .all
        case .upgrade: .movable
        case .renewal, .urgentRenewal, .external, .other: nil
        }
    }

    package var changesRole: Bool { self == .promotion || self == .demotion }

    package var noun: String {
        switch self {
        case .promotion: "promotion"
        case .demotion: "demotion"
        case .upgrade: "upgrade"
        case .renewal, .urgentRenewal: "certificate renewal"
        case .reboot: "reboot"
        case .external: "external drain"
        case .other: "change"
        }
    }
}

/// A machine's place in the order of planned changes, and how far its change has got.
package struct Turn: Hashable, Sendable {
    /// The raw values are published.
    package enum Phase: UInt8, Hashable, Sendable, CaseIterable {
        case queued = 1
        case draining, changing
        /// The change is made, and the machine is not in service yet.
        case returning
        /// The machine has rebooted, and has not worked for a long time.
        case overdue
        /// The machine has not rebooted.
        case failed
    }

    package var change: PlannedChange
    package var phase: Phase = .queued
    /// Lower tickets go first.
    package var ticket: UInt32
    /// What the servers grant. A new number makes them choose again.
    package var number: UInt64
    /// The machine's boot when it asked. A reboot is over once the machine has another.
    package var boot: UInt64
    /// What the machine itself waits for. It contains no output of other programs.
    package var detail: String = ""

    package init(_ change: PlannedChange, ticket: UInt32, number: UInt64, boot: UInt64) {
        self.change = change
        self.ticket = ticket
        self.number = number
        self.boot = boot
    }

    /// Whether no other machine may begin a change.
    package var isUnderWay: Bool { phase != .queued && !isStalled }

    /// Whether a reboot has gone wrong, which stops only the other reboots.
    package var isStalled: Bool { phase == .overdue || phase == .failed }

    /// How the ``detail`` begins while the API refuses an eviction.
    package static let refusedEviction: String = "cannot evict"

    var isEvictionRefused: Bool { phase == .draining && detail.hasPrefix(Self.refusedEviction) }
}

/// A machine's part in the planned changes; see docs/development/protocols/planner.md.
///
///     1      flags; 1 = has a turn, 2 = has a grant, 4 = out of service
///     1      with a turn: the change
///     1      its phase
///     4      its ticket
///     8      its number
///     8      its boot
///     1 + n  its detail
///     32     with a grant: the machine
///     8      the number of that machine's turn
///     n      fields of later releases; ignored
package struct TurnFact: Hashable, Sendable {
    /// A server's consent to one turn.
    package struct Grant: Hashable, Sendable {
        package var node: NodeID
        package var number: UInt64

        package init(_ node: NodeID, number: UInt64) {
            self.node = node
            self.number = number
        }
    }

    package var turn: Turn?
    package var grant: Grant?
    /// Whether new connections to Services should go to other machines.
    package var isOutOfService: Bool = false

    package init(turn: Turn? = nil, grant: Grant? = nil) {
        self.turn = turn
        self.grant = grant
    }
}

extension TurnFact {
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        let flags: [UInt8] = [turn == nil ? 0 : 1, grant == nil ? 0 : 2, isOutOfService ? 4 : 0]
        writer.write(flags.reduce(0, |))
        if let turn {
            writer.write(turn.change.rawValue)
            writer.write(turn.phase.rawValue)
            writer.write(turn.ticket)
            writer.write(turn.number)
            writer.write(turn.boot)
            writer.write(shortText: turn.detail, limit: 255)
        }
        if let grant {
            writer.write(grant.node)
            writer.write(grant.number)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let flags = try reader.readByte()
        isOutOfService = flags & 4 != 0
        if flags & 1 != 0 {
            let change = PlannedChange(rawValue: try reader.readByte()) ?? .other
            let phase = Turn.Phase(rawValue: try reader.readByte()) ?? .changing
            var found = Turn(
                change, ticket: try reader.readUInt32(), number: try reader.readUInt64(),
                boot: try reader.readUInt64())
            found.phase = phase
            found.detail = try reader.readShortText().printable
            turn = found
        }
        if flags & 2 != 0 {
            grant = Grant(try reader.readNodeID(), number: try reader.readUInt64())
        }
    }
}

extension ClusterFactKey {
    /// A ``TurnFact``.
    package static let turn: String = "turn"
}
