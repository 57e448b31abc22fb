import Administration
import MeshNode
import Operations
import ProcessSupport
import Testing

@Suite("The guards of forget")
struct RetirementTests {
    /// Returns why the first of `servers` cannot be forgotten.
    private func refusal(
        servers: Int, isOnline: Bool, down: Int = 0, release: ProtocolRelease = .current
    )
        -> String
    {
        var trust = TrustModel(meshID: "00", node: "1", root: "", owner: "")
        for index in 0..<servers {
            var member = TrustMemberModel(id: "\(index)", hostname: "n\(index)")
            member.role = .server
            member.datastoreName = "n\(index)-000000"
            member.online = index == 0 ? isOnline : index > down
            member.release = release.rawValue
            trust.datastoreServers.append("n\(index)-000000")
            trust.members.append(member)
        }
        do throws(CommandFailure) {
            try trust.checkRetirement(of: trust.members[0])
            return ""
        } catch {
            return error.description
        }
    }

    @Test("A running server has to leave first only if the quorum needs it")
    func runningServer() {
        #expect(refusal(servers: 3, isOnline: true).contains("stop its node first"))
        #expect(refusal(servers: 2, isOnline: true).contains("cluster leave"))
    }

    @Test("Only servers of an earlier release need `cluster remove` first")
    func earlierServers() {
        #expect(refusal(servers: 3, isOnline: false).isEmpty)
        #expect(
            refusal(servers: 3, isOnline: false, release: .followsAppointments).contains(
                "cluster remove n0-000000"))
    }

    @Test("`cluster leave` is not advised where it would be rejected")
    func leaveWouldBeRejected() {
        #expect(refusal(servers: 1, isOnline: true).contains("cluster move"))
        #expect(refusal(servers: 3, isOnline: true, down: 1).contains("start the servers"))
        #expect(refusal(servers: 4, isOnline: true, down: 1).contains("cluster leave"))
    }
}
