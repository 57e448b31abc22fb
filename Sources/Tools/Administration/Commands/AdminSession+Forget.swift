import AdminLog
import MeshBase
import MeshNode
import Operations
import ProcessSupport

extension AdminSession {
    /// Hides a machine that is gone from lists and DNS until it returns, and hands over its invitations.
    package func forget(_ machine: String) async throws -> AdminOutcome {
        // After a rebuild, only the admin log knows the sponsors that were lost.
        let isSponsor = trust.invitations.contains { $0.sponsors.contains(machine.lowercased()) }
        let member = try trust.members([machine], "forget", orStrangers: isSponsor)[0]
        guard !member.online else {
            throw CommandFailure.refused(
                "\(member.label) is online",
                fix: "stop its node first, or lock it out with `edgevpn-swift revoke \(member.id)`")
        }
        if let name = member.datastoreName {
            throw CommandFailure.refused(
                "\(member.label) is still in the datastore",
                fix: "run `edgevpn-swift cluster remove \(name.printable)` on a server first")
        }
        let node = try nodeID(member.id, "forget")
        var command = try sign { signer, _ in try signer.forget(node, through: member.ledgerVersion)
        }
        let staying = trust.members.filter { $0.id != member.id }
        let handover = try invitationHandover(among: staying)
        command.entries += handover.entries
        var request = AdminRequest("forgot \(list([member]))", command)
        request.forgotten = [member.id]
        request.otherRisks = handover.risks + Self.routeRisks(of: member, staying)
        return try await perform(request)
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
        let able = staying.filter {
            $0.online && $0.release ?? 0 >= ProtocolRelease.followsAppointments.rawValue
        }
        let successor = able.first { $0.role == .server } ?? able.first { $0.id == trust.node }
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
                    ? "this node runs an earlier release" : "the admin log has no room for them"),
            fix: "replace them with `edgevpn-swift invite`")
        return ([], [risk])
    }

    /// Routes are options of a machine, so no command can move them.
    private static func routeRisks(of member: TrustMemberModel, _ staying: [TrustMemberModel])
        -> [AdminRisk]
    {
        var risks = Set(member.routes ?? []).subtracting(staying.flatMap { $0.routes ?? [] })
            .sorted().map {
                AdminRisk(
                    .none, "no other machine advertises \($0)",
                    fix:
                        "to keep that subnet reachable, add it to the route option of another machine"
                )
            }
        if member.offersExit == true {
            risks.append(
                AdminRisk(
                    .none, "\(member.label) is an exit node",
                    fix: "change the exit-node option of the machines that use it"))
        }
        return risks
    }
}
