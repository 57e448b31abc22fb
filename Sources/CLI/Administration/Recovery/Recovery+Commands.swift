import AdminLog
import ClusterHost
import ClusterModel
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import RecoveryPlanning

/// Turns each command's arguments into a ``RecoveryIntent``.
extension Recovery {
    /// Rebuilds the cluster on this machine.
    package mutating func rebuild(from path: String, backupKey: String?) async throws
        -> AdminOutcome
    {
        if let header = try? BackupFile(path: path).header, header.meshID != trust.meshBytes {
            throw CommandFailure.refused(
                "\(path) is a backup of another mesh",
                fix: "nothing was changed; start this node with the token of the backup's mesh")
        }
        keys.add(file: backupKey)
        let (backup, client) = (try OpenedBackup(path: path, keys: keys), client)
        var outcome = try await perform(.rebuild(backup.contents)) {
            _ = try await client.ask(
                PrepareRebuild(
                    file: path, fileKey: backup.fileKey.exposedCopy(), secrets: nil, dryRun: $0))
        }
        if try keys.given.contains(where: {
            !state.log.pinnedOwners.contains($0.id) && $0.id != backup.header.owner
        }) {
            outcome.notes.append(
                "warning: no member in contact knows of a later owner key, so the backup's key is the owner; run `edgevpn-swift admin move` again after the rebuild"
            )
        }
        return outcome
    }

    package mutating func rebuild(fromSnapshot path: String, secrets: String?) async throws
        -> AdminOutcome
    {
        let client = client
        return try await perform(.rebuildFromSnapshot(path: path)) {
            _ = try await client.ask(
                PrepareRebuild(file: path, fileKey: nil, secrets: secrets, dryRun: $0))
        }
    }

    /// Makes the K3s on this machine the mesh's cluster.
    package mutating func adopt() async throws -> AdminOutcome {
        guard state.duties.datastore == "k3s" else {
            throw CommandFailure.refused(
                "only K3s can be adopted", fix: "restart the node with --cluster k3s")
        }
        _ = try key(for: plan(.adopt(steps: [])), .adopt(steps: []))
        let found = try await client.ask(PlanAdoption())
        let others = found.otherNodes.map { $0.isEmpty ? "none" : $0.joined(separator: ", ") }
        let intent = RecoveryIntent.adopt(steps: [
            "this machine: K3s and its pods restart on the mesh's address, as the Node \(found.nodeName)",
            "data: \(found.storage == "SQLite" ? "moves from SQLite to etcd" : "stays in etcd"); the present data is kept in \(found.previousData)",
            "other Nodes (\(others ?? "not listed, because K3s is stopped or has no quorum")): each restarts with its name once its node runs with --cluster k3s",
        ])
        guard found.obstacles.isEmpty else {
            if prompt.isDryRun { prompt.showPlan(try plan(intent).lines, risks: []) }
            throw CommandFailure.refused(
                "this K3s cannot be adopted yet, and nothing was changed",
                fix: found.obstacles.joined(separator: "; ").printable)
        }
        return try await perform(intent)
    }

    /// Discards the cluster, and lets `founder` or the voters bootstrap an empty one.
    package mutating func reset(founder: String?, evenIfReady: Bool) async throws -> AdminOutcome {
        let id = try founder.map { try nodeID(trust.member($0, "--founder").id, "--founder") }
        return try await perform(.reset(founder: id, evenIfReady: evenIfReady))
    }

    /// Keeps the history with this ID or this founder, and discards the others.
    package mutating func keep(_ name: String) async throws -> AdminOutcome {
        let histories = [state.duties.cluster] + state.duties.rivals
        // A cluster outlives its founder, which may no longer be a member.
        let founders = Set(histories.compactMap(\.founder)).map(\.description)
        let founder =
            (try? resolve(name, among: founders, "HISTORY", noun: "founder"))
            ?? (try? trust.member(name, "HISTORY").id)
        let isID = histories.contains { $0.name == name.lowercased() }
        guard !isID, founder != nil || name.utf8.count != 8 || !name.allSatisfy(\.isHexDigit) else {
            return try await perform(.keep(.id(name.lowercased())))
        }
        let id = try nodeID(founder ?? trust.member(name, "HISTORY").id, "HISTORY")
        return try await perform(.keep(.founder(id)))
    }

    /// Restores the cluster on this server.
    ///
    /// - Parameter follow: prints the progress of a restore that has begun, and returns at its end.
    /// - Returns: the outcome of a dry run, or else the lines that remain to be printed.
    package mutating func restoreInPlace(
        from snapshot: String?, without excluded: [String], allowForeign: Bool,
        follow: (ProgressModel) async throws -> Void
    ) async throws -> (dryRun: AdminOutcome?, lines: [String]) {
        let client = client
        let outcome = try await perform(.restoreInPlace(snapshot: snapshot, without: excluded)) {
            dryRun in
            let begun = try await client.ask(
                RestoreCluster(
                    snapshot: snapshot, without: excluded, allowForeign: allowForeign,
                    dryRun: dryRun))
            if !dryRun { try await follow(begun) }
        }
        return prompt.isDryRun ? (outcome, []) : (nil, outcome.notes)
    }

    package mutating func appointVoters() async throws -> AdminOutcome {
        try await perform(.appoint)
    }
}

extension RecoveryPlan {
    var lines: [String] { steps.map { "  " + $0.printable } }
}

extension Prompt {
    /// The one consent rule of all recoveries. It shows the plan also if it asks nothing.
    package func approve(_ plan: RecoveryPlan) throws(CommandFailure) {
        let question: String? =
            switch plan.question {
            case .always(let text): text
            case .onTerminal(let text): hasOperator ? text : nil
            case nil: nil
            }
        if try !approve(plan.lines, risks: plan.risks, question: question) {
            showPlan(plan.lines, risks: plan.risks)
        }
    }

    /// Gets consent for the risks that the survivors have revealed.
    func approve(risks: [AdminRisk]) throws(CommandFailure) {
        let line = "  as above, with what the other members know"
        guard try !approve([line], risks: risks, question: nil) else { return }
        for risk in risks { show(risk.line) }
    }

    func showPlan(_ lines: [String], risks: [AdminRisk]) {
        show((["Plan:"] + lines + risks.map(\.line)).joined(separator: "\n"))
    }
}
