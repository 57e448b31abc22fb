import AdminLog
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport

extension AdminSession {
    /// A server that has just started first waits to discover the machine.
    private static let removalLimit: Duration = .seconds(90)

    /// Hides a machine that is gone from lists and DNS until it returns, and hands over its
    /// invitations. The cluster's servers then remove the machine from the datastore. With a closed
    /// token, the machine then becomes pending.
    ///
    /// - Parameter replacement: the machine that gets its hostname, its server slot and its rights.
    package func forget(_ machine: String, replacement: String? = nil) async throws -> AdminOutcome
    {
        // After a rebuild, only the admin log knows the sponsors that were lost.
        let isSponsor = trust.invitations.contains { $0.sponsors.contains(machine.lowercased()) }
        let member = try trust.members([machine], "forget", orNonMembers: isSponsor)[0]
        let node = try nodeID(member.id, "forget")
        var command = try sign { signer, _ in try signer.forget(node, through: member.ledgerVersion)
        }
        let staying = trust.members.filter { $0.id != member.id }
        let handover = try invitationHandover(among: staying)
        command.entries += handover.entries
        var summary = "forgot \(list([member]))"
        var replacementRisks: [AdminRisk] = []
        if let replacement {
            let successor = try trust.members([replacement], "--replaced-by", orNonMembers: true)[0]
            let succession = try succession(of: member, by: successor)
            command.entries += succession.entries
            replacementRisks = succession.risks
            summary += " and replaced it with \(list([successor]))"
        }
        var request = AdminRequest(summary, command)
        request.forgotten = [member.id]
        request.change = .forget(node)
        request.otherRisks =
            handover.risks + replacementRisks + Self.routeRisks(of: member, staying)
        let excludes = try exclusion(of: member) != nil
        request.otherRisks.append(Self.returnRisk(of: member, isExcluded: excludes))
        var outcome = try await perform(request)
        guard !prompt.isDryRun else { return outcome }
        if let name = member.datastoreName {
            try await awaitRemoval(of: member, name: name, into: &outcome)
        }
        // This comes last, because the servers identify the machine by its ledger entries, which
        // they erase once it is no member.
        if excludes { outcome.readConfirmations(in: try await exclude(member)) }
        return outcome
    }

    /// `nil` if the machine cannot be made pending, or the admin log has no room for that.
    private func exclusion(of member: TrustMemberModel) throws -> AdminCommand? {
        guard let credential = try member.credential.map(Credential.init) else { return nil }
        let node = try nodeID(member.id, "forget")
        let command = try sign {
            try $0.exclude(node, credential: credential, secret: $1) ?? AdminCommand(entries: [])
        }
        let fits = (try? requireRoom(for: command.entries)) != nil
        return fits && !command.entries.isEmpty ? command : nil
    }

    /// - Returns: the node's view after the members have confirmed the change.
    private func exclude(_ member: TrustMemberModel) async throws -> TrustModel {
        let latest = try AdminSession(
            client, trust: await client.trust(), log: await client.ask(ShowAdminLog(isBrief: true)),
            key: key, prompt: prompt)
        guard !latest.trust.isOnline(member), let command = try latest.exclusion(of: member) else {
            throw CommandFailure.operating(
                "\(member.label) was forgotten, but it is still a member and can return",
                fix: Self.lockOutAdvice(for: member))
        }
        _ = try await client.ask(SubmitAdminEntries(command))
        return try await settle(within: .seconds(5))
    }

    private static func returnRisk(of member: TrustMemberModel, isExcluded: Bool) -> AdminRisk {
        isExcluded
            ? AdminRisk(
                .none, "\(member.label) is pending if it starts again",
                fix: "to let it return, run `edgevpn-swift admit \(member.id)`")
            : AdminRisk(
                .none, "\(member.label) joins again if it starts", fix: lockOutAdvice(for: member))
    }

    private static func lockOutAdvice(for member: TrustMemberModel) -> String {
        "to prevent that, wipe its disk or run `edgevpn-swift revoke \(member.id)`"
    }

