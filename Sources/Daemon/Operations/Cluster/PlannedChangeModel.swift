import ClusterModel
import LinuxIO
import MeshBase
import MeshNode

/// A change that takes one machine out of service on purpose.
package struct PlannedChangeModel: Codable, Hashable, Sendable {
    /// The machine's node ID.
    package var id: String
    package var hostname: String
    /// `promotion`, `demotion`, `upgrade`, `certificate renewal`, `reboot` or `external drain`.
    package var change: String
    /// `queued`, `draining`, `changing` or `returning`. A reboot can also be `overdue` or `failed`.
    package var phase: String
    package var waitingFor: String

    /// In the order in which they happen.
    static func list(_ roster: Roster) -> [PlannedChangeModel] {
        let plan = ChangePlan(roster)
        return plan.entries.map {
            PlannedChangeModel(
                id: "\($0.node)", hostname: roster.hostname($0.node), change: $0.turn.change.noun,
                phase: "\($0.turn.phase)", waitingFor: plan.reason(for: $0))
        }
    }
}

extension RunningNode {
    /// Describes the pods on these machines that a drain stops instead of moving them.
    func strandedPods(on machines: [NodeID]) async -> [String] {
        guard runtime.options.clusterKind.isKubernetes || maintenance == nil else { return [] }
        let (roster, isKubernetes) = await runtime.read {
            (
                $0.roster(at: SystemClock.boot()),
                $0.cluster.datastoreName($0.records) != DatastoreKind.etcd.name
            )
        }
        var lines: [String] = []
        for machine in machines where isKubernetes {
            let member =
                roster.members.first { $0.node == machine }?.name
                ?? roster.agents.first { $0.node == machine }?.name
            guard let member else { continue }
            let pods = await maintenance?.host.strandedPods(of: member)
            lines += (pods ?? ["to list the pods that cannot move, run this command on a server"])
                .map {
                    "\(roster.hostname(machine)): \($0)"
                }
        }
        return lines
    }
}
