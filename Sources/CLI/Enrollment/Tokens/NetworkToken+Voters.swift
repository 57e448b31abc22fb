import Administration
import MeshBase
import MeshNode
import ProcessSupport

extension NetworkToken {
    /// Returns this token with `voter` added to its list of voters.
    package func granting(voter: NodeID, adminKeyFile: String) throws(CommandFailure)
        -> NetworkToken
    {
        guard !isInvitation else {
            throw CommandFailure.usageError(
                "--token-file", "this is an invitation, which cannot grant the voter role",
                fix: "use the token that `edgevpn-swift token new` printed")
        }
        guard policy?.mode == .voters else {
            throw CommandFailure.usageError(
                "--token-file", "this token does not use a list of voters",
                fix: "create one with `\(creationCommand(nodes: max(policy?.voterLimit ?? 3, 3))) "
                    + "--genesis voters --admin-key FILE`")
        }
        let admin = try AdminKeyFile.read(adminKeyFile)
        let granted: NetworkToken
        do throws(TokenProblem) {
            granted = try granting(voter: voter, rootKey: admin.signingKey)
        } catch .badField {
            throw CommandFailure.refused(
                "the token already lists the maximum number of voters",
                fix: "start again from the token that `edgevpn-swift token new` printed")
        } catch {
            throw CommandFailure.usageError(
                "--admin-key", "this admin key belongs to a different mesh",
                fix: "use the admin key that was created with this mesh's token")
        }
        if let policy, granted.voterGrants.count > policy.identityLimit {
            throw CommandFailure.refused(
                "the bootstrap policy allows \(policy.identityLimit) voters, including "
                    + "replaced machines",
                fix: "list fewer voters; exceeding the limit would stop the bootstrap "
                    + "with an alarm")
        }
        return granted
    }
}
