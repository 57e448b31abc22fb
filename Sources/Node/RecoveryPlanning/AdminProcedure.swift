import AdminLog
import ClusterModel
import Cryptography
import MeshBase

/// What an admin command changes in the cluster.
package enum AdminChange: Hashable, Sendable {
    case forget(NodeID)
    /// These machines lose their membership.
    case revoke(Set<NodeID>)
    case scale(to: Int)

    /// The machines whose evidence must be fresh, in addition to the servers.
    package var subjects: [NodeID] { if case .forget(let machine) = self { [machine] } else { [] } }
}

/// The guard's verdict on an admin command, and the consent with which an operator can override it.
package struct ChangeReview: Codable, Hashable, Sendable {
    package struct Quorum: Codable, Hashable, Sendable {
        /// The datastore's present servers, those that lose their membership, and the others that are
        /// online.
        package let servers: Int
        package let excluded: Int
        package let online: Int
        package let isKept: Bool
    }

    /// Present if no consent allows the command.
    package private(set) var refusal: RecoveryRefusal?
    package private(set) var risks: [AdminRisk] = []
    /// Absent unless a server loses its membership.
    package private(set) var quorum: Quorum?

    /// The review of a command that changes nothing in the cluster.
    package init() {}

    package init(_ change: AdminChange, _ roster: Roster) {
        switch change {
        case .forget(let machine):
            note(roster.obstacle(to: .forget(machine)))
            noteLeases(without: [machine], roster)
        case .revoke(let machines):
            note(roster.obstacle(to: .revoke(machines)))
            noteQuorum(without: machines, roster)
            noteLeases(without: machines, roster)
        case .scale(let count): note(roster.obstacle(to: .scale(to: count)))
        }
    }

    private mutating func note(_ obstacle: Obstacle?) {
        guard let obstacle else { return }
        let (text, fix) = (obstacle.text, obstacle.remedy.text)
        switch obstacle {
        case _ where obstacle.isFinal: refusal = RecoveryRefusal(text, fix: fix)
        case .costsQuorum: risks.append(AdminRisk(.confirmationOrForce, text, fix: fix))
        default: risks.append(AdminRisk(.force, text, fix: fix))
        }
    }

    private mutating func noteQuorum(without machines: Set<NodeID>, _ roster: Roster) {
        guard let rest = roster.quorum(without: machines) else { return }
        let excluded = roster.voters.compactMap(\.node).count(where: machines.contains)
        quorum = Quorum(
            servers: rest.total, excluded: excluded, online: rest.count, isKept: rest.isMet)
        guard rest.isMet, !Majority(rest.count - 1, of: rest.total - excluded).isMet else { return }
        let servers = rest.count == 1 ? "1 server" : "\(rest.count) servers"
        risks.append(
            AdminRisk(
                .none, "with \(servers) online, the datastore loses its quorum if one more fails",
                fix: "add a server soon"))
    }

    /// Lease voters follow the servers only gradually, so they can lose their majority alone.
    private mutating func noteLeases(without machines: Set<NodeID>, _ roster: Roster) {
        let rest = roster.leaseQuorum(without: machines)
        guard !machines.isDisjoint(with: roster.leaseVoters), !rest.isMet else { return }
        let voters = rest.total == 1 ? "1 lease voter" : "\(rest.total) lease voters"
        risks.append(
            AdminRisk(
                .none,
                "`elect` and `lock` will stop working: \(rest.count) of \(voters) would stay online",
                fix: "run `edgevpn-swift cluster appoint` with the owner key afterward"))
    }
}

/// The steps of an admin command before it submits its entries. The command line and the simulator
/// both carry them out.
package struct AdminProcedure: Sendable {
    package enum Step: Sendable {
        /// Refresh the node's roster, and pass the result to ``AdminProcedure/note(_:)``.
        case review(AdminChange)
        /// Get the operator's consent. A dry run ends here.
        case approve(ChangeReview)
    }

    private let change: AdminChange?
    private var latest: ChangeReview?
    private var approved: ChangeReview?

    /// - Parameter change: `nil` for a command that changes nothing in the cluster.
    package init(_ change: AdminChange?) { self.change = change }

    package mutating func note(_ review: ChangeReview) { latest = review }

    /// - Returns: `nil` when the entries may be submitted.
    package mutating func next() throws(RecoveryRefusal) -> Step? {
        if let change, latest == nil { return .review(change) }
        let review = latest.take() ?? ChangeReview()
        if let refusal = review.refusal { throw refusal }
        guard let approved else {
            approved = review
            return .approve(review)
        }
        // A machine may have failed while the operator was reading.
        guard review.risks.allSatisfy({ $0.requires == .none || approved.risks.contains($0) })
        else {
            throw .outdated
        }
        return nil
    }
}
