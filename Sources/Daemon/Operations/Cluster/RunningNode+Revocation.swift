import MeshBase
import MeshNode
import Runtime

extension RunningNode {
    /// Enough for a leadership transfer over a slow path, and short enough for a stolen machine.
    private static let handoverLimit = Duration.seconds(3)

    /// Moves etcd's leadership away from `nodes`, so that cutting them off blocks no writes.
    ///
    /// Call this on any member, directly before you submit the revocation. It never fails, and
    /// returns at once if none of the nodes is a ready server. Nothing has to be called afterward:
    /// the servers remove a machine that the admin log revokes.
    package func prepareRevocation(of nodes: [NodeID]) async {
        let end = ContinuousClock.now + RunningNode.handoverLimit
        repeat {
            let isDone = await runtime.perform { $0.cluster.moveLeader(from: nodes, &$0.context) }
            if isDone { return }
            guard (try? await Task.sleep(for: .milliseconds(100))) != nil else { return }
        } while ContinuousClock.now < end
    }
}
