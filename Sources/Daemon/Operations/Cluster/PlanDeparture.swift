import AdminLog
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import ProcessSupport

/// Shows what ``LeaveCluster`` or ``RemoveMachine`` would do, and fails as they would.
package struct PlanDeparture: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/departure"

    /// The machine to remove; absent if this machine is to leave.
    let machine: String?

    package init(_ machine: String?) { self.machine = machine }

    package struct Answer: Codable, Hashable, Sendable {
        /// One sentence for each duty of the machine.
        package var effects: [String]
    }

    package func perform(on node: RunningNode) async throws(APIError) -> Answer {
        await node.refreshRoster()
        var answer = try await node.runtime.perform { state throws(APIError) in try plan(state) }
        if machine == nil {
            answer.effects += await node.strandedPods(on: [
                await node.runtime.read { $0.configuration.identity.node }
            ])
        }
        return answer
    }

    /// Runs the request on a copy, whose actions are never executed.
    private func plan(_ node: MeshNode.Node) throws(APIError) -> Answer {
        var copy = node
        let status = copy.status(at: SystemClock.boot())
        guard let machine else {
            try LeaveCluster.apply(to: &copy)
            return Answer(
                effects: ["datastore: removes this machine, which stops it and renames its data"]
                    + duties(of: status.id, copy, status))
        }
        let name = try RemoveMachine(machine).apply(to: &copy)
        let id =
            status.cluster.members.first { $0.name == name }?.node
            ?? status.cluster.agents.first { $0.name == name }?.node
        return Answer(
            effects: ["datastore: removes \(name)"]
                + (id.map { duties(of: $0, copy, status) } ?? []))
    }

    private func duties(of id: NodeID, _ node: MeshNode.Node, _ status: NodeStatus) -> [String] {
        var lines: [String] = []
        if status.cluster.members.contains(where: { $0.node == id }) {
            let count = node.roster(at: status.takenAt).remainingServers(without: id)
            lines.append(
                "server slot: becomes free for an agent, with \(counted(count, "server")) left")
        }
        if status.leaseVoters.contains(id) {
            lines.append(
                node.appointmentReport(at: status.takenAt).hasLeaseQuorum
                    ? "lease vote: passes to the remaining servers"
                    : "lease vote: most voters are offline, so run `edgevpn-swift cluster appoint` afterward"
            )
        }
        let log = node.adminLog.state
        for invitation in log.usableInvitations(at: node.context.now.wall)
        where log.availableSponsors(of: invitation).contains(id) {
            lines.append(
                "invitation \(invitation.terms.issuer.short): keeps this sponsor until you run `edgevpn-swift forget \(id.short)`"
            )
        }
        return lines
    }
}
