import AdminLog
import HTTPAPI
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
        _ machines: [String], keep: [String]?, force: Bool, wait: Duration, prompt: Prompt
    ) async throws -> AdminOutcome {
        let revoked = try RevocationPlan(
            machines: machines, keep: keep, force: force, in: trust, prompt: prompt
        ).revoked
        var nodes: [NodeID: Credential] = [:]
        for member in revoked {
            nodes[try nodeID(member.id, "revoke")] = try Credential(member.credential ?? "token")
        }
        let kept = try trust.credentials(without: revoked)
        let entries = try await submit { try $0.revoke(nodes, keeping: kept, secret: $1) }
        let reachesOutdated = await publishInLedger(nodes.keys.sorted())

        let names = revoked.compactMap(\.datastoreName)
        func remaining(in trust: TrustModel) -> [String] {
            // An empty list only shows that no server has reported the members.
            guard !trust.datastoreServers.isEmpty else { return names }
            return names.filter((trust.datastoreServers + trust.datastoreAgents).contains)
        }
        let latest = try await settle(within: wait) { remaining(in: $0).isEmpty }
        var outcome = AdminOutcome(
            "revoked \(list(revoked)), closed the token and rotated the discovery secret",
            entries: entries, trust: latest)
        outcome.revoked = revoked.map(AdminOutcome.Machine.init)
        outcome.stillInDatastore = remaining(in: latest)
        // A server knew everything that an agent knew.
        let role = TrustMemberModel.Role.allCases.first { role in
            revoked.contains { $0.role == role }
        }
        outcome.secrets = role.flatMap { trust.datastoreSecrets[$0.rawValue] } ?? []
        if role != nil, outcome.secrets == [] {
            outcome.notes.append(
                "warning: the datastore's secrets are not replaced; on a cluster machine, "
                    + "GET /v1/trust lists those that the machine knew")
        }
        if !reachesOutdated, !outcome.outdated.isEmpty {
            outcome.notes.append("warning: until then, they also accept the revoked machines")
        }
        for name in names {
            outcome.notes.append(
                remaining(in: latest).contains(name)
                    ? "the datastore may still list \(name.printable); the servers remove it when "
                        + "they have a quorum, and `edgevpn-swift cluster status` shows the progress"
                    : "removed \(name.printable) from the datastore")
        }
        if trust.tokenOpen { outcome.notes.append(Self.invitationAdvice) }
        return outcome
    }

    /// Repeats a revocation in the ledger, where earlier releases read it. They accept only the
    /// root key there.
    ///
    /// - Returns: whether the ledger has it.
    private func publishInLedger(_ nodes: [NodeID]) async -> Bool {
        guard "\(key.id)" == trust.root else { return false }
        var rest = nodes[...]
        while !rest.isEmpty {
            var list = RevocationList()
            for node in rest.prefix(RevocationList.limit) { list.revoke(node, throughSerial: .max) }
            rest = rest.dropFirst(RevocationList.limit)
            guard (try? await client.ask(RevokeMembership(list, key: key))) != nil else {
                return false
            }
        }
        return true
    }
}
