import AdminLog
import ClusterModel
import Cryptography
import MeshBase
import RecoveryPlanning
import Testing

private func node(_ index: Int) -> NodeID {
    NodeID(Bytes32(word0: UInt64(index) + 1, word1: 0, word2: 0, word3: 0))
}

@Suite("The guards of revoke, forget and scale")
struct AdminProcedureTests {
    private func roster(servers: Int, down: [Int] = []) -> Roster {
        var roster = Roster(node: node(9))
        for index in 0..<servers {
            roster.machines[node(index)] = Roster.Machine(
                name: "n\(index)", presence: down.contains(index) ? .silent : .here, role: .server)
            roster.members.append(Roster.Member(name: "n\(index)", node: node(index)))
        }
        return roster
    }

    @Test(
        "`forget` refuses a running server, and advises only a step that would be accepted",
        arguments: [
            (3, [], "stop its node first"), (2, [], "cluster leave"), (1, [], "cluster move"),
            (3, [1], "start the servers"), (4, [1], "cluster leave"),
        ])
    func runningServer(servers: Int, down: [Int], advice: String) {
        let review = ChangeReview(.forget(node(0)), roster(servers: servers, down: down))
        #expect(review.refusal?.fix.contains(advice) == true)
    }

    @Test("A server that is online counts toward the quorum only if its datastore responds")
    func failedDatastore() {
        var roster = roster(servers: 3, down: [0])
        #expect(ChangeReview(.forget(node(0)), roster) == ChangeReview())
        roster.machines[node(1)]?.isReady = false
        #expect(ChangeReview(.forget(node(0)), roster).risks.map(\.requires) == [.force])
    }

    @Test(
        "A script needs --force to cost the datastore its quorum, and the last margin is a warning")
    func quorum() {
        let degraded = roster(servers: 3, down: [1])
        let costly = ChangeReview(.revoke([node(2)]), degraded)
        #expect(
            costly.risks.map(\.requires) == [.confirmationOrForce] && costly.quorum?.isKept == false
        )
        let safe = ChangeReview(.revoke([node(1)]), degraded)
        #expect(
            safe.risks.map(\.requires) == [.none] && safe.risks[0].text.contains("one more fails"))
    }

    @Test(
        "The plan warns if the lease voters lose their majority",
        arguments: [
            ([1], 1, true), ([0, 1], 1, true), ([0, 1, 2], 1, false), ([0, 1], 2, false),
        ])
    func leaseMajority(voters: [Int], excluded: Int, warns: Bool) {
        var roster = roster(servers: 3)
        roster.leaseVoters = voters.map(node)
        let risks = ChangeReview(.revoke([node(excluded)]), roster).risks
        #expect(risks.contains { $0.text.contains("lease voter") } == warns)
    }

    @Test(
        "A command fails if a server fails while the operator reads its plan", arguments: [[], [1]])
    func reviewsAgain(down: [Int]) throws {
        var procedure = AdminProcedure(.scale(to: 1))
        var roster = roster(servers: 3)
        func run() throws {
            while let step = try procedure.next() {
                switch step {
                case .review(let change): procedure.note(ChangeReview(change, roster))
                case .approve: roster = self.roster(servers: 3, down: down)
                }
            }
        }
        #expect(((try? run()) != nil) == down.isEmpty)
    }
}
