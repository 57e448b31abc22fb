import AdminLog
import Cryptography
import Glibc
import HTTPAPI
import LinuxIO
import Membership
import MeshBase
import Operations
import ProcessSupport
import RecoveryPlanning

/// An admin key and a node's view of the mesh. Every command in Commands/ takes these steps:
///
/// 1. Read the members and the admin log from the node, and find the key (``open(_:keyFile:orDerivedFrom:prompt:)``).
/// 2. Resolve the operator's arguments, and sign the entries in this process (``sign(as:_:)``).
/// 3. Compare the states before and after the entries, and get consent for the risks.
/// 4. Send only the signed entries to the node, which stores and replicates them. A checkpoint comes
///    first if one is due.
/// 5. Compare again with what the node has stored, and report that.
package struct AdminSession {
    let client: APIClient
    let key: AdminKey
    let prompt: Prompt
    /// The key's file, unless the operator specified it.
    var storedPath: String?
    /// The key's file, if the operator specified it.
    var givenPath: String?
    let mesh: MeshState

    /// The valid entries, oldest first.
    var history: [AdminEntryModel] {
        let names = mesh.members.compactMapValues(\.hostname)
        return state.history.map { AdminEntryModel($0, names: names) }
    }

    var trust: TrustModel { mesh.trust }
    var state: AdminState { mesh.log }

    /// - Parameter keyFile: `nil` to look in the key store.
    /// - Parameter tokens: allows the key of an edgevpn token, for a command that locks no machine out.
    package static func open(
        _ client: APIClient, keyFile: String?, orDerivedFrom tokens: OwnerKeys? = nil,
        prompt: Prompt = Prompt(isAssumed: false)
    ) async throws -> AdminSession {
        let given = try keyFile.map { try AdminKeyFile.read($0) }
        let trust = try await client.trust()
        let log = try await client.ask(ShowAdminLog(isBrief: true))
        var session: AdminSession
        if let given = try given
            ?? tokens?.derived(for: trust.meshBytes).first(where: { "\($0.id)" == trust.owner })
        {
            try given.require(meshID: trust.meshID)
            session = try AdminSession(client, trust: trust, log: log, key: given, prompt: prompt)
            session.givenPath = keyFile
        } else {
            let stored = try AdminKeyStore.current.find(
                meshID: trust.meshBytes, accepted: [trust.owner] + trust.admins)
            session = try AdminSession(
                client, trust: trust, log: log, key: stored.key, prompt: prompt)
            session.storedPath = stored.path
        }
        guard session.state.isAdmin(session.key.id) else { throw CommandFailure(.notAdmin) }
        return session
    }

    // Swift 6.3 crashes in release builds if this is inlined into an async function.
    @inline(never)
    init(
        _ client: APIClient, trust: TrustModel, log: ShowAdminLog.Answer, key: AdminKey,
        prompt: Prompt
    ) throws {
        (self.client, self.key, self.prompt) = (client, key, prompt)
        mesh = try MeshState(trust, log)
    }

    /// Signs entries with `signingKey`, by default the session's.
    ///
    /// - Parameter build: receives a fresh discovery secret.
    func sign(
        as signingKey: SigningKey? = nil, _ build: (AdminSigner, SecretBytes) throws -> AdminCommand
    ) throws -> AdminCommand {
        let signer = AdminSigner(
            key: signingKey ?? key.signingKey, meshID: key.meshID, state: state,
            now: SystemClock.wall())
        do {
            return try build(signer, SecretBytes(SystemRandom.bytes32()))
        } catch let problem as AdminCommandProblem {
            throw CommandFailure(problem)
        }
    }

    /// Plans, submits and reports a command.
    ///
    /// - Parameters:
    ///   - wait: how long to wait for the members' confirmations.
    ///   - saveKeys: creates the key files that the entries depend on, and lists them. They are
    ///     deleted only if the node has certainly not stored the entries.
    func perform(
        _ request: AdminRequest, wait: Duration = .seconds(5),
        saveKeys: (inout [String]) throws -> Void = { _ in }
    ) async throws -> AdminOutcome {
        let (entries, now) = (request.command.entries, SystemClock.wall())
        let after = mesh.applying(entries, withdrawing: request.withdrawal)
        var plan = request.plan(from: mesh, to: after, at: now)
        let checkpoint = dueCheckpoint(before: entries)
        if plan.newOwner == nil, plan.keys.removed.isEmpty {
            try requireRoom(for: entries, after: checkpoint)
        }
        let leaving = request.forgotten.union(plan.machines.filter(\.isExcluded).map(\.id))
        let handover = try await voterHandover(excluding: leaving)
        var risks =
            request.risks(of: plan, from: mesh, to: after, checkpoint: checkpoint)
            + [handover?.risk].compactMap(\.self)
        let revocation = AdminChange.revoke(Set(try leaving.map { try nodeID($0, "member") }))
        var procedure = AdminProcedure(request.change ?? (leaving.isEmpty ? nil : revocation))
        while let step = try planned({ try procedure.next() }) {
            switch step {
            case .review(let change): procedure.note(try await client.review(ReviewChange(change)))
            case .approve(let review):
                plan.quorum = review.quorum
                risks += request.risks(in: review)
                guard !prompt.isDryRun else { return AdminOutcome(dryRunOf: plan, risks: risks) }
                let wasAsked = try prompt.approve(
                    plan.lines, risks: risks, question: request.question)
                if wasAsked { try await requireUnchanged(plan, request, at: now) }
            }
        }
        if let plan = handover?.endorsement { try await client.submit(plan, signedWith: key) }
        if let checkpoint {
            // The command may be an urgent revocation, which must not depend on this.
            _ = try? await client.ask(SubmitAdminEntries(AdminCommand(entries: [checkpoint])))
        }
        try await submit(request, saveKeys: saveKeys)
        var outcome = AdminOutcome(request.summary)
        outcome.plan = plan
        if !entries.isEmpty {
            let stored = try await client.ask(ShowAdminLog(isBrief: true)).state()
            outcome = AdminOutcome(
                request.summary, entries: entries.map { "\($0.hash)" },
                trust: try await settle(within: wait))
            outcome.plan = request.plan(from: mesh, to: after.with(stored), at: now)
            outcome.plan?.quorum = plan.quorum
        }
        outcome.risks = risks
        return outcome
    }

    func requireRoom(for entries: [AdminEntry], after checkpoint: AdminEntry? = nil)
        throws(CommandFailure)
    {
        var budget = AdminBudget(state, after: checkpoint ?? entries.first { $0.checkpoint != nil })
        for entry in entries where entry.checkpoint == nil {
            if let problem = budget.problem(entry) {
                throw .refused(
                    "the admin log has no room for this command: \(problem)",
                    fix: "use fewer --uses or another admin key, or follow `edgevpn-swift doctor`")
            }
            budget.charge(entry)
        }
    }

    /// A machine may have joined or failed while the operator was reading.
    private func requireUnchanged(_ plan: AdminPlan, _ request: AdminRequest, at now: WallTime)
        async throws
    {
        let latest = try await MeshState(client.trust(), client.ask(ShowAdminLog(isBrief: true)))
        let after = latest.applying(request.command.entries, withdrawing: request.withdrawal)
        var current = request.plan(from: latest, to: after, at: now)
        current.quorum = plan.quorum
        if let count = plan.scaling?.after {
            current.scaling = try await client.ask(PlanScaling(servers: count)).plan
        }
        guard current != plan else { return }
        throw CommandFailure.refused(
            "the mesh has changed since the plan was shown, and nothing was changed",
            fix: "run the command again")
    }

    private func submit(_ request: AdminRequest, saveKeys: (inout [String]) throws -> Void)
        async throws
    {
        var files: [String] = []
        do {
            try saveKeys(&files)
            if let list = request.withdrawal {
                _ = try await client.ask(RevokeMembership(list, key: key))
            } else {
                _ = try await client.ask(SubmitAdminEntries(request.command))
            }
        } catch {
            var isUnchanged = error is CommandFailure
            if case .answered(let problem)? = error as? APIClientError {
                isUnchanged = problem.kind != .unavailable
            }
            for file in files where isUnchanged { unlink(file) }
            throw error
        }
    }

    /// Polls the node until every member that is online has confirmed the log and `isDone` holds,
    /// or until `limit` has passed. Returns the last response.
    func settle(
        within limit: Duration, until isDone: (TrustModel) -> Bool = { _ in true }
    ) async throws -> TrustModel {
        let end = ContinuousClock.now + limit
        while true {
            let trust = try await client.trust()
            let isConfirmed = trust.members.allSatisfy { $0.confirmed || $0.outdated || !$0.online }
            if isConfirmed && isDone(trust) || ContinuousClock.now >= end { return trust }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}

extension APIClient {
    package func trust() async throws(APIClientError) -> TrustModel { try await ask(ShowTrust()) }
}

extension CommandFailure {
    init(_ problem: AdminCommandProblem) {
        switch problem {
        case .invalidUses, .invalidGroups, .invalidLifetime, .unknownAdmin, .unknownInvitation:
            self.init(code: .invalidUsage, description: "error: \(problem)")
        case .notAdmin, .notOwner, .keyNotFresh, .nodeRevoked, .versionExhausted, .tooLarge:
            self.init(code: .refusedForSafety, description: "refused: \(problem)")
        }
    }
}
