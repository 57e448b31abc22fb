import AdminLog
import Bootstrap
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import RecoveryPlanning
import Testing

private func key(_ number: UInt64) -> SigningKey {
    var random = SeededGenerator(seed: number)
    return SigningKey(seed: SecretBytes(random.bytes32()))
}

private let meshID = [UInt8](repeating: 1, count: 16)
private let root = key(0)
private let (old, new, keeper) = (key(1).publicKey, key(2).publicKey, key(3).publicKey)

/// The plans of the machine `new`, in a mesh whose cluster `old` has bootstrapped.
@Suite("Recovery plans")
struct RecoveryPlanTests {
    private let production = KnownCluster(
        id: BootstrapID(generation: 1, founder: old), founder: old, caHash: .zero)
    private var duties: AppointmentReport
    private var log = AdminLogInstance(AdminLogConfiguration(meshID: meshID, root: root.publicKey))
    private var revoked: Set<NodeID> = []
    private var offline: [NodeID] = []

    init() {
        duties = AppointmentReport(datastore: "etcd", cluster: production)
        duties.policyHash = .zero
    }

    private var state: RecoveryState {
        var survivor = RecoveryState.Member(
            id: keeper, hostname: "keeper", isOnline: !offline.contains(keeper))
        survivor.role = .agent
        survivor.credential = .token
        var members = [
            survivor, .init(id: new, hostname: "new", isOnline: true),
        ]
        members += offline.map { .init(id: $0, hostname: nil, isOnline: false) }
        return RecoveryState(
            node: new, duties: duties, members: members, log: log, revoked: revoked)
    }

    private func plan(_ intent: RecoveryIntent) throws(RecoveryRefusal) -> RecoveryPlan {
        try RecoveryPlan(intent, state)
    }

    /// Runs a whole procedure, in which `responds` decides the result of each refresh.
    private func submittedPlan(_ intent: RecoveryIntent, responds: (NodeID) -> Bool)
        throws(RecoveryRefusal) -> RecoveryPlan
    {
        var world = self
        var procedure = try RecoveryProcedure(intent, state)
        while let step = try procedure.next(world.state) {
            guard case .refresh(let machines) = step else { continue }
            for machine in machines where machine != new && !responds(machine) {
                world.markOffline(machine)
            }
        }
        return procedure.plan
    }

    private mutating func markOffline(_ machine: NodeID) {
        offline.append(machine)
        duties.possibleServers.removeAll { $0 == machine }
        duties.onlineServers.removeAll { $0 == machine }
        duties.cluster.onlineServers.removeAll { $0 == machine }
        duties.cluster.hasQuorum =
            Majority(duties.cluster.onlineServers.count, of: duties.cluster.servers.count).isMet
    }

    /// A history with a quorum on one server.
    private func running(_ history: KnownCluster, on server: NodeID) -> KnownCluster {
        var result = history
        (result.servers, result.onlineServers) = ([server], [server])
        result.hasQuorum = true
        return result
    }

    private func drill(on founder: NodeID) -> KnownCluster {
        let id = BootstrapID(generation: 5_000, founder: founder)
        return running(KnownCluster(id: id, founder: founder, caHash: .zero), on: founder)
    }

    private func backup(
        _ entries: [AdminEntry] = [], owner: SigningKey = root, generation: UInt32 = 1,
        datastore: String = "etcd"
    ) -> RecoveryIntent {
        let manifest = BackupManifest(
            datastore: datastore, generation: generation, caHash: .zero, facts: BootstrapFacts(),
            hostname: "old", certificate: [])
        let mesh = MeshBackup(
            owner: owner.publicKey, adminLog: entries, ledger: [], discoverySecret: nil)
        return .rebuild(
            RecoveryBackup(origin: old, created: "noon", manifest: manifest, mesh: mesh))
    }

    private func signer(_ key: SigningKey = root) -> AdminSigner {
        AdminSigner(key: key, meshID: meshID, state: log.state, now: WallTime(seconds: 0))
    }

    private func replaced(by plan: RecoveryPlan) -> [BootstrapID] {
        guard case .supersession(_, _, _, let ids) = plan.orders.first else { return [] }
        return ids
    }

