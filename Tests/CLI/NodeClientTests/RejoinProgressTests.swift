import Foundation
import NodeClient
import Operations
import ProcessSupport
import Testing

@Suite("The progress of cluster rejoin")
struct RejoinProgressTests {
    private func cluster(_ phase: String, hasQuorum: Bool = true) throws -> ClusterModel {
        let lost = #"{"code": "quorum-lost", "level": "outage", "text": "no quorum", "fix": ""}"#
        let json = """
            {"phase": "\(phase)", "reason": "no response", "findings": [\(hasQuorum ? "" : lost)]}
            """
        return try JSONDecoder().decode(ClusterModel.self, from: Data(json.utf8))
    }

    @Test("A slow rejoin prints each cause once")
    func printsCauses() throws {
        var progress = RejoinProgress()
        let lines = try [(1, true), (6, true), (7, true), (8, false)].map { seconds, hasQuorum in
            try progress.observe(cluster("joining", hasQuorum: hasQuorum), after: .seconds(seconds))
        }
        #expect(lines == [nil, "still waiting: no response", nil, "still waiting: no quorum"])
    }

    @Test("The command fails when the node returns to its own data without a quorum")
    func lostQuorum() throws {
        var progress = RejoinProgress()
        let member = try cluster("joined", hasQuorum: false)
        // A server of a history without a quorum begins like this.
        _ = try progress.observe(member, after: .zero)
        _ = try progress.observe(cluster("joining"), after: .seconds(1))
        #expect(throws: CommandFailure.self) { try progress.observe(member, after: .seconds(41)) }
    }
}
