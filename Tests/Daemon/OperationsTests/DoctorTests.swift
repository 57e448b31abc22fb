import Daemon
import Foundation
import HTTPAPI
import Operations
import Synchronization
import Testing

@Suite("The doctor operation")
struct DoctorTests {
    /// Returns the codes that `doctor` reports for a node that serves `routes`.
    private func codes(from routes: APIRoutes) async throws -> [String] {
        let path = NSTemporaryDirectory() + "doctor-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let server = try await APIServer.bind(to: .unix(path: "\(path)/api.sock"))
        return try await withThrowingTaskGroup { tasks in
            tasks.addTask { try await server.run(routes) }
            let client = APIClient(server.address, timeout: Doctor.diagnosisTimeout)
            let report = await Doctor.report(client: client, slowClient: client)
            tasks.cancelAll()
            try await tasks.waitForAll()
            return report.findings.map(\.code)
        }
    }

    @Test("The node's findings arrive through the API")
    func findings() async throws {
        try await withNode(names: .off) { node in
            let current = try await codes(from: APIRoutes(on: node.running))
            #expect(current.contains("no-peers") && current.contains("dns-off"), "\(current)")
        }
    }

    private final class Counter: Sendable {
        let value = Atomic<Int>(0)
    }

    @Test("Concurrent callers share one run, and a later caller gets a new one")
    func singleFlight() async {
        let flight = SingleFlight<Int>()
        let runs = Counter()
        let results = await withTaskGroup { tasks in
            for _ in 0..<20 {
                tasks.addTask {
                    await flight.value {
                        let run = runs.value.add(1, ordering: .relaxed).newValue
                        while run == 1, await flight.callers < 20,
                            runs.value.load(ordering: .relaxed) == 1
                        { await Task.yield() }
                        return run
                    }
                }
            }
            return await tasks.reduce(into: Set<Int>()) { $0.insert($1) }
        }
        #expect(results == [1])
        #expect(await flight.value { 2 } == 2)
    }
}
