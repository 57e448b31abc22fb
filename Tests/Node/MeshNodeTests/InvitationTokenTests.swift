import Bootstrap
import Cryptography
import Membership
import MeshBase
import MeshNode
import Testing

@Suite("Invitation tokens")
struct InvitationTokenTests {
    private let token: NetworkToken
    private let rootKey: SigningKey
    private let issuer = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 7, count: 32)))
    private let owner = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 8, count: 32)))
        .publicKey

    init() throws {
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 3)
        var random = SeededGenerator(seed: 1)
        (token, rootKey) = try NetworkToken.make(request, random: &random)
    }

    private var invitation: NetworkToken { token.invitation(issuerKey: issuer, owner: owner) }

    private func layout(of token: NetworkToken) throws -> [UInt8] {
        try #require([UInt8](base64URL: token.text.dropFirst(5))).dropLast(4)
    }

    private func text(of layout: [UInt8]) -> String {
        "evpn1" + (layout + sha256(layout).bytes.prefix(4)).base64URL
    }

    @Test("An invitation round-trips as layout 3, and the token keeps layout 1")
    func roundTrip() throws {
        let parsed = try NetworkToken(parsing: invitation.text)
        #expect(parsed.text == invitation.text)
        #expect(parsed.invitationIssuer == issuer.publicKey)
        #expect(parsed.invitationOwner == owner)
        #expect(parsed.root == token.root)
        #expect(parsed.policy == token.policy)
        #expect(parsed.admissionSecret.exposedCopy() == token.admissionSecret.exposedCopy())
        #expect(parsed.grown().text == invitation.text)
        #expect(try layout(of: parsed).first == 3)
        #expect(try layout(of: token).first == 1)
        #expect(token.invitationIssuer == nil)
    }

    @Test("An invitation contains no issuer or voter grant of the token")
    func noAuthority() throws {
        let granted = try token.granting(voter: owner, rootKey: rootKey)
        let invited = granted.invitation(issuerKey: issuer, owner: rootKey.publicKey)
        let bytes = try layout(of: invited)
        for original in token.issuers {
            #expect(bytes.firstRange(of: original.key.seed.exposedCopy()) == nil)
        }
        #expect(invited.voterGrants.isEmpty)
        #expect(invited.issuer(for: [.member, .voter], of: issuer) == nil)
    }

    @Test("An invitation with a voter role or a second issuer is rejected")
    func rejectsEscalatedInvitation() {
        let voting = IssuerDelegation.issue(
            issuer: issuer.publicKey, roles: [.member, .voter], epoch: 0, meshID: token.meshID,
            rootKey: issuer)
        let own = invitation.issuers
        for issuers in [[TokenIssuer(delegation: voting, key: issuer)], own + own] {
            var changed = invitation
            changed.issuers = issuers
            #expect(throws: TokenProblem.badField("list of issuers")) {
                _ = try NetworkToken(parsing: changed.text)
            }
        }
    }

    @Test("An invitation's issuer is rejected in a token of another layout")
    func rejectsIssuerInOtherLayout() {
        var changed = token
        changed.issuers = invitation.issuers
        #expect(throws: TokenProblem.badSignature("issuer")) {
            _ = try NetworkToken(parsing: changed.text)
        }
    }

    @Test("A truncated invitation is rejected, and later fields are preserved")
    func lengths() throws {
        let bytes = try layout(of: invitation)
        for count in 1..<bytes.count {
            #expect(throws: TokenProblem.self, "\(count) bytes") {
                _ = try NetworkToken(parsing: text(of: Array(bytes.prefix(count))))
            }
        }
        let later = text(of: bytes + [0xAB])
        #expect(try NetworkToken(parsing: later).text == later)
        #expect(throws: TokenProblem.newerVersion(4)) {
            _ = try NetworkToken(parsing: text(of: [4] + bytes.dropFirst()))
        }
    }
}
