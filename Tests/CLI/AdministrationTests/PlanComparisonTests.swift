import Administration
import Operations
import Testing

@Test("A plan stays the same if a machine is renamed while the operator reads it")
func planIgnoresHostnames() throws {
    let ids = ["1", "2", "3"].map { String(repeating: $0, count: 64) }
    func plan(revoking id: String, hostname: String) throws -> AdminPlan {
        var trust = TrustModel(meshID: "00", node: ids[0], root: "", owner: "")
        trust.members = ids.map { TrustMemberModel(id: $0, hostname: hostname) }
        let mesh = TestMesh(trust)
        let command = try mesh.signer.withdraw([node(id)], secret: nil)
        return try mesh.review(AdminRequest("", command)).0
    }
    let shown = try plan(revoking: ids[1], hostname: "beta")
    #expect(try plan(revoking: ids[1], hostname: "beta-222222") == shown)
    #expect(try plan(revoking: ids[2], hostname: "beta") != shown)
}
