import Operations
import ProcessSupport

extension TrustModel {
    /// Returns the machines that `revoke` locks out: those that the operator specified, then the
    /// members that do not stay.
    ///
    /// - Parameter keep: the members that stay; `nil` to ask.
    package func revocationTargets(_ machines: [String], keep: [String]?, prompt: Prompt)
        throws(CommandFailure) -> [TrustMemberModel]
    {
        let targets = try members(machines, "revoke", orNonMembers: true)
        if let own = targets.first(where: { $0.id == node }) {
            throw .usageError(
                "revoke", "\(own.label) is the node that this command is connected to",
                fix: "run the command on another member")
        }
        let kept = keep == Self.keepAll ? [] : listed(in: keep ?? [])
        if let both = try members(kept, "--keep").first(where: targets.contains) {
            throw .usageError(
                "--keep", "\(both.label) is also a machine to revoke", fix: "remove it from --keep")
        }
        if keep == nil, prompt.isAssumed {
            throw .usageError(
                "--keep",
                "--yes requires the list of members that stay, because a thief may have added "
                    + "members",
                fix: "check `edgevpn-swift peers`, then pass the members that you recognize, as in "
                    + "--keep alpha,beta; all others are revoked too")
        }
        prompt.show("To revoke:\n\n\(memberTable(targets))")
        let others = members.filter { !targets.contains($0) }
        let unlisted = try deselect(from: others, keep: keep, verb: "revoke too", prompt)
        if !unlisted.isEmpty { prompt.show("\nAlso to revoke:\n\n\(memberTable(unlisted))") }
        prompt.show("")
        return targets + unlisted
    }
}
