import Bootstrap
import Cryptography
import Membership
import MeshBase

/// Tokens with a designated founder, which all other machines join. Only one vote counts, so no
/// partition or number of machines can create a second cluster.
extension NetworkToken {
    /// The default number of datastore servers.
    package static let defaultServerCount = 3

    /// Creates a mesh whose cluster `founder` bootstraps.
    ///
    /// - Parameter random: a generator backed by the kernel's random source.
    package static func make(
        _ request: TokenRequest, founder: NodeID, random: inout some RandomNumberGenerator
    ) throws(TokenProblem) -> (token: NetworkToken, rootKey: SigningKey) {
        var request = request
        request.policy = BootstrapPolicy(mode: .designated(founder), voterLimit: 1)
        let made = try make(request, random: &random)
        // No key in the token can issue a voter certificate. Only the founder gets a grant.
        let token = try made.token.grown().granting(voter: founder, rootKey: made.rootKey)
        return (token, made.rootKey)
    }

    /// The machine that created the token, if it is the only voter.
    package var soleFounder: NodeID? {
        guard case .designated(let node) = policy?.mode, policy?.voterLimit == 1, !grantsVoters,
            voterGrants.contains(where: { $0.issuer == node })
        else { return nil }
        return node
    }
}