    private func awaitRemoval(
        of member: TrustMemberModel, name: String, into outcome: inout AdminOutcome
    ) async throws {
        let latest = try await settle(within: Self.removalLimit) {
            !$0.datastoreMayList(name) || $0.isOnline(member)
        }
        if latest.datastoreMayList(name), latest.isOnline(member) {
            throw CommandFailure.operating(
                "\(member.label) is online again, so the servers do not remove it",
                fix: "stop its node, and run `edgevpn-swift forget` again")
        }
        guard !latest.datastoreMayList(name) else {
            throw CommandFailure.operating(
                "\(member.label) is marked as forgotten, but the datastore still lists \(name.printable)",
                fix:
                    "the servers keep trying; run `edgevpn-swift doctor` on a server to see the cause. "
                    + "The machine joins again if it starts; \(Self.lockOutAdvice(for: member))"
            )
        }
        outcome.readConfirmations(in: latest)
        // Other machines know an agent only from its own report, which is now hidden.
        let isVerified =
            member.role == .server || trust.onlineServers.contains { $0.id == trust.node }
        outcome.notes.append(
            isVerified
                ? "removed \(name.printable) from the datastore"
                : "to verify the removal, run `edgevpn-swift cluster status` on a server")
    }

    /// Extends the `forget` entries of these machines to the ledger entries that a backup has added.
    func forgetAgain(_ nodes: [NodeID]) async throws {
        var command = AdminCommand(entries: [])
        for member in trust.members {
            let node = try nodeID(member.id, "member")
            guard nodes.contains(node) else { continue }
            command.entries += try sign { signer, _ in
                try signer.forget(node, through: member.ledgerVersion)
            }.entries
        }
        _ = try await client.ask(SubmitAdminEntries(command))
    }

    /// Revokes the machines whose rebuild has been voided.
    func endAdmissions(of nodes: [NodeID]) async throws {
        let command = try sign { try $0.withdraw(Set(nodes), secret: $1) }
        _ = try await client.ask(SubmitAdminEntries(command))
    }

    /// Keeps the invitations usable after a rebuild.
    ///
    /// - Returns: lines for the operator.
    func replaceOfflineSponsors() async throws -> [String] {
        let handover = try invitationHandover(among: trust.members.filter(\.online))
        guard !handover.entries.isEmpty else { return handover.risks.map(\.line) }
        return try await perform(
            AdminRequest("", AdminCommand(entries: handover.entries)), wait: .zero
        ).effects
    }

    /// A server is the preferred successor, because this node may be on a laptop.
    private func invitationHandover(among staying: [TrustMemberModel]) throws -> (
        entries: [AdminEntry], risks: [AdminRisk]
    ) {
        let able = staying.filter(\.online)
        let successor =
            able.first { $0.role == .server } ?? able.first { $0.id == trust.defaultSponsor }
        let ids = Set(try staying.map { try nodeID($0.id, "member") })
        let entries = try sign { signer, _ in
            try signer.handOverInvitations(
                to: nodeID(successor?.id ?? trust.node, "member"), staying: ids)
        }.entries
        if entries.isEmpty || successor != nil && (try? requireRoom(for: entries)) != nil {
            return (entries, [])
        }
        let risk = AdminRisk(
            .none,
            "the unused invitations of absent sponsors are not handed over, because "
                + (successor == nil
                    ? "no suitable member is online" : "the admin log has no room for them"),
            fix: "replace them with `edgevpn-swift invite`")
        return ([], [risk])
    }

    /// Routes are options of a machine, so no command can move them.
    private static func routeRisks(of member: TrustMemberModel, _ staying: [TrustMemberModel])
        -> [AdminRisk]
    {
        var risks = Set(member.routes).subtracting(staying.flatMap(\.routes))
            .sorted().map {
                AdminRisk(
                    .none, "no other machine advertises \($0)",
                    fix:
                        "to keep that subnet reachable, add it to the route option of another machine"
                )
            }
        if member.offersExit {
            risks.append(
                AdminRisk(
                    .none, "\(member.label) is an exit node",
                    fix: "change the exit-node option of the machines that use it"))
        }
        return risks
    }
}
