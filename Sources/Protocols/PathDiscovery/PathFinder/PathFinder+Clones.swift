import MeshBase
import NetAddress

/// The node's interface to the ``CloneDetector``.
extension PathFinder {
    /// How long a node that may be a copy contacts no member: three claims and their responses.
    package static let quietTime = Duration.seconds(1)

    /// Sends claims to `addresses`, to all candidates, and to those that are added until `end`.
    package mutating func searchForClones(
        at addresses: [SocketAddress], until end: BootInstant, now: BootInstant
    ) {
        clones.search(at: addresses, and: firstContact, until: end, now: now)
    }

    /// Ranks this node against a clone to decide which keeps the identity.
    package var seniority: Seniority {
        get { clones.seniority }
        set { clones.seniority = newValue }
    }

    /// Until this instant the node exchanges nothing but claims; `nil` if it is not quiet.
    package var quietUntil: BootInstant? {
        get { clones.quietUntil }
        set { clones.quietUntil = newValue }
    }

    /// Whether a clone is running that has neither conceded nor outranked this node yet.
    package var hasRival: Bool { !clones.table.rivals.isEmpty }

    package var hasCloneEvents: Bool { !clones.events.isEmpty }

    /// Returns the events since the last call.
    package mutating func takeCloneEvents() -> [CloneEvent] {
        defer { clones.events = [] }
        return clones.events
    }

    /// Notifies `members` that this run has given up the identity, so that they drop its sessions.
    package mutating func announceConcession(to members: [NodeID], _ context: inout PathContext) {
        for address in members.compactMap({ peers[$0]?.selected }) {
            clones.sendClaim(to: address, echo: .none, isConcession: true, &wire, &context)
        }
    }

}
