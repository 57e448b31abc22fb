import JSONCoding
import HTTPAPI
import NodeClient
import Operations
import Testing

@Suite("Order of fleet calls") struct FleetOrderTests {
    private actor Calls {
        private var finished: Int = 0

        /// Returns the number of calls that had finished before this one started.
        func run() async throws -> Int {
            let earlier = finished
            try await Task.sleep(for: .milliseconds(50))
            finished += 1
            return earlier
        }
    }

    @Test("The local machine responds before any other machine is called")
    func localMachineFirst() async throws {
        let names = (100..<200).map { "n\($0)" }
        let machines = names.map {
            #"{"id": "\#($0)", "hostname": "\#($0)", "local": \#($0 == "n120")}"#
        }
        let json = #"{"single": false, "machines": [\#(machines.joined(separator: ","))]}"#
        let fleet = Fleet(
            try decodeJSON(FleetModel.self, from: Array(json.utf8)),
            through: APIClient(.unix(path: "/unused")))
        let calls = Calls()
        let results = await fleet.map { _ in try await calls.run() }
        #expect(results.map(\.hostname) == names)
        #expect(results.filter { $0.result == 0 }.map(\.hostname) == ["n120"])
    }
}
