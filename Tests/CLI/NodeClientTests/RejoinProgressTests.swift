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

    @Test("A rejoin waits for a lost quorum first, and otherwise for the node's own reason")
    func namesCauses() throws {
        var progress = RejoinProgress()
        let causes = try [true, false].map {
            try progress.observe(cluster("joining", hasQuorum: $0))
        }
        #expect(causes == ["no response", "no quorum"])
    }

    @Test("The command fails when the node returns to its own data without a quorum")
    func lostQuorum() throws {
        var progress = RejoinProgress()
        let member = try cluster("joined", hasQuorum: false)
        // A server of a history without a quorum begins like this.
        _ = try progress.observe(member)
        _ = try progress.observe(cluster("joining"))
        #expect(throws: CommandFailure.self) { try progress.observe(member) }
    }
}
