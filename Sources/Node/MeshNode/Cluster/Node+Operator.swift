import ClusterPlan
import Consensus
import MeshBase

/// What an operator says about the founding, in person.
package enum OperatorCommand: Hashable, Sendable {
    /// `cluster init`: found here, without waiting for the others' turns.
    case found
    /// `cluster takeover`: give up on the present owner of the claim.
    case takeOver
    /// `cluster reset`: an encoded ``FoundingReset`` that the mesh root signed.
    case reset([UInt8])
}

/// What operators and their work ask of the cluster.
extension Node {
    /// Executes an operator's command.
    ///
    /// - Throws: why it is refused; nothing changed then.
    package mutating func execute(
        _ command: OperatorCommand, at now: Now, into actions: inout [NodeAction]
    ) throws(FoundingRefusal) {
        let input: FoundingInput =
            switch command {
            case .found: .operatorInit
            case .takeOver: .operatorTakeover
            case .reset(let bytes): .operatorReset(bytes)
            }
        let refusal = step(at: now, into: &actions) {
            $0.cluster.stepFounding(input, &$0.context)
        }
        if let refusal { throw refusal }
    }

    /// Begins to leave the datastore for good; the mesh goes on.
    package mutating func leaveCluster(
        at now: Now, into actions: inout [NodeAction]
    ) throws(ClusterLeaveProblem) {
        try step(at: now, into: &actions) { node throws(ClusterLeaveProblem) in
            try node.cluster.leave(&node.context)
        }
    }

    /// Starts to replace this machine's data with a copy from the other servers.
    package mutating func rejoinCluster(
        at now: Now, into actions: inout [NodeAction]
    ) throws(ClusterRejoinProblem) {
        try step(at: now, into: &actions) { node throws(ClusterRejoinProblem) in
            try node.cluster.rejoin(&node.context)
        }
    }

    /// Orders the removal of a dead machine from the datastore.
    ///
    /// - Returns: its name there.
    package mutating func removeFromCluster(
        _ machine: String, at now: Now, into actions: inout [NodeAction]
    ) throws(ClusterRemoveProblem) -> String {
        try step(at: now, into: &actions) { node throws(ClusterRemoveProblem) in
            try node.cluster.remove(machine, &node.context)
        }
    }

    /// A piece of work asks for a lease, or has ended.
    package mutating func lease(
        _ name: String, session: UInt64, isOver: Bool, at now: Now,
        into actions: inout [NodeAction]
    ) -> LeaseStatus {
        step(at: now, into: &actions) {
            $0.cluster.lease(name, session: session, isOver: isOver, &$0.context)
        }
    }

    /// What a lease's status says to a person.
    package func text(of status: LeaseStatus, at now: BootInstant) -> String {
        status.text(at: now) { node in
            (node == id ? configuration.hostname : members[node]?.record?.hostname) ?? node.short
        }
    }
}