    @Test("A rebuild lists a cluster as replaced only if the plan shows that it is running")
    mutating func listsOnlyShownClusters() throws {
        let unaware = try plan(backup())
        #expect(unaware.risks.isEmpty && replaced(by: unaware).isEmpty)

        duties.cluster = running(production, on: keeper)
        let aware = try plan(backup())
        #expect(replaced(by: aware) == [production.historyID()])
        #expect(aware.risks.map(\.requires) == [.confirmation])
        for order in aware.orders(signedWith: root, meshID: meshID) {
            #expect(try BootstrapOrder(decoding: order.encoded) == order)
        }
    }

    @Test("A server that is cut off from the majority lists only its own data")
    mutating func minority() throws {
        duties.cluster = running(production, on: new)
        duties.hasQuorum = false
        for intent in [backup(), .reset(founder: new, evenIfReady: true)] {
            let plan = try plan(intent)
            #expect(replaced(by: plan) == [production.copyID(on: new)])
            #expect(plan.risks.contains { $0.text.contains("cut off") })
        }
    }

    @Test("A plan lists no data of a server that counts as online but does not respond")
    mutating func unresponsiveServers() throws {
        duties.cluster = running(production, on: new)
        duties.cluster.servers = [old, new, keeper]
        duties.cluster.onlineServers = duties.cluster.servers
        let intents: [RecoveryIntent] = [
            backup(), .rebuildFromSnapshot(path: "snapshot"), .adopt(steps: []),
            .reset(founder: nil, evenIfReady: true), .reset(founder: new, evenIfReady: true),
        ]
        for intent in intents {
            let alone = try submittedPlan(intent) { _ in false }
            #expect(replaced(by: alone) == [production.copyID(on: new)], "\(intent)")
            #expect(alone.risks.contains { $0.text.contains("do not respond") })
            let majority = try submittedPlan(intent) { $0 == keeper }
            #expect(replaced(by: majority) == [production.historyID()], "\(intent)")
        }
    }

