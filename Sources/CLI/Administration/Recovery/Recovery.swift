import AdminLog
import Bootstrap
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import RecoveryPlanning

/// Carries out a ``RecoveryProcedure`` through a node's API. The owner key signs in this process.
package struct Recovery {
    let client: APIClient
    var keys: OwnerKeys
    let prompt: Prompt
    private(set) var trust: TrustModel
    private(set) var state: RecoveryState

    package static func open(_ client: APIClient, keys: OwnerKeys, prompt: Prompt) async throws
        -> Recovery
    {
        let trust = try await client.trust()
        return Recovery(
            client: client, keys: keys, prompt: prompt, trust: trust,
            state: try await client.recoveryState(trust))
    }

    private mutating func refresh() async throws {
        trust = try await client.trust()
        state = try await client.recoveryState(trust)
    }

    /// Plans a recovery, gets consent for it, and carries it out.
    ///
    /// - Parameter load: verifies the new data, and loads it unless `dryRun` is set.
    mutating func perform(
        _ intent: RecoveryIntent, load: (_ dryRun: Bool) async throws -> Void = { _ in }
    ) async throws -> AdminOutcome {
        var procedure = try planned { try RecoveryProcedure(intent, state) }
        var notes: [String] = []
        while let step = try planned({ try procedure.next(state) }) {
            let plan = procedure.plan
            switch step {
            case .refresh(let machines):
                try await client.review(ReviewChange(refreshing: machines))
                try await refresh()
            case .verify:
                if !plan.orders.isEmpty { _ = try key(for: plan, intent) }
                try await load(true)
                if prompt.isDryRun {
                    return AdminOutcome(notes: plan.lines + plan.risks.map(\.line))
                }
            case .approve:
                try prompt.approve(plan)
                try await refresh()
            case .contactSurvivors:
                try await contactSurvivors(intent, ownerKey: key(for: plan, intent))
            case .approveRisks(let risks): try prompt.approve(risks: risks)
            case .forget(let nodes):
                // An offline member in the list is no reason to stop a rebuild.
                try? await session(key(for: plan, intent)).forgetAgain(nodes)
            case .replaceSponsors:
                try await session(key(for: plan, intent)).replaceOfflineSponsors().forEach(
                    prompt.show)
            case .loadData:
                try await load(false)
                // The data is loaded, so this must not fail the command.
                try? await refresh()
            case .submitOrders: try await client.submit(plan, signedWith: key(for: plan, intent))
            case .revoke(let nodes):
                try await session(key(for: plan, intent)).endAdmissions(of: nodes)
            case .appointVoters:
                notes.append(
                    await (try? appointVoters())?.summary
                        ?? "warning: `lock` and `elect` have lost their voters; run `edgevpn-swift cluster appoint` with the owner key"
                )
            case .awaitCluster(let generation): try await waitForCluster(generation: generation)
            }
        }
        var outcome = AdminOutcome(procedure.plan.summary)
        outcome.notes = notes
        return outcome
    }

    func plan(_ intent: RecoveryIntent) throws -> RecoveryPlan {
        try planned { try RecoveryPlan(intent, state) }
    }

    func key(for plan: RecoveryPlan, _ intent: RecoveryIntent) throws -> AdminKey {
        // Releases have reported another key as a refusal for these two commands.
        let isRefusal =
            switch intent {
            case .reset(founder: nil, _), .keep: true
            case .reset, .rebuild, .rebuildFromSnapshot, .adopt, .appoint, .restoreInPlace: false
            }
        return try keys.require(plan.owner, of: trust.meshBytes, refusesOthers: isRefusal)
    }

    /// Restores the mesh, and waits until the members that are online have shared what they know.
    private mutating func contactSurvivors(_ intent: RecoveryIntent, ownerKey: AdminKey)
        async throws
    {
        // The members may follow a later owner than this node and the backup know.
        let earlier = state.log.pinnedOwners + [ownerKey.id]
        let later = try keys.all(of: trust.meshBytes).first { !earlier.contains($0.id) }
        let admissions = [later, ownerKey].compactMap(\.self).compactMap {
            RecoveryPlan.admission(
                of: state.node, signedWith: $0.signingKey, meshID: $0.meshID, at: SystemClock.wall()
            )
        }
        if case .rebuild(let backup) = intent {
            for part in RestoreMesh.parts(of: backup.mesh) { _ = try await client.ask(part) }
            prompt.show(
                "restored the mesh's members and admin log; the cluster is unchanged so far")
        }
        _ = try await client.ask(PresentAdmissions(admissions))
        let end = ContinuousClock.now + RecoveryPlan.survivorTimeout
        repeat {
            try await Task.sleep(for: .milliseconds(500))
            trust = try await client.trust()
            // A member that has responded gets more time to send its log.
            let isSettled = trust.members.allSatisfy { !$0.online || $0.confirmed || $0.outdated }
            let isComplete = trust.members.count > 1 && trust.members.allSatisfy(\.online)
            if isSettled, isComplete || ContinuousClock.now >= end { break }
        } while ContinuousClock.now < end + RecoveryPlan.survivorTimeout * 2
        try await refresh()
    }

    private func session(_ key: AdminKey) async throws -> AdminSession {
        try await AdminSession(
            client, trust: trust, log: client.ask(ShowAdminLog(isBrief: true)), key: key,
            prompt: Prompt(isAssumed: true))
    }

    /// Waits until the cluster of `generation` works on this machine, or keeps failing.
    private func waitForCluster(generation: UInt32) async throws {
        prompt.show("this machine is the founder; waiting for the cluster to start")
        let end = ContinuousClock.now + .seconds(900)
        var lastGood = ContinuousClock.now
        var shown: Set<String> = []
        while true {
            let cluster = try await client.ask(ShowCluster()).cluster
            if cluster.generation ?? 0 >= Int(generation), cluster.works { return }
            let failure = cluster.findings?.first { $0.code == "founding-failing" }
            if failure == nil || cluster.founder == nil { lastGood = .now }
            if let failure, ContinuousClock.now - lastGood > .seconds(30),
                shown.insert(failure.text).inserted
            {
                prompt.show("still waiting: \(failure.text.printable)")
            }
            // The node reports why its previous datastore stopped until the new one has started.
            guard ContinuousClock.now < min(end, lastGood + .seconds(120)) else {
                throw CommandFailure.operating(
                    (failure?.text ?? "the cluster is not ready: \(cluster.reason ?? "")")
                        .printable,
                    fix:
                        "nothing was deleted, and the node keeps trying; follow it with `edgevpn-swift doctor`"
                )
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}

/// Reports a procedure's refusal as that of the command.
func planned<Value>(_ body: () throws -> Value) throws -> Value {
    do {
        return try body()
    } catch let refusal as RecoveryRefusal {
        throw CommandFailure.refused(refusal.text.printable, fix: refusal.fix.printable)
    }
}
