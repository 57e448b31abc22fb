import Prerequisites
import Synchronization
import Testing

@Suite("Lab logs", .needsLab)
struct LabLogsTests {
    enum Outcome: CaseIterable {
        case success, expectation, requirement, childTask, timeout
    }

    @Test(
        "Every kind of failure reports the logs once and stays a failure",
        arguments: Outcome.allCases)
    func failureReportsLogs(outcome: Outcome) async throws {
        try await withLab { lab in
            let script = try lab.file("daemon", "echo started; exec sleep 600")
            try await lab.host("anna").start(["sh", script]).waitForOutput("started")
            _ = try lab.file("k3s.log", "no quorum")
            let reports = Mutex<[String]>([])
            let write: @Sendable (String) -> Void = { text in reports.withLock { $0.append(text) } }
            try await withKnownIssue {
                try await lab.logs.reportFailures(to: write) { try await produce(outcome) }
            } when: {
                outcome != .success
            }
            let texts = reports.withLock { $0 }
            #expect(texts.count == (outcome == .success ? 0 : 1))
            for text in texts {
                for part in ["anna", "started", "no quorum"] { #expect(text.contains(part)) }
            }
        }
    }

    private func produce(_ outcome: Outcome) async throws {
        switch outcome {
        case .success, .expectation: #expect(outcome == .success)
        case .requirement: try #require(outcome == .success)
        case .childTask: await Task { #expect(outcome == .success) }.value
        case .timeout: try await eventually("nothing", within: .zero) { false }
        }
    }
}