    @Test(
        "`cluster keep` fails if a history is gone, or another decision is signed, while it asks",
        arguments: [false, true])
    mutating func lateConfirmation(isDecided: Bool) throws {
        duties.cluster = running(production, on: keeper)
        duties.rivals = [drill(on: new)]
        duties.needsSupersession = true
        var procedure = try RecoveryProcedure(.keep(.id(drill(on: new).name)), state)
        while let step = try procedure.next(state) { if case .approve = step { break } }
        if isDecided {
            duties.supersession = Supersession(
                .choice, number: 1, successor: production.id, replaced: [], meshID: meshID
            ) { root.sign($0).bytes }
        } else {
            duties.rivals = []
        }
        let latest = state
        #expect(throws: RecoveryRefusal.self) {
            while let step = try procedure.next(latest) {
                if case .submitOrders = step { Issue.record("the orders are submitted") }
            }
        }
    }

    @Test("A choice discards data without a stored history only where its plan has shown that data")
    func choiceOverAssumedHistories() {
        let (shown, late) = (LocalHistory.assumed(id: 7), LocalHistory.assumed(id: 8))
        var rival = production.history(shown, on: old)
        rival.servers = [old]
        let replaced = rival.listing(besides: []) + [production.historyID()]
        let choice = Supersession(
            .choice, number: 1, successor: production.id, replaced: replaced, meshID: meshID
        ) { root.sign($0).bytes }

        #expect(choice.discards(shown, of: production, on: old))
        #expect(choice.discards(LocalHistory(mark: .original), of: production, on: new))
        // These stay in doctor's report, where the operator can choose again.
        #expect(!choice.discards(late, of: production, on: new))
        #expect(!choice.discards(late, of: production, on: old))
    }

    @Test("A rebuild that sees only an old image does not list the servers that went on without it")
    mutating func ordersNameTheirStarts() throws {
        var (image, later) = (running(production, on: keeper), running(production, on: old))
        (image.starts, image.lastStarts) = ([1, 7], [keeper: 7])
        (later.starts, later.lastStarts) = ([1, 2], [old: 2])
        duties.cluster = image
        let listed = Set(replaced(by: try plan(backup())))
        #expect(!listed.isDisjoint(with: image.names(on: keeper)))
        #expect(listed.isDisjoint(with: later.names(on: old)))
    }

    @Test("A reset refuses a founder that does not respond")
    mutating func unresponsiveFounder() throws {
        duties.possibleServers = [keeper]
        let reset = RecoveryIntent.reset(founder: keeper, evenIfReady: true)
        #expect(try !submittedPlan(reset) { _ in true }.orders.isEmpty)
        #expect(throws: RecoveryRefusal.self) { try submittedPlan(reset) { _ in false } }
    }

    @Test("Keeping a history whose server does not respond needs a confirmation")
    mutating func keepsUnresponsiveHistory() throws {
        duties.cluster = running(production, on: keeper)
        duties.rivals = [drill(on: new)]
        duties.needsSupersession = true
        for responds in [false, true] {
            let plan = try submittedPlan(.keep(.id(production.name))) { _ in responds }
            #expect(plan.risks.contains { $0.requires == .confirmation } != responds)
        }
    }

    @Test("A rebuild's generation follows both the backup's and the survivors'")
    mutating func generation() throws {
        #expect(try #require(try plan(backup(generation: 500_000)).ownGeneration) > 500_000)
        duties.generation = 900_000
        #expect(try #require(try plan(backup(generation: 500_000)).ownGeneration) > 900_000)
        #expect(throws: RecoveryRefusal.self) { try plan(backup(generation: UInt32(Int32.max))) }
    }

    @Test(
        "A revocation counts whether the backup or only a survivor has it",
        arguments: [false, true])
    mutating func unionOfRevocations(isInBackup: Bool) throws {
        func rebuild(revoking node: NodeID) throws -> RecoveryPlan {
            revoked = isInBackup ? [] : [node]
            return try plan(
                backup(isInBackup ? try signer().withdraw([node], secret: nil).entries : []))
        }
        let risk = try #require(try rebuild(revoking: old).risks.first)
        #expect(risk.requires == .confirmation && risk.text.contains("has been revoked"))
        #expect(throws: RecoveryRefusal.self) { try rebuild(revoking: new) }
    }

    @Test(
        "The later of the backup's and the survivors' owner keys signs", arguments: [false, true])
    mutating func laterOwner(isInBackup: Bool) throws {
        let owner = key(9)
        let transfer = try signer(owner).takeOwnership(
            from: isInBackup ? nil : root, keeping: [], appointing: [], secret: nil)
        var actions: [AdminLogAction] = []
        if !isInBackup { _ = log.submit(transfer, at: .zero, into: &actions) }
        let intent = isInBackup ? backup(transfer.entries, owner: owner) : backup()
        #expect(try plan(intent).owner == owner.publicKey)
    }

    @Test("Under a policy, the plan says that the founder becomes a server")
    mutating func accessPolicy() throws {
        let plan = try plan(backup(try signer().setPolicy([1]).entries))
        #expect(plan.steps.contains { $0.hasPrefix("access policy") })
    }

    @Test("A backup of another datastore, and a reset of a ready cluster, are refused")
    func refusals() {
        #expect(throws: RecoveryRefusal.self) { try plan(backup(datastore: "k3s")) }
        #expect(throws: RecoveryRefusal.self) { try plan(.reset(founder: nil, evenIfReady: false)) }
    }

    @Test("A server appoints itself as the lease voter, and an agent appoints one that responds")
    mutating func appointedVoter() throws {
        duties.hasLeaseQuorum = false
        for (online, voter) in [([old, keeper, new], new), ([old, keeper], keeper)] {
            duties.onlineServers = online
            let plan = try submittedPlan(.appoint) { $0 == keeper }
            #expect(plan.orders == [.appointment(.leaseVoter, subject: voter.bytes, generation: 2)])
        }
    }

    @Test("Keeping the earlier of two clusters voids the other, and raises the fencing numbers")
    mutating func keepsProduction() throws {
        duties.rivals = [drill(on: new)]
        duties.needsSupersession = true
        duties.generation = 5_000
        for selection in [HistorySelection.founder(old), .id(production.name)] {
            #expect(
                try plan(.keep(selection)).orders == [
                    .supersession(
                        .choice, number: 1, successor: production.id, replaced: [drill(on: new).id]),
                    .appointment(.leaseVoter, subject: old.bytes, generation: 5_001),
                ])
        }
        #expect(throws: RecoveryRefusal.self) { try plan(.keep(.founder(keeper))) }
        // `old` is not online.
        #expect(try plan(.keep(.founder(old))).risks.map(\.requires) == [.confirmation])
        #expect(try plan(.keep(.founder(new))).risks.isEmpty)
    }

    @Test(
        "A founder with two histories is ambiguous, and discarding a stale one leaves the leases alone"
    )
    mutating func keepsRestoredHistory() throws {
        duties.cluster = running(production, on: new)
        duties.cluster.mark = RestoreMark(number: 1, restorer: new)
        var stale = production
        (stale.revision, stale.secondsSinceLastWrite) = (77, 7_200)
        duties.rivals = [stale]
        duties.needsSupersession = true
        #expect(throws: RecoveryRefusal.self) { try plan(.keep(.founder(old))) }
        let choice = try plan(.keep(.id(duties.cluster.name)))
        #expect(
            choice.orders == [
                .supersession(
                    .choice, number: 1, successor: production.id, replaced: [stale.historyID()])
            ])
        #expect(
            choice.steps.contains {
                $0.hasPrefix("discard \(stale.name)")
                    && $0.hasSuffix("revision 77; last write 2 h ago")
            })
    }

    @Test(
        "Voiding a drill revokes a spare that only its rebuild has admitted",
        arguments: [false, true])
    mutating func revokesSpare(isTokenClosed: Bool) throws {
        var actions: [AdminLogAction] = []
        if isTokenClosed {
            _ = log.submit(
                try signer().close(.token, keeping: [new: .token], secret: nil), at: .zero,
                into: &actions)
        }
        _ = log.submit(try signer().admit([keeper]), at: .zero, into: &actions)
        duties.rivals = [drill(on: keeper)]
        duties.needsSupersession = true
        #expect(try plan(.keep(.id(production.name))).revoked == (isTokenClosed ? [keeper] : []))
    }

    @Test(
        "An in-place restore needs consent only if it replaces servers that have a quorum without it"
    )
    mutating func inPlaceRisks() throws {
        duties.cluster = running(production, on: keeper)
        let restore = RecoveryIntent.restoreInPlace(snapshot: nil, without: [])
        #expect(try plan(restore).risks.isEmpty)
        duties.isServing = false
        #expect(try plan(restore).risks.map(\.requires) == [.confirmation])
        let excluding = try plan(.restoreInPlace(snapshot: nil, without: ["keeper"]))
        #expect(excluding.risks.map(\.requires) == [.none] && excluding.orders.isEmpty)
    }

    @Test("A rebuild asks again for a risk that the survivors reveal, before it loads any data")
    mutating func procedure() throws {
        var procedure = try RecoveryProcedure(backup(), state)
        var steps: [String] = []
        while let step = try procedure.next(state) {
            if case .contactSurvivors = step { duties.cluster = running(production, on: keeper) }
            if case .approveRisks(let risks) = step {
                #expect(risks.map(\.requires) == [.confirmation])
            }
            steps.append(String("\(step)".prefix { $0 != "(" }))
        }
        #expect(
            steps == [
                "refresh", "verify", "approve", "contactSurvivors", "refresh", "approveRisks",
                "replaceSponsors",
                "loadData",
                "submitOrders", "awaitCluster",
            ])
    }

    @Test("Every plan that discards data has a question")
    mutating func asks() throws {
        let rival = BootstrapID(generation: 1, founder: keeper)
        duties.rivals = [KnownCluster(id: rival, founder: keeper)]
        let intents: [RecoveryIntent] = [
            backup(), .rebuildFromSnapshot(path: "snapshot"), .adopt(steps: []),
            .reset(founder: nil, evenIfReady: true), .reset(founder: new, evenIfReady: true),
            .keep(.founder(old)), .restoreInPlace(snapshot: nil, without: []),
        ]
        for intent in intents { #expect(try plan(intent).question != nil, "\(intent)") }
    }

    @Test("A rebuild's plan reports that offline servers keep their data unless a quorum is shown")
    mutating func offlineServers() throws {
        #expect(try plan(backup()).steps.contains { $0.contains("keep their data") })
        duties.cluster = running(production, on: keeper)
        #expect(try !plan(backup()).steps.contains { $0.contains("keep their data") })
        duties.hasQuorum = false
        #expect(try plan(backup()).steps.contains { $0.contains("keep their data") })
    }

    @Test(
        "A rebuild forgets a machine again if the backup brings it back", arguments: [false, true])
    mutating func forgetsAgain(wasForgotten: Bool) throws {
        var actions: [AdminLogAction] = []
        if wasForgotten {
            _ = log.submit(try signer().forget(old, through: 1), at: .zero, into: &actions)
        }
        var procedure = try RecoveryProcedure(backup(), state)
        var forgotten: [NodeID] = []
        while let step = try procedure.next(state) {
            if case .contactSurvivors = step { offline = [old] }
            if case .forget(let nodes) = step { forgotten += nodes }
        }
        #expect(forgotten == (wasForgotten ? [old] : []))
    }
}
