import LinuxIO
import MeshBase
import MeshNode

/// What people and their programs ask of the node.
extension NodeRuntime {
    /// Has the node do what somebody asks, and carries out what it wants, also when it refuses: by
    /// then it may have cast a vote that it must not forget.
    ///
    /// What the node changed is durable when this returns, unless ``saveWaiting()`` says otherwise.
    package func perform<Answer: Sendable, Refusal: Error>(
        _ request: @Sendable (inout Node, Now, inout [NodeAction]) throws(Refusal) -> Answer
    ) throws(Refusal) -> Answer {
        let now = SystemClock.now()
        var actions: [NodeAction] = []
        defer {
            carryOut(actions, at: now)
            publish()
            endWatches()
        }
        return try request(&node, now, &actions)
    }

    /// Looks something up in the node.
    package func read<Value: Sendable>(_ look: @Sendable (Node) -> Value) -> Value { look(node) }

    /// The status with what is wrong with the cluster, for which every machine is looked at.
    package func judgedStatus() -> NodeStatus {
        var status = status()
        status.cluster.findings = node.clusterFindings(at: SystemClock.boot())
        return status
    }

    /// What the token calls the mesh; another one may have the same name.
    package var meshName: String { node.configuration.token.name }
}
