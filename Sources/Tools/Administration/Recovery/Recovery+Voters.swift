import Consensus
import HTTPAPI
import Operations
import ProcessSupport

extension Recovery {
    /// Takes over the duties of voters that are gone, or whose limits are nearly used up. The cluster keeps running.
    package func appointVoters() async throws -> AdminOutcome {
        guard duties.caHash != nil, let server = duties.onlineServers.first else {
            throw CommandFailure.refused(
                "no server of a cluster is online",
                fix: "run `edgevpn-swift doctor` for the next step")
        }
        var plan: [String] = []
        let needsVoters = !duties.hasLeaseQuorum || duties.areLeasesNearlyFull
        if needsVoters {
            plan.append(
                "leases: \(label([server])) becomes the first of new voters, with higher fencing numbers"
            )
        }
        if duties.hasLeaseQuorum, needsVoters {
            plan.append("leases: every held lease ends, and all lease names become free")
        }
        if duties.unendorsedHash != nil {
            plan.append("bootstrap: new machines accept its certificate without its voters")
        }
        guard !plan.isEmpty else {
            return AdminOutcome("nothing to do: the voters have a majority")
        }
        _ = try ownerKey()
        let overlap = AdminRisk(
            .none,
            "if the previous lease voters are only cut off, both sides can grant a lease until they meet",
            fix: "the new holders have higher fencing numbers")
        if let outcome = try approve(
            plan,
            risks: (duties.hasLeaseQuorum ? [] : [overlap]) + (needsVoters ? releaseRisks : []))
        {
            return outcome
        }
        if let hash = duties.unendorsedHash {
            try await client.endorse(hash, signedWith: ownerKey())
        }
        guard needsVoters else { return AdminOutcome("endorsed the bootstrap") }
        try await submit(.leaseVoter, server, generation: duties.generation + 1)
        return AdminOutcome("appointed new lease voters; `lock` and `elect` work again in 20 s")
    }

    /// Appoints new lease voters if a restore has excluded the majority.
    ///
    /// - Returns: a line for the operator, or `nil` if the voters have a majority.
    package func replaceExcludedVoters() async -> String? {
        guard !duties.hasLeaseQuorum else { return nil }
        guard (try? ownerKey()) != nil, let outcome = try? await appointVoters() else {
            return
                "warning: `lock` and `elect` have lost their voters; run `edgevpn-swift cluster appoint` with the owner key"
        }
        return outcome.summary
    }
}

extension AdminSession {
    /// Keeps the cluster open to new machines if `plan` removes its last bootstrap voter.
    ///
    /// - Returns: a line for the plan, and the hash that the owner key must endorse.
    func voterHandover(excluding ids: Set<String>) async throws -> (risk: AdminRisk, hash: String?)?
    {
        guard !ids.isEmpty, let duties = try? await client.dutiesIfSupported(),
            let hash = duties.unendorsedHash, ids.isSuperset(of: duties.voters)
        else { return nil }
        let text = "no voter of the cluster's bootstrap remains a member"
        guard key.id == state.owner else {
            let fix =
                "before new machines can join the cluster, run `edgevpn-swift cluster appoint` with the owner key"
            return (AdminRisk(.none, text, fix: fix), nil)
        }
        return (
            AdminRisk(.none, text, fix: "the owner key endorses the bootstrap in their place"), hash
        )
    }
}
