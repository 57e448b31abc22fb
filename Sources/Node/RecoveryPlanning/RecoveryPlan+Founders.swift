import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode

/// The plans that begin a new generation.
extension RecoveryPlan {
    private static let rebuilt: String =
        "the cluster is rebuilt; its machines that are online join it by themselves"

    /// What an appointment does to the other machines; see ``replacePresentData(by:_:_:)``.
    private static func followers(_ state: RecoveryState) -> [String] {
        let duties = state.duties
        let listsAll =
            duties.hasQuorum && duties.cluster.hasQuorum && duties.rivals.allSatisfy(\.hasQuorum)
        let exception =
            "; those of a cluster without a quorum keep their data until you choose a history"
        return [
            "the cluster's other machines that are online: stop their datastore, rename the data and join again",
            "servers that are offline: do the same when they return" + (listsAll ? "" : exception),
        ]
    }

    /// A cluster is identified by its generation and its CA, and existing data brings its CA. Each
    /// founder therefore skips a different number of generations. The minimum outranks the resets
    /// and appointments that followed a backup.
    static func skippedGenerations(by founder: NodeID) -> UInt32 {
        1_000 + UInt32(founder.bytes.prefix64 % 60_000)
    }

    mutating func planRebuild(from backup: RecoveryBackup, _ state: RecoveryState)
        throws(RecoveryRefusal)
    {
        let (manifest, mesh) = (backup.manifest, backup.mesh)
        guard manifest.datastore == state.duties.datastore else {
            throw RecoveryRefusal(
                "this is a backup of \(manifest.datastore), and this node runs with --cluster \(state.duties.datastore)",
                fix: "restart the node with --cluster \(manifest.datastore)")
        }
        let log = try Self.log(of: state, with: mesh)
        let revoked = state.revoked.union(log.revoked).union(mesh.withdrawn)
        owner = log.owner
        let origin = RecoveryState.label(backup.origin, hostname: manifest.hostname)
        steps = [
            "this machine: becomes the first server, with the data that \(origin) saved at \(backup.created)"
        ]
        steps += Self.followers(state)
        steps += [
            "members, revocations and admin log: the backup's are added to those that the mesh knows",
            "leases and invitations: move from the machines that are offline to those that are online",
            "not in the backup: later changes, and the contents of volumes",
        ]
        warnOfOrigin(backup, label: origin, isRevoked: revoked.contains(backup.origin), state)
        warnOfAbsentMembers(of: backup, state)
        try appointThisMachine(
            .rebuild, after: manifest.generation, facts: manifest.facts, log: log, revoked: revoked,
            state)
        question = .onTerminal("Rebuild the cluster from this backup?")
        summary = Self.rebuilt
    }

    /// The admin log that the node has after it has restored `backup`.
    private static func log(of state: RecoveryState, with backup: MeshBackup)
        throws(RecoveryRefusal) -> AdminState
    {
        var log = state.log
        var unused: [AdminLogAction] = []
        _ = log.restore(backup.adminLog, owner: backup.owner, secret: nil, at: .zero, into: &unused)
        if let awaited = log.awaitedOwner {
            throw RecoveryRefusal(
                "this node waits for the owner key \(awaited.short), which the backup does not know",
                fix: "connect it to a member that follows that key, or remove the option owner")
        }
        return log.state
    }

    /// Any member can write a file that looks like a backup, and a thief has a member's key.
    private mutating func warnOfOrigin(
        _ backup: RecoveryBackup, label: String, isRevoked: Bool, _ state: RecoveryState
    ) {
        let writer = state.member(backup.origin)
        guard
            isRevoked || writer?.isOnline == true && writer?.highestRole ?? writer?.role != .server
        else { return }
        risks.append(
            AdminRisk(
                .confirmation,
                "\(label) wrote the backup, and \(isRevoked ? "has been revoked" : "is not a server")",
                fix:
                    "use this file only if it was made while that machine was a server that you trusted"
            ))
    }

    private mutating func warnOfAbsentMembers(
        of backup: RecoveryBackup, _ state: RecoveryState
    ) {
        let hasSurvivors = state.members.contains { $0.isOnline && $0.id != state.node }
        guard !hasSurvivors else { return }
        risks.append(
            AdminRisk(
                .none,
                "this machine is not in contact with any member, so it knows of no revocation after the backup",
                fix: "the command contacts the members first, and asks again if they reveal a risk")
        )
        guard backup.mesh.ledger.isEmpty else { return }
        risks.append(
            AdminRisk(
                .none, "this backup of 0.4.0 lists neither the members nor what `withdraw` revoked",
                fix:
                    "let every machine connect before you run `revoke` or `token close`, and repeat any `withdraw`"
            ))
    }

    mutating func planRebuild(fromSnapshot path: String, _ state: RecoveryState)
        throws(RecoveryRefusal)
    {
        steps = ["this machine: becomes the first server, with the data of \(path)"]
        steps += Self.followers(state)
        try appointThisMachine(.rebuild, facts: state.duties.facts, state)
        question = .onTerminal("Rebuild the cluster from this snapshot?")
        summary = Self.rebuilt
    }

    mutating func planAdoption(_ effects: [String], _ state: RecoveryState) throws(RecoveryRefusal)
    {
        var facts = state.duties.facts
        facts.isAdopted = true
        // Its clients reach it over the LAN.
        facts.closesPorts = false
        steps = effects
        try appointThisMachine(.adopt, facts: facts, state)
        question = .always("Adopt this K3s? All its pods restart.")
        summary = "the cluster is adopted; its other machines follow by themselves"
    }

