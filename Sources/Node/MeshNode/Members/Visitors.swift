import Membership
import MeshBase

// A visitor is a member that is normally offline. Unlike an ephemeral node, it keeps its name, its
// grants and its membership. It makes contact when it returns, so no node searches for it.

extension MachineFacts {
    package var isVisitor: Bool {
        get { self[.visitor] != nil }
        set { self[.visitor] = newValue ? [] : nil }
    }
}

extension Member {
    /// Whether the member is a visitor that is offline.
    var isAway: Bool { !isPresent && facts.isVisitor }
}

/// How far a node has come in learning the current state of its mesh.
package enum ContactStage: String, Codable, Hashable, Sendable, CaseIterable {
    case none
    /// A member's port accepts TCP connections, but the member ignores this node.
    case ignored
    case connected
    /// The node has the ledger and the admin log of a member that is not a visitor.
    case synchronized
}

extension Node {
    /// The members that are expected to be online.
    var residents: [NodeID: Member] { members.filter { !$1.facts.isVisitor } }

    package var contactStage: ContactStage {
        let connected = residents.filter(\.value.isConnected)
        guard !connected.isEmpty else { return reachability.paths.hasOpenStream ? .ignored : .none }
        // A member without a confirmation has an empty admin log, which it does not announce.
        let isSynchronized = connected.contains { id, member in
            records.ledger.hasCaughtUp(with: id)
                && (member.facts.logConfirmation == nil || adminLog.isSynchronized(with: id))
        }
        return isSynchronized ? .synchronized : .connected
    }

    /// A visitor's last packets can arrive after its departure, and create paths again. A path that has
    /// just responded belongs to a new visit.
    mutating func endPastVisits() {
        for (id, member) in members.filter(\.value.isAway).sorted(by: { $0.key < $1.key })
        where !reachability.paths.isConfirmed(id, at: context.now.boot) {
            endVisit(of: member.certificate)
        }
    }

    /// Drops the visitor's paths and sessions, which ends all probes and handshakes.
    mutating func endVisit(of visitor: MembershipCertificate) {
        peering.known[visitor.nodeID]?.dropQueuedTraffic()
        peering.resetTunnel(with: visitor.nodeID, &context)
        reachability.forget(visitor.nodeID, &context)
        reachability.acceptMessages(of: visitor)
    }
}
