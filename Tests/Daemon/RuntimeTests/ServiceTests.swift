import Runtime
import Synchronization
import Testing

@Suite("Running services together") struct ServiceTests {
    private struct Failure: Error, Equatable {
        let name: String
    }

    private final class Log: Sendable {
        let lines: Mutex<[String]> = Mutex([])
    }

    private struct Part: Service {
        let name: String
        let log: Log
        var endsAtOnce: Bool = false
        var fails: Bool = false

        func run() async throws {
            if !endsAtOnce {
                try? await Task.sleep(for: .seconds(600))
                log.lines.withLock { $0.append("stopping \(name)") }
                // Gives the other services time to stop too early.
                await Task { try? await Task.sleep(for: .milliseconds(20)) }.value
                log.lines.withLock { $0.append("stopped \(name)") }
            }
            if fails { throw Failure(name: name) }
            try Task.checkCancellation()
        }
    }

    @Test("Cancelling the owner stops the services one at a time, last to first")
    func cancellation() async throws {
        let log = Log()
        let task = Task { try await runServices(["a", "b"].map { Part(name: $0, log: log) }) }
        task.cancel()
        try await task.value
        #expect(
            log.lines.withLock { $0 } == ["stopping b", "stopped b", "stopping a", "stopped a"])
    }

    @Test("A failed service stops the others, and its error is reported rather than theirs")
    func failure() async {
        let log = Log()
        await #expect(throws: Failure(name: "b")) {
            try await runServices([
                Part(name: "a", log: log, fails: true),
                Part(name: "b", log: log, endsAtOnce: true, fails: true),
                Part(name: "c", log: log, fails: true),
            ])
        }
        #expect(
            log.lines.withLock { $0 } == ["stopping c", "stopped c", "stopping a", "stopped a"])
    }
}
