import Membership
import MeshBase

/// All other nodes with a verified certificate. The table records which of them have changed.
package struct MemberTable: Sendable {
    private(set) var all: [NodeID: Member] = [:]
    /// An index of the members that are ``Member/isConnected``.
    private(set) var connected: Set<NodeID> = []
    /// An index of the members that have a session for sending, which may outlast the connection.
    private(set) var withSession: Set<NodeID> = []
    /// Each modified member as it was at the last ``takeChanges()``.
    private var originals: [NodeID: Member?] = [:]

    package init() {}

    var count: Int { all.count }
    /// Whether the mesh is so small that all its members are neighbors.
    var isFullMesh: Bool { count < SessionGraph.fullMeshLimit }
    var hasChanges: Bool { !originals.isEmpty }

    package subscript(id: NodeID) -> Member? {
        get { all[id] }
        _modify {
            if originals.index(forKey: id) == nil { originals.updateValue(all[id], forKey: id) }
            yield &all[id]
            let member = all[id]
            if member?.isConnected == true { connected.insert(id) } else { connected.remove(id) }
            if member?.sending != nil { withSession.insert(id) } else { withSession.remove(id) }
        }
    }

    mutating func takeChanges() -> [MemberChange] {
        defer { originals.removeAll() }
        return originals.keys.sorted().map {
            MemberChange(id: $0, before: originals[$0] ?? nil, after: all[$0])
        }
    }
}

/// A member before and after a handler; `nil` where it was not in the table.
final class MemberChange: Sendable {
    let id: NodeID
    let before: Member?
    let after: Member?

    init(id: NodeID, before: Member?, after: Member?) {
        (self.id, self.before, self.after) = (id, before, after)
    }

    var hasReturned: Bool { after?.state == .alive && before?.state != .alive }

    /// Whether the member may have restarted with another admin log.
    var mayHaveAnotherLog: Bool {
        guard let after, after.facts.areKnown else { return false }
        return hasReturned || after.sending != nil && after.sending != before?.sending
            || after.facts[.release] != before?.facts[.release]
    }
}

extension MemberTable {
    mutating func dropExpiredTraffic(at now: BootInstant) {
        for (id, member) in all where member.hasExpiredTraffic(at: now) {
            self[id]?.dropQueuedTraffic()
        }
    }

    /// Drops the frames that wait for a session, because one may carry a vote that was not written.
    mutating func dropWaitingFrames() {
        for member in all.keys.sorted() where self[member]?.waiting.isEmpty == false {
            self[member]?.waiting.removeAll()
        }
    }
}
