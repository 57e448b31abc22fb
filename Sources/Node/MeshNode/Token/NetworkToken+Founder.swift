import Consensus
import Cryptography
import Membership
import MeshBase

/// Tokens that name one machine: it founds the cluster, and everybody else joins. One vote decides,
/// so no partition and no number of machines can make a second cluster.
extension NetworkToken {
    /// Servers of the datastore where nobody said how many.
    package static let usualServers = 3

    /// Makes a new mesh that `founder` founds.
    ///
    /// - Parameter random: a generator that reads the kernel's.
    package static func make(
        _ request: TokenRequest, founder: NodeID, random: inout some RandomNumberGenerator
    ) throws(TokenProblem) -> (token: NetworkToken, rootKey: SigningKey) {
        var request = request
        request.policy = GenesisPolicy(mode: .designated(founder), voterLimit: 1)
        let made = try make(request, random: &random)
        // No key in the token makes a voter; the root's word for the founder does.
        let token = try made.token.grown().granting(voter: founder, rootKey: made.rootKey)
        return (token, made.rootKey)
    }

    /// The machine on which the token was made, if it founds alone.
    package var soleFounder: NodeID? {
        guard case .designated(let node) = policy?.mode, policy?.voterLimit == 1, !grantsVoters,
            voterGrants.contains(where: { $0.issuer == node })
        else { return nil }
        return node
    }
}
