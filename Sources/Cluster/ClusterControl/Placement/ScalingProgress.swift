import ClusterModel
import MeshBase

/// This machine's part in `cluster scale`. No machine directs the others:
///
/// 1. The admin log gives every node the ``ServerTarget``, and each confirms it in a ``ScalingFact``.
/// 2. Every node derives the same ``ScalingStep`` from the published facts.
/// 3. The machine that the step selects asks the ``Planner`` for a turn, and changes its own role.
/// 4. When the servers and the lease voters match the target, the servers publish it as reached.
///
/// The admin log and the ledger hold all that matters, so a restart only causes a delay.
struct ScalingProgress: Sendable {
    private(set) var leaseVoters: Set<NodeID> = []
    /// When this machine asks for its turn, if the step still selects it then.
    private(set) var due: BootInstant?
    private var isSelected: Bool = false
    private(set) var isChangingRole: Bool = false

    /// Enough time for the facts to reach all nodes, so that they select the same machine.
    private static let delay: Duration = .seconds(5)

    mutating func replaceLeaseVoters(with voters: [NodeID]) { leaseVoters = Set(voters) }

    /// Returns whether the step has selected this machine for long enough.
    mutating func update(isSelected selected: Bool, at now: BootInstant) -> Bool {
        if selected != isSelected { due = selected ? now + Self.delay : nil }
        if let start = due, start <= now { due = nil }
        isSelected = selected
        return selected && due == nil
    }

    mutating func begin() { isChangingRole = true }

    /// Ends the role change once this machine works in any role, or has left.
    mutating func finishIfSettled(_ members: MemberView) {
        if members.isServing || members.stage == .retired { isChangingRole = false }
    }

    /// Returns `nil` if this machine has nothing to publish.
    func fact(_ members: MemberView) -> ScalingFact? {
        let mesh = members.mesh
        // Before that, the fact of the previous run may not have been read.
        guard let target = mesh.serverTarget, mesh.startedAt != nil,
            mesh.bootstrapping.readyCluster != nil, members.isPotentialServer
        else { return nil }
        var fact = ScalingFact(target)
        fact.isChangingRole = isChangingRole
        guard members.stage.role == .server else { return fact }
        fact.isReached = !mesh.isScaling
        fact.areLeaseVotersCurrent = fact.isReached || leaseVoters == Set(members.votingServers)
        return fact
    }
}

extension MemberView {
    fileprivate var isPotentialServer: Bool {
        mesh.configuration.role != .agent || stage.role == .server
    }

    /// Whether a server, or this machine in an earlier run, has published the target as reached.
    var isTargetReportedReached: Bool {
        (votingServers + [mesh.configuration.node]).contains { node in
            mesh.scalingFacts[node].map { $0.target == mesh.serverTarget && $0.isReached } ?? false
        }
    }

    /// Whether the next step can concern this machine. The step itself scans all machines.
    func mayTakeScalingStep(at now: BootInstant) -> Bool {
        guard mesh.isScaling, isServing, isPotentialServer,
            mesh.hasRun(for: ClusterTiming.discoveryPeriod, at: now)
        else { return false }
        return isReadyServer == (knownMembers.count >= mesh.wantedServers)
    }
}
