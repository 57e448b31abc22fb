import Foundation
import ProcessSupport
import SimulationRunner
import Simulator
import Testing

@Suite final class SimulationRunnerTests {
    private let file: String = NSTemporaryDirectory() + "simulation-\(UUID())"

    deinit { try? FileManager.default.removeItem(atPath: file) }

    @Test("A scenario's log replays to the same result")
    func replay() throws {
        let run = SimulationRun(world: .bootstrapping, steps: 200)
        let report = try run.simulate(42, log: file)
        #expect(!report.hasFailed)
        #expect(report.text.hasSuffix("events; all invariants hold"))
        #expect(try run.replayLog(file).text.contains("the replay matches the log"))
    }

    @Test("Replaying a file that is not a log is a usage error")
    func notALog() throws {
        try "hello\n".write(toFile: file, atomically: true, encoding: .utf8)
        let failure = try #require(throws: CommandFailure.self) {
            try SimulationRun(world: .bootstrapping).replayLog(self.file)
        }
        #expect(failure.code == .invalidUsage)
    }

    @Test("A batch resumes from its progress file and drops an incomplete last line")
    func resume() async throws {
        _ = try await SeedBatch(world: .leases, seeds: 5..<6, progress: file).run(threads: 1)
        let first = try String(contentsOfFile: file, encoding: .utf8)
        try (first + "torn").write(toFile: file, atomically: true, encoding: .utf8)
        let report = try await SeedBatch(world: .leases, seeds: 5..<7, progress: file).run(
            threads: 1)
        #expect(report.text.hasPrefix("2 scenarios"))
        let second = try String(contentsOfFile: file, encoding: .utf8)
        #expect(second.hasPrefix(first) && !second.contains("torn"))
        await #expect(throws: CommandFailure.self) {
            try await SeedBatch(world: .crowds, seeds: 5..<6, progress: self.file).run(threads: 1)
        }
    }
}
