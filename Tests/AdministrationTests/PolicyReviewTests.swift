import Administration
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

    private func review(_ text: String, ssh: String = "") throws -> PolicyReview {
        try PolicyReview(
            try PolicyFile(Array(text.utf8), path: "p", roster: try access.roster()),
            access: access,
            trust: trust, ssh: [SSHConnection(variable: ssh)].compactMap { $0 })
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

    @Test("Established connections to port 22 are found in the kernel's socket tables")
    func socketTable() {
        let table = """
              sl  local_address rem_address   st tx_queue rx_queue
               0: 00000000:0016 00000000:0000 0A 00000000:00000000
               1: 0100010A:0016 0300010A:C350 01 00000000:00000000
               2: 0100010A:C350 0300010A:0016 01 00000000:00000000
               3: 000001FD000000000000000001000000:0016 000001FD000000000000000003000000:C350 01 0:0
            """
        #expect(
            SSHConnection.established(in: table)
                == ["10.1.0.3 1 10.1.0.1 22", "fd01::3 1 fd01::1 22"].map {
                    SSHConnection(variable: $0)
                })
    }

    @Test("The review warns about earlier releases, unlisted machines and invitations' groups")
    mutating func warnings() throws {
        access.machines[0].enforces = false
        access.machines[1].invitedGroups = ["sensors"]
        access.machines[2].invitedGroups = ["kiosks"]
        let warnings = try review("groups: {admins: [beta]}\nrules: []").warnings
        let parts = [
            "by-token: alpha", "groups that beta got", "group kiosks", "upgrade alpha:",
        ]
        #expect(
            warnings.count == parts.count && zip(warnings, parts).allSatisfy { $0.contains($1) },
            "\(warnings)")
    }
}
