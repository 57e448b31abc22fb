import AdminLog
import MeshBase

/// The order of a recovery's steps. The command line and the simulator both carry them out.
package struct RecoveryProcedure: Sendable {
    package enum Step: Sendable {
        /// Ping these machines at once, wait for at most ``pingTimeout``, and pass each response to
        /// ``noteResponse(of:)``.
        case ping([NodeID])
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
        case ping(attempt: Int)
        case plan
        case planAgain
        case checkVoters
    }

    package static let pingTimeout: Duration = .seconds(2)
    /// A ping can be lost, or may first need a path and a handshake.
    private static let pingAttempts: Int = 4

    package private(set) var plan: RecoveryPlan
    private let intent: RecoveryIntent
    /// The machines that the node had forgotten before the recovery.
    private let forgotten: Set<NodeID>
    private var items: [Item] = []
    /// The machines that have responded since the previous plan.
    private var responders: Set<NodeID> = []

    package init(_ intent: RecoveryIntent, _ state: RecoveryState) throws(RecoveryRefusal) {
        self.intent = intent
        forgotten = Set(state.log.state.forgotten.keys).subtracting(state.members.map(\.id))
        plan = try RecoveryPlan(intent, state)
        if case .restoreInPlace(_, let without) = intent {
            // The restore itself waits for a response from each server that it does not exclude.
            items = [.step(.verify), .step(.approve), .step(.loadData)]
            if !without.isEmpty { items.append(.checkVoters) }
        } else if !plan.orders.isEmpty {
            items = [.ping(attempt: 1), .plan]
        }
    }

    package mutating func noteResponse(of machine: NodeID) { responders.insert(machine) }

    /// - Parameter state: the node's state after the previous step.
    /// - Returns: `nil` when the recovery is complete.
    package mutating func next(_ state: RecoveryState) throws(RecoveryRefusal) -> Step? {
        guard !items.isEmpty else { return nil }
        switch items.removeFirst() {
        case .step(let step): return step
        case .ping(let attempt):
            let machines = unconfirmedMachines(state)
            guard !machines.isEmpty else { return try next(state) }
            if attempt < Self.pingAttempts { items.insert(.ping(attempt: attempt + 1), at: 0) }
            return .ping(machines)
        case .plan:
            try planWithResponders(state)
            items = [.step(.approve)]
            items +=
                plan.contactsSurvivors
                ? [.step(.contactSurvivors), .ping(attempt: 1), .planAgain] : orderSteps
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

    /// The machines that the plan relies on, and that have not responded yet. A node that is cut off
    /// lists its peers as online for a minute or more, so its liveness table is no evidence.
    private func unconfirmedMachines(_ state: RecoveryState) -> [NodeID] {
        let duties = state.duties
        var machines = Set(duties.onlineServers)
        for history in [duties.cluster] + duties.rivals {
            machines.formUnion(history.onlineServers)
        }
        if case .reset(let founder?, _) = intent { machines.insert(founder) }
        return machines.subtracting(responders + [state.node]).sorted()
    }

    private mutating func planWithResponders(_ state: RecoveryState) throws(RecoveryRefusal) {
        let unresponsive = unconfirmedMachines(state)
        responders = []
        plan = try RecoveryPlan(intent, state.marking(offline: Set(unresponsive)))
        guard !unresponsive.isEmpty else { return }
        plan.risks.append(
            AdminRisk(
                .none,
                "these machines do not respond, and count as offline: \(state.labels(unresponsive))",
                fix: "if they are running, restore the connection first"))
    }

    private var orderSteps: [Item] {
        var steps: [Step] = [.loadData, .submitOrders]
        if case .rebuild = intent { steps.insert(.replaceSponsors, at: 0) }
        if !plan.revoked.isEmpty { steps.append(.revoke(plan.revoked)) }
        if let generation = plan.ownGeneration {
            steps.append(.awaitCluster(generation: generation))
        }
        return steps.map(Item.step)
    }
}
