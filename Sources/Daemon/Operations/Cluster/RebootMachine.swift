import ClusterModel
import Glibc
import HTTPAPI
import LinuxIO
import MeshNode

/// Queues a reboot of this machine, which waits for its turn and drains its pods first.
/// ``ShowCluster`` reports the progress.
package struct RebootMachine: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/reboot"

    /// Whether to do nothing unless /run/reboot-required exists; absent means no.
    let ifRequired: Bool?
    /// Whether to return only the plan.
    let dryRun: Bool?
    /// Whether to drop a reboot that has not begun, or that has failed.
    let cancel: Bool?

    package init(ifRequired: Bool = false, dryRun: Bool = false, cancel: Bool = false) {
        self.ifRequired = ifRequired
        self.dryRun = dryRun
        self.cancel = cancel
    }

    package struct Answer: Codable, Hashable, Sendable {
        /// Whether the request has an effect on this machine.
        package var applies: Bool
        /// One sentence for each pod that stops instead of moving.
        package var effects: [String] = []
    }

    /// Debian's and Ubuntu's packages create it, and kured reads it too.
    private static let sentinel: String = "/run/reboot-required"

    package func perform(on node: RunningNode) async throws(APIError) -> Answer {
        let (id, turn, cluster) = await node.runtime.read {
            (
                $0.configuration.identity.node, $0.cluster.coordinator.turn,
                $0.cluster.coordinator.view
            )
        }
        if cancel == true {
            if dryRun != true { await request(false, on: node) }
            let isPending = turn.map {
                $0.change == .reboot && ![.changing, .returning].contains($0.phase)
            }
            return Answer(applies: isPending ?? false)
        }
        guard cluster.role != nil else { throw APIError(Obstacle.notInside) }
        guard ifRequired != true || access(Self.sentinel, F_OK) == 0 else {
            return Answer(applies: false)
        }
        guard cluster.isServing else {
            throw APIError(
                .unavailable,
                "the datastore does not work on this machine, so it cannot be drained",
                fix: "run `edgevpn-swift doctor` there, or use the system's own `reboot`")
        }
        guard dryRun != true else {
            return Answer(applies: true, effects: await node.strandedPods(on: [id]))
        }
        // A second request would cause a second reboot.
        if turn?.change != .reboot || turn?.isUnderWay != true { await request(true, on: node) }
        return Answer(applies: true)
    }

    private func request(_ isWanted: Bool, on node: RunningNode) async {
        await node.runtime.perform { $0.cluster.requestReboot(isWanted: isWanted, &$0.context) }
    }
}
