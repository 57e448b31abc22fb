import Bootstrap
import ClusterControl
import ClusterModel
import MeshBase

/// An operator's manual intervention in the bootstrap.
package enum OperatorCommand: Hashable, Sendable {
    /// `cluster init`: bootstrap on this node without waiting for its turn.
    case found
    /// `cluster takeover`: abandon the current owner of the claim.
    case takeOver
    /// The result of `cluster restore`, `adopt`, `appoint`, `reset` or `keep`.
    case order(BootstrapOrder)
}

/// Cluster requests from the API. A request that throws has changed nothing.
extension Cluster {
    package mutating func execute(
        _ command: OperatorCommand, _ context: inout StepContext
    ) throws(BootstrapCommandError) {
        let input: BootstrapInput =
            switch command {
            case .found: .operatorInit
            case .takeOver: .operatorTakeover
            case .order(let order): .operatorOrder(order)
            }
        if let refusal = stepBootstrap(input, &context) { throw refusal }
    }

    /// Starts leaving the datastore permanently. The node stays in the mesh.
    package mutating func leave(_ context: inout StepContext) throws(Obstacle) {
        if case .failure(.blocked(let error)) = stepCoordinator(.leave, &context) { throw error }
    }

    /// Starts to replace this machine's data with a copy from the other servers.
    mutating func rejoin(_ context: inout StepContext) throws(Obstacle) {
        if case .failure(.blocked(let error)) = stepCoordinator(.rejoin, &context) { throw error }
    }

    /// Asks for a turn to reboot this machine, or cancels that request.
    package mutating func requestReboot(isWanted: Bool, _ context: inout StepContext) {
        stepCoordinator(.request(.reboot, isWanted: isWanted), &context)
    }

    /// Retries a failed start of the datastore without waiting for the backoff.
    package mutating func retry(_ context: inout StepContext) {
        _ = stepCoordinator(.retry, &context)
    }

    /// Requests the removal of a dead machine from the datastore.
    ///
    /// - Returns: the machine's name in the datastore.
    package mutating func remove(
        _ machine: String, _ context: inout StepContext
    ) throws(ClusterRemoveError) -> String {
        switch stepCoordinator(.remove(machine: machine), &context) {
        case .success(let name): return name ?? machine
        case .failure(.removing(let problem)): throw problem
        case .failure(.blocked), .failure(.moving): throw .blocked(.notServing)
        }
    }

    /// Asks a server to take the datastore's leadership from `nodes`, before they are revoked.
    ///
    /// - Returns: whether there is nothing left to wait for. Repeat the call until then, with a time
    ///   limit, because a server may not respond.
    package mutating func moveLeader(from nodes: [NodeID], _ context: inout StepContext) -> Bool {
        stepCoordinator(.moveLeader(from: nodes), &context)
        return coordinator.isLeaderMoved
    }

    /// Call once, with the operations whose tasks the interpreter can run.
    package mutating func enableMaintenance(restores: Bool, upgrades: Bool, renews: Bool = false) {
        if restores { maintenance.restore = RestoreCoordinator() }
        if renews { maintenance.renewal = CertificateRenewal() }
        guard upgrades else { return }
        maintenance.upgrade = UpgradeCoordinator()
        maintenance.participant = UpgradeParticipant()
    }
}
