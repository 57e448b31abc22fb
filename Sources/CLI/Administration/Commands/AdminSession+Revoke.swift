import AdminLog
import HTTPAPI
import LinuxIO
import Membership
import MeshBase
import Operations
import ProcessSupport

extension AdminSession {
    /// Revokes machines, closes their credentials and rotates the discovery secret. The cluster's
    /// servers then remove the machines from the datastore.
    ///
    /// - Parameter wait: how long to wait for the confirmations and the removal.
    package func revoke(
        _ machines: [String], keep: [String]?, closesInvitations: Bool, wait: Duration
    ) async throws -> AdminOutcome {
        let revoked = try trust.revocationTargets(machines, keep: keep, prompt: prompt)
        var (nodes, exposures): ([NodeID: Credential], [NodeID: Exposure]) = ([:], [:])
        for member in revoked {
            let id = try nodeID(member.id, "revoke")
            nodes[id] = try Credential(member.credential ?? "token")
            exposures[id] = (trust.grantedRoles[member.id] ?? member.role).map {
                Exposure(datastore: trust.datastore ?? "unknown", wasServer: $0 == .server)
            }
        }
        let kept = try trust.credentials(without: revoked)
        let open = closesInvitations ? state.openCredentials(at: SystemClock.wall()) : []
        var request = AdminRequest(
            "revoked \(list(revoked))",
            try sign {
                try $0.revoke(nodes, keeping: kept, exposures: exposures, closing: open, secret: $1)
            })
        let ending: String =
            trust.tokenOpen ? " and close the token? New machines will need an invitation." : "?"
        request.question = "Revoke \(counted(revoked.count, "machine"))\(ending) \(Prompt.caution)"
        request.excluded = Set(revoked.map(\.id))
        request.closesCredentials = true

        var outcome = try await perform(request, wait: .zero)
        outcome.secrets = Self.secrets(of: Array(exposures.values))
        // No node knows where keys are stored.
        outcome.notes.append(
            "if a revoked machine held the owner key, run `edgevpn-swift admin move FILE` with its backup, or "
                + "`edgevpn-swift admin new` without one; for another admin key, run `edgevpn-swift admin dismiss KEY`"
        )
        guard !prompt.isDryRun else { return outcome }
        try await waitForRemoval(of: revoked, within: wait, &outcome)
        if trust.tokenOpen { outcome.notes.append(Self.invitationAdvice) }
        if !exposures.isEmpty {
            let ids = exposures.keys.sorted().map(\.short).joined(separator: " ")
            outcome.notes.append(
                "`doctor` lists the following secrets until you run `edgevpn-swift admin acknowledge \(ids)`"
            )
        }
        return outcome
    }

    /// Ends the reminders about the secrets that revoked machines were given.
    package func acknowledge(_ ids: [String]) async throws -> AdminOutcome {
        let known = state.exposures.keys.map(\.description)
        let nodes = Set(
            try ids.map {
                try nodeID(resolve($0, among: known, "ID", noun: "revoked cluster machine"), "ID")
            })
        var outcome = try await perform(
            AdminRequest(
                "acknowledged the secrets of \(counted(nodes.count, "machine"))",
                sign { signer, _ in try signer.acknowledge(nodes) }))
        if prompt.isDryRun {
            outcome.secrets = Self.secrets(of: nodes.compactMap { state.exposures[$0] })
        }
        return outcome
    }

    /// A server was given everything that an agent was.
    private static func secrets(of exposures: [Exposure]) -> [ExposedSecretModel] {
        (exposures.first(where: \.wasServer) ?? exposures.first)?.secrets ?? []
    }

    private func waitForRemoval(
        of revoked: [TrustMemberModel], within wait: Duration, _ outcome: inout AdminOutcome
    ) async throws {
        let names = revoked.compactMap(\.datastoreName)
        func remaining(in trust: TrustModel) -> [String] { names.filter(trust.datastoreMayList) }
        let latest = try await settle(within: wait) { remaining(in: $0).isEmpty }
        outcome.readConfirmations(in: latest)
        outcome.revoked = revoked.map(AdminOutcome.Machine.init)
        outcome.stillInDatastore = remaining(in: latest)
        for name in names {
            outcome.notes.append(
                remaining(in: latest).contains(name)
                    ? "the datastore may still list \(name.printable); the servers remove it when "
                        + "they have a quorum, and `edgevpn-swift cluster status` shows the progress"
                    : "removed \(name.printable) from the datastore")
        }
    }
}