    mutating func planReset(_ founder: NodeID?, _ evenIfReady: Bool, _ state: RecoveryState)
        throws(RecoveryRefusal)
    {
        let duties = state.duties
        guard evenIfReady || duties.cluster.caHash == nil else {
            throw RecoveryRefusal(
                "the cluster is ready, and a reset would stop it on every machine",
                fix: "pass --even-if-ready to reset it anyway")
        }
        question = .onTerminal("Discard the cluster and bootstrap an empty one?")
        guard let founder else { return try planElection(state) }
        var facts = duties.facts
        facts.closesPorts = true
        steps = ["\(state.label(founder)): bootstraps an empty cluster at once"]
        steps += Self.followers(state)
        summary = "appointed \(state.label(founder)) as the founder"
        guard founder != state.node else {
            return try appointThisMachine(.bootstrap, facts: facts, state)
        }
        guard duties.possibleServers.contains(founder) else {
            throw RecoveryRefusal(
                "\(state.label(founder)) is offline or cannot be a server",
                fix: "specify another machine, or run the command on that one")
        }
        appoint(founder, .bootstrap, generation: try duties.nextGeneration(), facts: facts, state)
    }

    private mutating func planElection(_ state: RecoveryState) throws(RecoveryRefusal) {
        let duties = state.duties
        guard let policyHash = duties.policyHash else {
            throw RecoveryRefusal(
                "this mesh has no bootstrap policy", fix: "there is nothing to reset")
        }
        try Self.requirePossibleFounder(duties)
        let generation = try duties.nextGeneration()
        steps = [
            "datastore: stopped on every machine, with its data renamed, and bootstrapped again"
        ]
        replacePresentData(by: BootstrapID(generation: generation, founder: nil), .none, state)
        orders.append(.reset(generation: generation, policyHash: policyHash))
    }

    /// Rejects a reset that would discard the cluster and leave no machine that can bootstrap one.
    package static func requirePossibleFounder(_ duties: AppointmentReport) throws(RecoveryRefusal)
    {
        guard duties.cluster.caHash != nil, !duties.hasPossibleFounder else { return }
        throw RecoveryRefusal(
            "after a reset, the machines that are online could not elect a founder",
            fix:
                "nothing was changed; start the voters, or add --founder with a machine that can be a server"
        )
    }

    // MARK: - Appointments

    /// - Parameters:
    ///   - known: a generation that the node may not know of.
    ///   - log: the admin log at the time of the order, if it differs from the node's.
    private mutating func appointThisMachine(
        _ duty: Appointment.Duty, after known: UInt32 = 0, facts: BootstrapFacts,
        log: AdminState? = nil, revoked: Set<NodeID> = [], _ state: RecoveryState
    ) throws(RecoveryRefusal) {
        guard !revoked.contains(state.node), !state.revoked.contains(state.node) else {
            throw RecoveryRefusal(
                "this machine has been revoked",
                fix: "start its node with an empty state directory, or use another machine")
        }
        if let problem = state.duties.founderProblem {
            throw RecoveryRefusal(
                "this machine cannot be the founder: \(problem)",
                fix: "correct that, or run the command on a machine that can be a server")
        }
        let skips = duty != .bootstrap
        let generation = try state.duties.nextGeneration(
            after: known, skipping: skips ? Self.skippedGenerations(by: state.node) : 0)
        contactsSurvivors = duty != .adopt
        if contactsSurvivors { steps.append("membership: the owner key admits this machine") }
        if (log ?? state.log.state).policy?.content.isEmpty == false {
            steps.append(
                "access policy: stays, and treats this machine as a server; apply your policy file again to give it other rules"
            )
        }
        appoint(state.node, duty, generation: generation, facts: facts, state)
        if duty != .bootstrap { ownGeneration = generation }
    }

    private mutating func appoint(
        _ founder: NodeID, _ duty: Appointment.Duty, generation: UInt32, facts: BootstrapFacts,
        _ state: RecoveryState
    ) {
        // A reset has its own flag for a cluster that is ready.
        replacePresentData(
            by: BootstrapID(generation: generation, founder: founder),
            duty == .bootstrap ? .none : .confirmation, state)
        orders.append(
            .appointment(duty, subject: founder.bytes, generation: generation, facts: facts.encoded)
        )
    }

    /// Lists exactly the data that the plan shows as present. Any other server keeps its data.
    private mutating func replacePresentData(
        by successor: BootstrapID, _ consent: AdminRisk.Consent, _ state: RecoveryState
    ) {
        let duties = state.duties
        var listed: [BootstrapID] = []
        let known = [duties.cluster] + duties.rivals
        for history in known where !history.onlineServers.isEmpty {
            histories.insert(history.name)
            let servers = history.onlineServers
            risks.append(
                AdminRisk(
                    consent,
                    "the cluster that runs on \(state.labels(servers)) stops, and its data is renamed",
                    fix:
                        "if you may need that data, run `edgevpn-swift cluster backup save FILE` first"
                ))
            guard history.hasQuorum, history != duties.cluster || duties.hasQuorum else {
                // A minority knows nothing about the others.
                listed += servers.map(history.copyID)
                risks.append(
                    AdminRisk(
                        .none,
                        "that cluster has no quorum here, and its other servers may only be cut off",
                        fix: "if they return, they keep their data until you choose a history"))
                continue
            }
            listed += history.listing(besides: known)
        }
        supersede(listed, by: successor, .order, state)
    }
}
