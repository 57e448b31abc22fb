import Cryptography
import FuzzInput
import MeshBase
import MeshNode

/// Parses raw and edited token layouts behind a valid checksum. An accepted token must survive a
/// round trip, and an invitation must never grant the voter role.
func fuzzTokens(_ bytes: [UInt8]) {
    let edited = Step.all(in: bytes, shorterThan: 32).map { $0.edit($0.choice(of: layouts)) }
    for layout in [bytes] + edited {
        let text = NetworkToken.prefix + (layout + sha256(layout).bytes.prefix(4)).base64URL
        guard let token = try? NetworkToken(parsing: text) else { continue }
        precondition((try? NetworkToken(parsing: token.text))?.text == token.text)
        precondition(token.isInvitation == (layout.first == 3))
        precondition(!token.isInvitation || !token.grantsVoters && token.voterGrants.isEmpty)
    }
}

/// One token of each layout, without its checksum.
private let layouts: [[UInt8]] = {
    var random = SeededGenerator(seed: 1)
    let key = SigningKey(seed: SecretBytes(sha256([1])))
    guard let (token, root) = try? NetworkToken.make(TokenRequest(), random: &random),
        let granted = try? token.granting(voter: key.publicKey, rootKey: root)
    else { preconditionFailure("the default request is valid") }
    return [token, granted, token.invitation(issuerKey: key, owner: token.root)].map {
        ([UInt8](base64URL: $0.text.dropFirst(NetworkToken.prefix.count)) ?? []).dropLast(4)
    }
}()
