import ClusterModel
import Cryptography
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import RecoveryPlanning

/// Refreshes the roster, and shows whether an admin command may change the cluster now.
package struct ReviewChange: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/review"

    package enum Change: String, Codable, Hashable, Sendable, CaseIterable {
        case none, forget, revoke, scale
    }

    let change: Change
    /// The node IDs of the machines to forget or revoke, or of further machines to ping.
    let machines: [String]?
    /// The number of servers, for `scale`.
    let servers: Int?

    package init(refreshing machines: [NodeID]) {
        (change, self.machines, servers) = (.none, machines.map(\.description), nil)
    }

    package init(_ change: AdminChange) {
        switch change {
        case .forget(let id): (self.change, machines, servers) = (.forget, ["\(id)"], nil)
        case .revoke(let ids):
            (self.change, machines, servers) = (.revoke, ids.map(\.description), nil)
        case .scale(let count): (self.change, machines, servers) = (.scale, nil, count)
        }
    }

    package struct Answer: Codable, Hashable, Sendable {
        package var review: ChangeReview
        /// The datastore's machines, sorted by hostname.
        package var roster: [RosterMachineModel]
    }

    package func perform(on node: RunningNode) async throws(APIError) -> Answer {
        let ids = (machines ?? []).compactMap { Bytes32(hex: $0).map(NodeID.init) }
        guard ids.count == machines?.count ?? 0 else {
            throw APIError(.invalid, "a node ID is not valid", fix: "use 64 hexadecimal digits")
        }
        let requested = try adminChange(ids)
        await node.refreshRoster(including: requested?.subjects ?? ids)
        let roster = await node.runtime.read { $0.roster(at: SystemClock.boot()) }
        return Answer(
            review: requested.map { ChangeReview($0, roster) } ?? ChangeReview(),
            roster: roster.machines.filter { $1.role != nil }.map(RosterMachineModel.init)
                .sorted { $0.hostname < $1.hostname })
    }

    private func adminChange(_ ids: [NodeID]) throws(APIError) -> AdminChange? {
        switch (change, ids.first, servers) {
        case (.none, _, _): nil
        case (.forget, let id?, _) where ids.count == 1: .forget(id)
        case (.revoke, _, _): .revoke(Set(ids))
        case (.scale, _, let count?): .scale(to: count)
        case (.forget, _, _), (.scale, _, _):
            throw APIError(
                .invalid, "the change has no subject",
                fix: "specify one machine for forget, and servers for scale")
        }
    }
}

/// A server or an agent, as the responding node knows it.
package struct RosterMachineModel: Codable, Hashable, Sendable {
    package var id: String
    package var hostname: String
    package var role: TrustMemberModel.Role
    package var state: Roster.State
    package var isInOtherHistory: Bool
    package var data: Roster.DataVerdict
    /// The time since it last responded to a refresh; absent if it never has.
    package var evidenceAgeMs: Double?

    fileprivate init(_ id: NodeID, _ machine: Roster.Machine) {
        self.id = "\(id)"
        hostname = machine.name
        role = machine.role == .server ? .server : .agent
        state = machine.state
        isInOtherHistory = machine.isInOtherHistory
        data = machine.data
        evidenceAgeMs = machine.evidenceAge?.inMilliseconds
    }
}

extension RunningNode {
    /// Call before every command that changes the cluster. It takes one round trip, or 8 s if a
    /// machine has just failed.
    func refreshRoster(including others: [NodeID] = []) async {
        await runtime.perform { $0.refreshRoster(including: others) }
        while await !runtime.read({ $0.isRosterFresh }) {
            guard (try? await Task.sleep(for: .milliseconds(10))) != nil else { return }
        }
    }
}

extension APIError {
    init(_ obstacle: Obstacle) {
        self.init(.refused, obstacle.text, fix: obstacle.remedy.text)
    }
}
