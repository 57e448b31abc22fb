import ClusterPlan
import Consensus
import MeshBase

/// An operator's manual intervention in the bootstrap.
package enum OperatorCommand: Hashable, Sendable {
    /// `cluster init`: bootstrap on this node without waiting for its turn.
    case found
    /// `cluster takeover`: abandon the current owner of the claim.
    case takeOver
    /// `cluster reset`: an encoded ``FoundingReset`` signed with the admin key.
    case reset([UInt8])
}

/// Cluster and lease requests from the API.
extension Node {
    /// Executes an operator command.
    ///
    /// - Throws: the reason for a rejection, in which case nothing has changed.
    package mutating func execute(
        _ command: OperatorCommand, at now: Now, into actions: inout [NodeAction]
    ) throws(FoundingCommandError) {
        let input: FoundingInput =
            switch command {
            case .found: .operatorInit
            case .takeOver: .operatorTakeover
            case .reset(let bytes): .operatorReset(bytes)
            }
        let refusal = step(at: now, into: &actions) { $0.cluster.stepFounding(input, &$0.context) }
        if let refusal { throw refusal }
    }

    /// Starts leaving the datastore permanently. The node stays in the mesh.
    package mutating func leaveCluster(
        at now: Now, into actions: inout [NodeAction]
    ) throws(ClusterLeaveError) {
        let outcome = step(at: now, into: &actions) {
            $0.cluster.stepCoordinator(.leave, &$0.context)
        }
        if case .failure(.leaving(let problem)) = outcome { throw problem }
    }

    /// Starts to replace this machine's data with a copy from the other servers.
    package mutating func rejoinCluster(
        at now: Now, into actions: inout [NodeAction]
    ) throws(ClusterRejoinError) {
        let outcome = step(at: now, into: &actions) {
            $0.cluster.stepCoordinator(.rejoin, &$0.context)
        }
        if case .failure(.rejoining(let problem)) = outcome { throw problem }
    }

    /// Requests the removal of a dead machine from the datastore.
    ///
    /// - Returns: the machine's name in the datastore.
    package mutating func removeFromCluster(
        _ machine: String, at now: Now, into actions: inout [NodeAction]
    ) throws(ClusterRemoveError) -> String {
        let outcome = step(at: now, into: &actions) {
            $0.cluster.stepCoordinator(.remove(machine: machine), &$0.context)
        }
        switch outcome {
        case .success(let name): return name ?? machine
        case .failure(.removing(let problem)): throw problem
        case .failure(.leaving), .failure(.rejoining), .failure(.moving): throw .notServing
        }
    }

    /// Asks a server to take the datastore's leadership from `nodes`, before they are revoked.
    ///
    /// - Returns: whether there is nothing left to wait for. Repeat the call until then, with a time
    ///   limit, because servers of earlier releases do not respond.
    package mutating func moveDatastoreLeader(
        from nodes: [NodeID], at now: Now, into actions: inout [NodeAction]
    ) -> Bool {
        step(at: now, into: &actions) {
            $0.cluster.stepCoordinator(.moveLeader(from: nodes), &$0.context)
            return $0.cluster.coordinator.isLeaderMoved
        }
    }

    /// Requests a lease for a session, or releases it if `isOver` is set.
    package mutating func lease(
        _ name: String, session: UInt64, isOver: Bool, at now: Now,
        into actions: inout [NodeAction]
    ) -> LeaseStatus {
        step(at: now, into: &actions) {
            $0.cluster.lease(name, session: session, isOver: isOver, &$0.context)
        }
    }

    /// Call once, with the operations whose tasks the interpreter can run.
    package mutating func enableMaintenance(restores: Bool, upgrades: Bool) {
        if restores { cluster.maintenance.restore = RestoreCoordinator() }
        guard upgrades else { return }
        cluster.maintenance.upgrade = UpgradeCoordinator()
        cluster.maintenance.participant = UpgradeParticipant()
    }

    /// Starts to validate a command. Exactly one ``MaintenanceOutput/reply(id:_:)`` follows.
    package mutating func submit(
        _ command: MaintenanceCommand, id: UInt64, at now: Now, into actions: inout [NodeAction]
    ) {
        step(at: now, into: &actions) {
            $0.cluster.maintenance.submit(command, id: id, &$0.context)
            $0.runMaintenanceTimers()
        }
    }

    /// Handles the result of a ``MaintenanceOutput/run(_:for:)``.
    package mutating func finishMaintenanceTask(
        of part: MaintenancePart, with result: MaintenanceResult, at now: Now,
        into actions: inout [NodeAction]
    ) {
        guard supersededBy == nil else { return }
        step(at: now, into: &actions) {
            $0.cluster.finishMaintenanceTask(
                of: part, with: result, $0.machines, $0.records, &$0.context)
        }
    }

    /// Starts to move the server role between machines.
    package mutating func moveServers(
        _ names: [(from: String, to: String)], at now: Now, into actions: inout [NodeAction]
    ) throws(ServerMoveError) {
        try step(at: now, into: &actions) { node throws(ServerMoveError) in
            try node.cluster.moveServers(names, node.machines, &node.context)
        }
    }
}
