import AdminLog
import Administration
import Cryptography
import MeshBase
import Operations
import ProcessSupport
import Testing

@Suite("Selecting the machines to revoke")
struct RevocationTargetTests {
    /// alpha is the local node. alpha, beta and gamma are servers, and delta has no role.
    private var trust: TrustModel

    private static func id(_ digit: Character) -> String { String(repeating: digit, count: 64) }

    init() {
        trust = TrustModel(meshID: "00", node: Self.id("1"), root: "", owner: "")
        for (digit, name) in zip("1234", ["alpha", "beta", "gamma", "delta"]) {
            var member = TrustMemberModel(id: Self.id(digit), hostname: name)
            if name != "delta" {
                member.role = .server
                trust.datastoreServers.append(name)
            }
            trust.members.append(member)
        }
    }

    /// - Parameter typed: the operator's lines; `nil` for `--yes`.
    private func revoke(
        _ machine: String, keep: String? = nil, typed: [String]? = nil, force: Bool = false
    ) -> (revoked: [String], failure: CommandFailure?, shown: String) {
        var (lines, shown) = ((typed ?? [])[...], "")
        var prompt = Prompt(
            isAssumed: typed == nil, show: { shown += "\($0)\n" }, read: { lines.popFirst() })
        prompt.isForced = force
        do {
            let targets = try trust.revocationTargets(
                [machine], keep: keep.map { [$0] }, prompt: prompt)
            let mesh = TestMesh(trust)
            var request = AdminRequest(
                "", try mesh.signer.withdraw(Set(targets.map { try node($0.id) }), secret: nil))
            (request.question, request.excluded) = ("Revoke?", Set(targets.map(\.id)))
            let (plan, risks) = try mesh.review(request)
            try prompt.approve(plan.lines, risks: risks, question: request.question)
            return (targets.map(\.label), nil, shown)
        } catch {
            return ([], error as? CommandFailure, shown)
        }
    }

    @Test("The operator sees the machine and the other members, and must type yes")
    func confirmation() {
        let result = revoke("Gamma", typed: ["", "yes"])
        #expect(result.revoked == ["gamma"])
        for text in ["gamma  3333333333333333  server  online", "beta", "delta"] {
            #expect(result.shown.contains(text), "\(result.shown)")
        }
        for typed in [["", "y"], ["", ""], [""], []] {
            #expect(revoke("gamma", typed: typed).failure?.code == .refusedForSafety)
        }
    }

    @Test("A member that the operator deselects or that --keep omits is revoked too")
    func unlisted() {
        #expect(revoke("gamma", typed: ["delta", "yes"]).revoked == ["gamma", "delta"])
        #expect(revoke("gamma", keep: "beta").revoked == ["gamma", "delta"])
        #expect(revoke("gamma", keep: "beta,4444,").revoked == ["gamma"])
    }

    @Test("A missing, mistyped or contradictory list revokes nothing")
    func invalidLists() {
        for keep in [nil, "", " ", "beta,", "beta,detla", "beta,delta,gamma"] {
            #expect(revoke("gamma", keep: keep).failure?.code == .invalidUsage)
        }
        #expect(revoke("gamma", typed: ["alpha", "yes"]).failure?.code == .invalidUsage)
    }

    @Test("The local node cannot be revoked", arguments: ["alpha", id("1")])
    func localNode(name: String) {
        #expect(revoke(name, keep: "beta,gamma,delta").failure?.code == .invalidUsage)
    }

    @Test("A hostname that two machines requested selects neither")
    mutating func duplicateHostname() throws {
        var namesake = TrustMemberModel(id: Self.id("5"), hostname: "delta-5555")
        namesake.requestedHostname = "delta"
        trust.members.append(namesake)
        let failure = try #require(revoke("delta", keep: "beta,gamma").failure)
        #expect("\(failure)".contains(Self.id("4")) && "\(failure)".contains(Self.id("5")))
        #expect(revoke("gamma", keep: "beta,delta").failure?.code == .invalidUsage)
        #expect(revoke("delta-5555", keep: "beta,gamma,4444").revoked == ["delta-5555"])
    }

    @Test("`admit` accepts a hostname only to change a member's groups")
    func admissionTargets() throws {
        let nodes = try trust.admissionTargets(["delta", Self.id("9")], setsGroups: true)
        #expect(Set(nodes.map(\.description)) == [Self.id("4"), Self.id("9")])
        for (name, setsGroups) in [("delta", false), ("99999999", true)] {
            #expect(throws: CommandFailure.self) {
                try trust.admissionTargets([name], setsGroups: setsGroups)
            }
        }
    }

    @Test("A full ID revokes a node that is not a member")
    func stranger() {
        #expect(revoke(Self.id("9"), keep: "beta,gamma,delta").revoked == ["99999999"])
        #expect(revoke("9999", keep: "beta,gamma,delta").failure?.code == .invalidUsage)
    }

}
