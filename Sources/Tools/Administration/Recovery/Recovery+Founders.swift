import ClusterHost
import ClusterPlan
import Consensus
import Cryptography
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// The commands that give the mesh a new founder.
extension Recovery {
    private static let followers: String =
        "every other machine of the cluster: stops its datastore, renames the data and joins again"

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
        let backup = try OpenedBackup(path: path, keys: keys)
        let (manifest, summary) = (backup.manifest, backup.summary)
        guard manifest.datastore == duties.datastore else {
            throw CommandFailure.refused(
                "\(path) is a backup of \(manifest.datastore), and this node runs with --cluster \(duties.datastore)",
                fix: "restart the node with --cluster \(manifest.datastore)")
        }
        // A node that has met no member learns of a later owner only from the backup.
        if [trust.root, trust.owner].contains(summary.owner) { _ = try ownerKey() }
        func prepare(dryRun: Bool) -> PrepareRebuild {
            PrepareRebuild(
                file: path, fileKey: backup.fileKey.exposedCopy(), secrets: nil, dryRun: dryRun)
        }
        try requireFounderRole()
        _ = try await client.ask(prepare(dryRun: true))
        let plan = [
            "this machine: becomes the first server, with the data that \(summary.originLabel) saved at \(summary.created)",
            Self.followers,
            "admin log: gets the backup's \(counted(summary.adminLogEntries, "entry", "entries"))",
            "leases and invitations: move from the machines that are offline to those that are online",
            "not in the backup: later changes, and the contents of volumes",
        ]
        var risks = try await originRisks(of: backup) + replacementRisks
        if backupKey != nil, summary.owner == trust.owner {
            risks.append(
                AdminRisk(
                    .none, "no member knows of a later owner key, so the backup's key is the owner",
                    fix: "run `edgevpn-swift admin move` again after the rebuild"))
        }
        if let outcome = try approve(plan, risks: risks) { return outcome }

