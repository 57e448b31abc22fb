import Administration
import MeshNode
import Operations
import ProcessSupport
import Testing

@Suite("The guards of forget")
struct RetirementTests {
    private func trust(
        servers: Int, isOnline: Bool, down: Int = 0, release: ProtocolRelease = .current
    ) -> TrustModel {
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
        return trust
    }

    /// Returns why the first of `servers` cannot be forgotten.
    private func refusal(
        servers: Int, isOnline: Bool, down: Int = 0, release: ProtocolRelease = .current
    )
        -> String
    {
        let trust = trust(servers: servers, isOnline: isOnline, down: down, release: release)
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

    @Test("A server that is online counts toward the quorum only if its datastore responds")
    func failedDatastore() {
        let oneDown = trust(servers: 3, isOnline: false)
        #expect(oneDown.lostQuorumRisk(responding: 2, of: 3) == nil)
        #expect(oneDown.lostQuorumRisk(responding: 1, of: 3) != nil)
        #expect(oneDown.lostQuorumRisk(responding: nil, of: nil) == nil)
        let twoDown = trust(servers: 3, isOnline: false, down: 1)
        #expect(twoDown.lostQuorumRisk(responding: nil, of: nil) != nil)
    }
}
