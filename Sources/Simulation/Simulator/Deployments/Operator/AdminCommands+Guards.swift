import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import RecoveryPlanning

/// The guards of the admin commands, and operators who try them at the wrong time.
extension AdminCommands {
    func refreshRoster(on index: Int, including others: [NodeID] = []) throws(DeploymentFailure) {
        try require(on: index) { $0.refreshRoster(including: others) }
        while simulation.node(of: index)?.isRosterFresh == false { try run.advance(seconds: 1) }
    }

    /// Runs the command line's ``AdminProcedure``, in which the operator consents to every risk.
    ///
    /// - Returns: what the operator was shown; `nil` if the command was refused.
    func review(_ change: AdminChange, on index: Int) throws(DeploymentFailure) -> ChangeReview? {
        var procedure = AdminProcedure(change)
        var shown: ChangeReview?
        while true {
            let step: AdminProcedure.Step?
            do throws(RecoveryRefusal) { step = try procedure.next() } catch {
                simulation.tell("n\(index) refuses \(change): \(error.text)")
                return nil
            }
            switch step {
            case nil: return shown
            case .approve(let review): shown = review
            case .review(let change):
                try refreshRoster(on: index, including: change.subjects)
                procedure.note(roster(on: index).map { ChangeReview(change, $0) } ?? ChangeReview())
            }
        }
    }

    /// The operator repeats a command that is refused.
    func approve(_ change: AdminChange, on index: Int) throws(DeploymentFailure) {
        for _ in 0..<3 where try review(change, on: index) != nil { return }
        throw DeploymentFailure(.command, "n\(index) refuses \(change)")
    }

    /// Runs `forget` just after its machine and the quorum have failed.
    func forgetDuringOutage(_ selection: Int) throws(DeploymentFailure) {
        guard servers.count >= 2 else { return }
        let survivor = try server(selectedBy: selection)
        let lost = servers.filter { $0 != survivor }
        run.powerOff([lost[0]])
        try run.advance(seconds: HealthChecker.detectionSeconds)
        run.powerOff(lost)
        // The simulated datastore ignores partitions, so it seems to work without the servers that the mesh has lost.
        let node = simulation.node(of: survivor)
        guard lost.contains(where: { node?.isOnline(id(of: $0)) == true }) else { return }
        guard let shown = try review(.forget(id(of: lost[0])), on: survivor),
            shown.risks.contains(where: { $0.requires == .force })
        else {
            throw DeploymentFailure(
                .command, "n\(survivor) does not warn that `forget` has no quorum")
        }
    }

    /// No command may take a server from a cluster that is split or has damaged data.
    func requireRefusals(on index: Int) throws(DeploymentFailure) {
        var accepted: [String] = []
        if try review(.scale(to: 1), on: index)?.risks.isEmpty == true { accepted.append("scale") }
        try require(on: index) { node in
            if (try? node.cluster.leave(&node.context)) != nil { accepted.append("leave") }
            if (try? node.cluster.moveServers([], node.machines, &node.context)) != nil {
                accepted.append("move")
            }
        }
        if roster(on: index)?.obstacle(to: .upgrade) == nil { accepted.append("upgrade") }
        guard accepted.isEmpty else {
            throw DeploymentFailure(.command, "n\(index) accepts \(accepted) at a bad time")
        }
    }

    /// Runs `decide`, while a second operator on the other side is asked whether to keep that one.
    func keepAgainstLateOperator(_ decide: () throws(DeploymentFailure) -> Void)
        throws(DeploymentFailure)
    {
        let split = servers.filter { roster(on: $0)?.split == .withTwoQuorums }
        if let wanted = split.first(where: { simulation.datastores.hasWantedHistory(id(of: $0)) }) {
            try requireRefusals(on: wanted)
        }
        guard
            let index = split.first(where: { !simulation.datastores.hasWantedHistory(id(of: $0)) }),
            let before = recoveryState(on: index),
            var late = try? RecoveryProcedure(.keep(.id(before.duties.cluster.name)), before)
        else { return try decide() }
        while let step = try? late.next(before) {
            if case .approve = step { break }
        }
        try decide()
        try run.advance(seconds: 10)
        // An operator whose node has not received the decision acts at the same time, and not late.
        guard let after = recoveryState(on: index),
            after.duties.supersession != before.duties.supersession
        else { return }
        while let step = try? late.next(after) {
            if case .submitOrders = step {
                throw DeploymentFailure(.command, "n\(index) signs an outdated `cluster keep`")
            }
        }
    }

    func roster(on index: Int) -> Roster? {
        let now = simulation.clock(of: index).boot
        return simulation.machines[index].withNode { $0.roster(at: now) }
    }

    private func recoveryState(on index: Int) -> RecoveryState? {
        simulation.node(of: index).map { RecoveryState($0, at: simulation.clock(of: index).boot) }
    }
}
