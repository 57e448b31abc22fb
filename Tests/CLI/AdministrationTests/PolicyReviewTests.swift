import AdminLog
import Administration
import MeshBase
import Operations
import PolicyFile
import Testing

@Suite("Reviewing a policy before it is applied")
struct PolicyReviewTests {
    /// alpha is the local node and a server, beta is an agent, and laptop has no role.
    private var trust = TrustModel(meshID: "00", node: "", root: "", owner: "")
    private var access = AccessModel(machines: [])

    init() {
        for (digit, name) in zip("123", ["alpha", "beta", "laptop"]) {
            let id = String(repeating: digit, count: 64)
            var member = TrustMemberModel(id: id, hostname: name)
            member.role = ["alpha": .server, "beta": .agent][name]
            trust.members.append(member)
            access.machines.append(
                AccessMachineModel(id: id, hostname: name, addresses: ["10.1.0.\(digit)"]))
        }
    }

    private func review(
        _ text: String, ssh: String = "", table: String = "", in mesh: TestMesh? = nil
    ) throws -> PolicyReview {
        try PolicyReview(
            try PolicyFile(Array(text.utf8), path: "p", roster: try access.roster()),
            access: access,
            mesh: (mesh ?? TestMesh(trust)).state(),
            connections: LiveConnections(table: table, sshVariable: ssh))
    }

    private let cluster = "cluster: {servers: alpha, agents: beta}\n"

    @Test("A policy must keep every datastore member's role")
    func datastore() throws {
        #expect(try review(cluster + "rules: []").lockouts == [])
        #expect(try review("rules: []").lockouts.count == 2)
        let demoted = try review("cluster: {agents: everyone}\nrules: []").lockouts
        #expect(demoted.count == 1 && demoted[0].contains("cut alpha off"))
    }

    @Test("A policy must allow an SSH connection that uses the mesh")
    func ssh() throws {
        let text = cluster + "rules: [{from: laptop, to: alpha, allow: tcp/22}]"
        #expect(try review(text, ssh: "10.1.0.3 50000 10.1.0.1 22").lockouts == [])
        #expect(try review(text, ssh: "192.0.2.7 50000 192.0.2.1 2222").lockouts == [])
        let cut = try review(text, ssh: "::ffff:10.1.0.3 50000 10.1.0.1 2222").lockouts
        #expect(cut.count == 1 && cut[0].contains("no rule allows tcp/2222 from laptop"))
    }

    @Test("The review lists the live connections that the policy cuts, in their direction")
    mutating func socketTable() throws {
        access.machines[0].addresses.append("fd01::1")
        let table = """
              sl  local_address rem_address   st tx_queue rx_queue
               0: 00000000:0016 00000000:0000 0A 00000000:00000000
               1: 0100010A:0016 0300010A:C350 01 00000000:00000000
               2: 0100010A:C350 0300010A:0016 01 00000000:00000000
               3: 000001FD000000000000000001000000:0016 000001FD000000000000000003000000:C350 01 0:0
            """
        let review = try review(cluster + "rules: []", table: table)
        try #require(review.lockouts.count == 2)
        #expect(review.lockouts[0].contains("tcp/22 from fd01::3 to alpha"))
        #expect(review.lockouts[1].contains("tcp/22 from laptop [by-token] to alpha"))
        #expect(
            review.warnings.last?.hasSuffix("tcp/22 from alpha [by-token] to laptop [by-token]")
                == true)
    }

    @Test(
        "A name moves to another machine without --force only after an admin has retired the old one"
    )
    mutating func movedName() throws {
        let text = cluster + "groups: {admins: [laptop]}\nrules: []"
        let file = try PolicyFile(Array(text.utf8), path: "p", roster: try access.roster())
        var mesh = TestMesh(trust)
        mesh.submit(try mesh.signer.setPolicy(file.content, names: file.resolvedNames))
        access.policy = AccessPolicyModel(file.explainer, version: 1, content: file.content)
        #expect(try review(text, in: mesh).lockouts == [])

        let old = try node(mesh.trust.members.removeLast().id)
        access.machines[2].id = String(repeating: "4", count: 64)
        #expect(try review(text, in: mesh).lockouts.first?.contains("laptop has moved") == true)
        mesh.submit(try mesh.signer.forget(old, through: 0))
        #expect(try review(text, in: mesh).lockouts == [])
        access.machines[2].invitedGroups = ["sensors"]
        #expect(try review(text, in: mesh).lockouts.count == 1)
    }

    @Test("The review lists the machines of a renamed group, unless the file lists them")
    mutating func renamedGroup() throws {
        for index in 0...2 { access.machines[index].invitedGroups = ["sensors"] }
        let renamed = try review("groups: {cameras: [beta]}\nrules: []").warnings
        let warning = try #require(renamed.first { $0.contains("group sensors") })
        #expect(warning.contains(": alpha, laptop;") && warning.contains("--group NAME"))
        #expect(try review("groups: {sensors: []}\nrules: []").warnings == [])
    }

    @Test("The review warns about unlisted machines and invitations' groups")
    mutating func warnings() throws {
        access.machines[1].invitedGroups = ["sensors"]
        access.machines[2].invitedGroups = ["kiosks"]
        let warnings = try review("groups: {admins: [beta]}\nrules: []").warnings
        let parts = [
            "by-token: alpha", "groups that beta got", "group kiosks",
        ]
        #expect(
            warnings.count == parts.count && zip(warnings, parts).allSatisfy { $0.contains($1) },
            "\(warnings)")
    }
}
