import AdminLog
import MeshBase

/// The order of a recovery's steps. The command line and the simulator both carry them out.
package struct RecoveryProcedure: Sendable {
    package enum Step: Sendable {
        /// Refresh the node's roster, including these machines.
        case refresh([NodeID])
        /// Check the owner key and the new data, and change nothing. A dry run ends here.
        case verify
        /// Get the operator's consent for the plan.
        case approve
        /// Restore the backup's mesh, present this machine's admission, and wait for the members.
        /// That only adds knowledge.
        case contactSurvivors
        /// Get consent for the risks that the survivors have revealed.
        case approveRisks([AdminRisk])
        /// Sign `forget` again. The backup has later ledger entries of these machines than the
        /// previous command covered, which looks as if they had returned.
        case forget([NodeID])
        /// Hand the invitations of offline sponsors to a machine that is online.
        case replaceSponsors
        /// Unpack the data of a rebuild, or run an in-place restore to its end.
        case loadData
        /// Sign and submit the plan's orders. The nodes finish the work without the command.
        case submitOrders
        case revoke([NodeID])
        /// Run the procedure for ``RecoveryIntent/appoint``, if the owner key is available.
        case appointVoters
        case awaitCluster(generation: UInt32)
    }

    private enum Item: Sendable {
        case step(Step)
        case refresh
        case plan
        case planAgain
        case confirm
        case checkVoters
    }

    package private(set) var plan: RecoveryPlan
    private let intent: RecoveryIntent
    /// The machines that the node had forgotten before the recovery.
    private let forgotten: Set<NodeID>
    private var items: [Item] = []
    /// The machines that the plan relied on before a refresh.
    private var expected: Set<NodeID> = []

    package init(_ intent: RecoveryIntent, _ state: RecoveryState) throws(RecoveryRefusal) {
        self.intent = intent
        forgotten = Set(state.log.state.forgotten.keys).subtracting(state.members.map(\.id))
        plan = try RecoveryPlan(intent, state)
        if case .restoreInPlace(_, let without) = intent {
            // The restore itself waits for a response from each server that it does not exclude.
            items = [.step(.verify), .step(.approve), .confirm, .step(.loadData)]
            if !without.isEmpty { items.append(.checkVoters) }
        } else if !plan.orders.isEmpty {
            items = [.refresh, .plan]
        }
    }

    /// - Parameter state: the node's state after the previous step.
    /// - Returns: `nil` when the recovery is complete.
    package mutating func next(_ state: RecoveryState) throws(RecoveryRefusal) -> Step? {
        guard !items.isEmpty else { return nil }
        switch items.removeFirst() {
        case .step(let step): return step
        case .refresh:
            expected.formUnion(onlineMachines(state))
            return .refresh(expected.sorted())
        case .confirm:
            guard plan.isStillTrue(in: state) else { throw .outdated }
            return try next(state)
        case .plan:
            try planWithResponders(state)
            items = [.step(.approve)]
            items +=
                plan.contactsSurvivors
                ? [.step(.contactSurvivors), .refresh, .planAgain] : orderSteps
            return .verify
        case .planAgain:
            let approved = plan.risks
            try planWithResponders(state)
            let revived = state.members.filter { !$0.isOnline && forgotten.contains($0.id) }
            items = (revived.isEmpty ? [] : [.step(.forget(revived.map(\.id)))]) + orderSteps
            return .approveRisks(plan.risks.filter { !approved.contains($0) })
        case .checkVoters: return state.duties.hasLeaseQuorum ? nil : .appointVoters
        }
    }

    /// The machines that the plan relies on.
    private func onlineMachines(_ state: RecoveryState) -> Set<NodeID> {
        let duties = state.duties
        var machines =
            ([duties.cluster] + duties.rivals).flatMap(\.onlineServers) + duties.onlineServers
        if case .reset(let founder?, _) = intent { machines.append(founder) }
        return Set(machines).filter { state.member($0)?.isOnline != false }
    }

    private mutating func planWithResponders(_ state: RecoveryState) throws(RecoveryRefusal) {
        plan = try RecoveryPlan(intent, state)
        let unresponsive = expected.subtracting(onlineMachines(state)).sorted()
        guard !unresponsive.isEmpty else { return }
        plan.risks.append(
            AdminRisk(
                .none,
                "these machines do not respond, and count as offline: \(state.labels(unresponsive))",
                fix: "if they are running, restore the connection first"))
    }

    private var orderSteps: [Item] {
        var items: [Item] = [.step(.loadData), .confirm, .step(.submitOrders)]
        if case .rebuild = intent { items.insert(.step(.replaceSponsors), at: 0) }
        if !plan.revoked.isEmpty { items.append(.step(.revoke(plan.revoked))) }
        if let generation = plan.ownGeneration {
            items.append(.step(.awaitCluster(generation: generation)))
        }
        return items
    }
}
