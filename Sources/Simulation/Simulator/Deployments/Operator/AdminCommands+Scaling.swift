import AdminLog
import ClusterModel
import MeshBase
import MeshNode

/// `cluster scale`, and the invariant that it ends.
extension AdminCommands {
    /// Four role changes, each with a change of the lease voters, by a clock that may be slow.
    static let scalingSeconds: Int = 240

    /// Signs the number unless the command would refuse it. The next event may interrupt the nodes.
    func scale(to count: Int, isInterrupted: Bool) throws(DeploymentFailure) {
        guard try review(.scale(to: count), on: adminMachine) != nil else { return }
        if !isInterrupted { run.health.watchLogs() }
        try administer { try $0.scale(to: count) }
        model.scaledServers = count
    }

    /// The operator repeats the command if every machine has lost the admin log.
    func repeatLostScaling() throws(DeploymentFailure) {
        guard let count = model.scaledServers, let node = simulation.node(of: adminMachine),
            node.adminLog.state.serverCount == nil
        else { return }
        try administer { try $0.scale(to: count) }
    }

    var scalingProblem: DeploymentFailure? {
        guard model.scaledServers != nil else { return nil }
        for server in servers {
            guard let health = roster(on: server), health.isScaling,
                health.scalingStep != .done
            else { continue }
            return DeploymentFailure(.cluster, "n\(server) is scaling: \(health.scalingStep)")
        }
        return nil
    }

}
