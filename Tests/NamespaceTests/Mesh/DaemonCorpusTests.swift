import Foundation
import Prerequisites
import Testing

@Suite("Daemon fuzz corpus", .needsLab)
struct DaemonCorpusTests {
    @Test(
        "No saved fuzzer input crashes a node, blocks its API or makes it spin")
    func corpus() async throws {
        let isolated = checkout.appending(path: "Tests/FuzzTests/isolated").path
        try await withLab { lab in
            let played = try await lab.host("node").run(
                [isolated, Lab.helper("DaemonReplay")], within: .seconds(300))
            #expect(Int(played.prefix { $0.isNumber }) ?? 0 >= 50, "\(played)")
        }
    }
}