        try await importAdminLog(of: backup)
        for line in try await ownerSession().replaceOfflineSponsors() { prompt.show(line) }
        _ = try await client.ask(prepare(dryRun: false))
        let known = max(duties.generation, manifest.generation)
        let generation = Self.generation(
            after: known,
            isHistoryKnown: duties.caHash == "\(manifest.caHash)"
                && duties.generation >= manifest.generation)
        try await submit(.rebuild, trust.node, generation: generation, facts: manifest.facts)
        try await waitForCluster(generation: generation)
        return AdminOutcome("the cluster is rebuilt; the other machines join it by themselves")
    }

    /// The same from a snapshot that is not encrypted, whose origin cannot be verified.
    package func rebuild(fromSnapshot path: String, secrets: String?) async throws -> AdminOutcome {
        _ = try ownerKey()
        try requireFounderRole()
        _ = try await client.ask(
            PrepareRebuild(file: path, fileKey: nil, secrets: secrets, dryRun: true))
        let plan = [
            "this machine: becomes the first server, with the data of \(path)", Self.followers,
        ]
        if let outcome = try approve(plan, risks: replacementRisks) { return outcome }
        _ = try await client.ask(
            PrepareRebuild(file: path, fileKey: nil, secrets: secrets, dryRun: false))
        let generation = Self.generation(
            after: duties.generation, isHistoryKnown: duties.caHash != nil)
        try await submit(.rebuild, trust.node, generation: generation, facts: duties.facts)
        try await waitForCluster(generation: generation)
        return AdminOutcome("the cluster is rebuilt; the other machines join it by themselves")
    }

    /// Without a survivor, no machine knows how many generations followed the backup. The hours
    /// since 2026 then outrank an old server that returns. A wrong clock only loses that margin.
    package static func generation(
        after known: UInt32, isHistoryKnown: Bool, at now: WallTime = SystemClock.wall()
    ) -> UInt32 {
        let hours = (now.seconds - 1_767_225_600) / 3_600
        return max(known + 1, isHistoryKnown ? 0 : UInt32(clamping: min(hours, 1 << 20)))
    }

    /// Any member can write a file that looks like a backup, and a thief has a member's key.
    private func originRisks(of backup: OpenedBackup) async throws -> [AdminRisk] {
        let (origin, label) = (backup.header.origin, backup.summary.originLabel)
        let fix =
            "use this file only if it was made while that machine was a server that you trusted"
        if try await client.ask(ShowAdminLog(isBrief: true)).state().revoked.contains(origin) {
            return [
                AdminRisk(
                    .confirmation, "\(label) wrote the backup, and has been revoked", fix: fix)
            ]
        }
        guard let member = trust.members.first(where: { $0.id == "\(origin)" }), member.online,
            trust.grantedRoles?[member.id] ?? member.role != .server
        else { return [] }
        return [
            AdminRisk(.confirmation, "\(label) wrote the backup, and is not a server", fix: fix)
        ]
    }

    /// The log may close the token with which this machine joined.
    private mutating func importAdminLog(of backup: OpenedBackup) async throws {
        _ = try await client.importAdminLog(backup.adminLog)
        try await refresh()
        if trust.status != .member {
            _ = try await ownerSession().admit([trust.node], groups: [])
            try await refresh()
        }
        try requireFounderRole()
    }

    private func ownerSession() async throws -> AdminSession {
        try await AdminSession(
            client, trust: trust, log: client.ask(ShowAdminLog(isBrief: true)), key: ownerKey(),
            prompt: Prompt(isAssumed: true))
    }

    /// Makes the K3s on this machine the mesh's cluster.
    package func adopt() async throws -> AdminOutcome {
        guard duties.datastore == "k3s" else {
            throw CommandFailure.refused(
                "only K3s can be adopted", fix: "restart the node with --cluster k3s")
        }
        _ = try ownerKey()
        try requireFounderRole()
        let found = try await client.ask(PlanAdoption())
        let others = found.otherNodes.map { $0.isEmpty ? "none" : $0.joined(separator: ", ") }
        let plan = [
            "this machine: K3s and its pods restart on the mesh's address, as the Node \(found.nodeName)",
            "data: \(found.storage == "SQLite" ? "moves from SQLite to etcd" : "stays in etcd"); the present data is kept in \(found.previousData)",
            "other Nodes (\(others ?? "not listed, because K3s is stopped or has no quorum")): each restarts with its name once its node runs with --cluster k3s",
        ]
        guard found.obstacles.isEmpty else {
            if prompt.isDryRun { show(plan, risks: []) }
            throw CommandFailure.refused(
                "this K3s cannot be adopted yet, and nothing was changed",
                fix: found.obstacles.joined(separator: "; ").printable)
        }
        let question = "Adopt this K3s? All its pods restart."
        if let outcome = try approve(plan, risks: replacementRisks, question: question) {
            return outcome
        }
        var facts = duties.facts
        facts.isAdopted = true
        // Its clients reach it over the LAN.
        facts.setPorts(closed: false)
        try await submit(.adopt, trust.node, generation: duties.generation + 1, facts: facts)
        try await waitForCluster(generation: duties.generation + 1)
        return AdminOutcome("the cluster is adopted; its other machines follow by themselves")
    }

    /// Discards the cluster, and lets `name` bootstrap an empty one.
    package func reset(founder name: String) async throws -> AdminOutcome {
        _ = try ownerKey()
        let founder = try trust.member(name, "--founder")
        if founder.id == trust.node { try requireFounderRole() }
        guard founder.id == trust.node || duties.possibleServers.contains(founder.id) else {
            throw CommandFailure.refused(
                "\(founder.label) is offline or cannot be a server", fix: "specify another machine")
        }
        let plan = ["\(founder.label): bootstraps an empty cluster at once", Self.followers]
        if let outcome = try approve(plan, risks: releaseRisks) { return outcome }
        var facts = duties.facts
        facts.setPorts(closed: true)
        try await submit(.bootstrap, founder.id, generation: duties.generation + 1, facts: facts)
        return AdminOutcome("appointed \(founder.label) as the founder")
    }
}
