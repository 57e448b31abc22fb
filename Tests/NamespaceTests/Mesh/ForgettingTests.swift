import Foundation
import Testing

extension MeshTests {
    @Suite("Forgetting machines")
    struct ForgettingTests {
        @Test("An ephemeral node and a forgotten machine leave peers, DNS and the ledger API")
        func forgetAndEphemeral() async throws {
            try await withMesh { mesh in
                let key = "\(mesh.lab.directory)/admin.key"
                let token = try await MeshLab.newToken(
                    mesh.lab, policy: ["--no-bootstrap", "--admin-key", key])
                let anna = try await mesh.machine("anna", token: token)
                let bert = try await mesh.machine("bert", token: token)
                let job = try await mesh.machine("job", token: token)
                try await mesh.connect([anna, bert, job])

                let conflict = try job.start(["--ephemeral", "--cluster", "etcd"])
                #expect(try await conflict.end(within: waitLimit) == 2)
                #expect(conflict.output.contains("an ephemeral node cannot be a cluster voter"))

                _ = try await anna.up()
                let processes = [try await bert.up(), try await job.up(["--ephemeral"])]
                let ids = [try await bert.status().node.id, try await job.status().node.id]
                for machine in [bert, job] {
                    try await machine.does("dns add \(machine.name)-note TXT hello")
                    try await anna.resolves("\(machine.name)-note", "TXT", to: ["\"hello\""])
                }
                try await job.reaches(anna)
                for process in processes { process.send(SIGTERM) }
                try await anna.waitForPeer(bert, "left")
                try await eventually("anna forgets the job, and only the job") {
                    try await anna.status().peers.map(\.hostname) == ["bert"]
                }
                let before = try await anna.ask(["ledger", "get", "--json"]).output
                #expect(before.contains(ids[0]) && !before.contains(ids[1]))

                try await anna.does("forget bert --admin-key \(key)")
                #expect(try await anna.status().peers.isEmpty)
                for words in [["ledger", "get", "--json"], ["dns", "list"], ["peers"]] {
                    let (status, output) = try await anna.ask(words)
                    #expect(status == 0, "\(output)")
                    #expect(!(ids + ["bert", "job"]).contains(where: output.contains), "\(output)")
                }

                _ = try await bert.up()
                try await anna.reaches(bert)
                try await anna.resolves("bert-note", "TXT", to: ["\"hello\""])
            }
        }
    }
}
