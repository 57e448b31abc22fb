import AdminLog
import ClusterPlan
import Consensus
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import RecoveryPlanning

/// Carries out a ``RecoveryPlan`` through a node's API. The owner key signs in this process.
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

    /// Plans a recovery, gets consent for it, and submits its orders.
    ///
    /// - Parameter prepare: verifies the new cluster's data, and keeps it unless `dryRun` is set.
    mutating func perform(
        _ intent: RecoveryIntent, prepare: (_ dryRun: Bool) async throws -> Void = { _ in }
    ) async throws -> AdminOutcome {
        var (plan, key) = try self.plan(intent)
        guard let firstKey = key else { return AdminOutcome(plan.summary) }
        try await prepare(true)
        guard !prompt.isDryRun else {
            return AdminOutcome(notes: plan.lines + plan.risks.map(\.line))
        }
        try prompt.approve(plan)

        if plan.contactsSurvivors {
            try await contactSurvivors(intent, ownerKey: firstKey)
            let approved = plan.risks
            (plan, key) = try self.plan(intent)
            try prompt.approve(risks: plan.risks.filter { !approved.contains($0) })
        }
        if case .rebuild = intent {
            for line in try await session(key ?? firstKey).replaceOfflineSponsors() {
                prompt.show(line)
            }
        }
        try await prepare(false)
        try await client.submit(plan, signedWith: key ?? firstKey)
        if let generation = plan.ownGeneration { try await waitForCluster(generation: generation) }
        return AdminOutcome(plan.summary)
    }

    /// - Returns: no key if the plan has no order.
    func plan(_ intent: RecoveryIntent) throws -> (plan: RecoveryPlan, key: AdminKey?) {
        let plan: RecoveryPlan
        do throws(RecoveryRefusal) {
            plan = try RecoveryPlan(intent, state)
        } catch {
            throw CommandFailure.refused(error.text.printable, fix: error.fix)
        }
        guard !plan.orders.isEmpty else { return (plan, nil) }
        // Releases have reported another key as a refusal for these two commands.
        let isRefusal =
            switch intent {
            case .reset(founder: nil, _), .keep: true
            case .reset, .rebuild, .rebuildFromSnapshot, .adopt, .appoint: false
            }
        return (plan, try keys.require(plan.owner, of: trust.meshBytes, refusesOthers: isRefusal))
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
