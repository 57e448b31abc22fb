import Operations
import ProcessSupport

/// The machines that `revoke` locks out, after the operator has confirmed them.
package struct RevocationPlan {
    /// The machines that the operator specified, then the members that do not stay.
    package let revoked: [TrustMemberModel]

    /// - Parameter keep: the members that stay; `nil` to ask.
    /// - Parameter force: whether a script may cost the datastore its quorum.
    package init(
        machines: [String], keep: [String]?, force: Bool, in trust: TrustModel, prompt: Prompt
    ) throws(CommandFailure) {
        var targets: [TrustMemberModel] = []
        for name in machines {
            let target = try Self.target(name, in: trust)
            if !targets.contains(target) { targets.append(target) }
        }
        for name in listed(in: keep ?? []) {
            guard !targets.contains(try trust.member(name, "--keep")) else {
                throw .usageError(
                    "--keep", "\(name) is also a machine to revoke", fix: "remove it from --keep")
            }
        }
        let others = trust.members.filter { !targets.contains($0) }
        if keep == nil, prompt.isAssumed {
            throw .usageError(
                "--keep",
                "--yes requires the list of members that stay, because a thief may have added "
                    + "members",
                fix: "check `edgevpn-swift peers`, then pass the members that you recognize, as in "
                    + "--keep alpha,beta; all others are revoked too")
        }
        prompt.show("To revoke:\n\n\(memberTable(targets))")
        let unlisted = try trust.deselect(from: others, keep: keep, verb: "revoke too", prompt)
        if !unlisted.isEmpty { prompt.show("\nAlso to revoke:\n\n\(memberTable(unlisted))") }
        revoked = targets + unlisted
        prompt.show("")
        try checkQuorum(in: trust, force: force, prompt: prompt)
        try prompt.confirm(
            "Revoke \(counted(revoked.count, "machine")) and close the token? New machines will "
                + "need an invitation.")
    }

    private static func target(_ name: String, in trust: TrustModel) throws(CommandFailure)
        -> TrustMemberModel
    {
        let id = name.lowercased()
        // A full ID may belong to a node that is pending, or unknown to this node.
        if id.utf8.count == 64, !trust.members.contains(where: { $0.id == id }) {
            var stranger = TrustMemberModel(id: "\(try nodeID(id, "revoke"))", hostname: nil)
            stranger.credential = trust.pending.first { $0.id == id }?.credential
            stranger.online = false
            return stranger
        }
        let member = try trust.member(name, "revoke")
        guard member.id != trust.node else {
            throw .usageError(
                "revoke", "\(member.label) is the node that this command is connected to",
                fix: "run the command on another member")
        }
        return member
    }

    private func checkQuorum(in trust: TrustModel, force: Bool, prompt: Prompt)
        throws(CommandFailure)
    {
        let lost = revoked.count { $0.role == .server }
        guard lost > 0 else { return }
        let total = trust.datastoreServers.count
        let online = trust.members.count {
            $0.role == .server && $0.online && !revoked.contains($0)
        }
        // Removing a server is itself a write, which needs a majority of the present servers.
        guard online <= total / 2 else {
            if online == (total - lost) / 2 + 1 {
                prompt.show(
                    "warning: with \(counted(online, "server")) online, the datastore loses its "
                        + "quorum if one more fails; add a server soon")
            }
            return
        }
        let problem =
            "the datastore will lose its quorum: \(online) of its \(counted(total, "server")) "
            + "would stay online"
        let repair = "recover with `edgevpn-swift cluster restore`"
        guard force || !prompt.isAssumed else {
            throw .refused(
                problem, fix: "start the other servers, or add --force and then \(repair)")
        }
        prompt.show("warning: \(problem); start the other servers, or \(repair)")
    }
}
