import DataPlane
import LinuxIO
import MeshBase
import MeshNode

/// Handles API requests.
extension NodeRuntime {
    /// Runs a request against the node and executes the resulting actions, even if the request
    /// throws: the node may have cast a vote that must be persisted.
    ///
    /// Changes are durable once ``savePending()`` has returned without an error.
    package func perform<Answer: Sendable, Refusal: Error>(
        _ request: @Sendable (inout Node) throws(Refusal) -> Answer
    ) throws(Refusal) -> Answer {
        let now = SystemClock.now()
        var actions: [NodeAction] = []
        defer {
            carryOut(actions)
            publish()
            endWatches()
        }
        return try node.perform(at: now, into: &actions, request)
    }

    /// Reads a value from the node.
    package func read<Value: Sendable>(_ body: @Sendable (Node) -> Value) -> Value { body(node) }

    /// Returns the status including the cluster findings, which requires examining every machine.
    package func statusWithFindings() -> NodeStatus {
        writer.checkPresence()
        logDiskStatus()
        var status = status()
        if isStateDeleted {
            // Other findings would be consequences, whose remedies need the state directory.
            status.diagnostics = diskProblems
        } else {
            let hasTraffic = options.interfaceName != nil || options.proxy.isWanted
            node.addFindings(to: &status, hasTraffic: hasTraffic)
        }
        return status
    }

    /// The keys of the packet threads' counters in ``NodeStatus/drops``, which omits zeros.
    package static let packetDropKeys: [String] = PacketDropReason.allCases.map { "packet \($0)" }

    /// The mesh's name in the token, which is not unique.
    package var meshName: String { node.configuration.token.name }
}
