import Testing

/// The clock stands still in these tests, so no waiter can poll or retry.
@Suite("Acquiring a lease without a pause")
struct LeaseHandoverTests {
    @Test("Each release wakes exactly one waiter, until all have had the lease")
    func waitersInTurn() throws {
        var mesh = LeaseMesh(8, servers: 3)
        mesh.run(seconds: 120)
        var waiting = Set(0..<8)
        for machine in 0..<8 { mesh.request("job", on: machine) }
        while !waiting.isEmpty {
            let holders = waiting.filter { mesh.managers[$0].isGranted("job", session: 1) }
            try #require(holders.count == 1, "still waiting: \(waiting.sorted())")
            waiting.subtract(holders)
            for holder in holders { mesh.release("job", on: holder) }
        }
    }

    @Test("An agent whose ballots are outdated gets a free lease without a pause")
    func outdatedBallot() {
        var mesh = LeaseMesh(4, servers: 3)
        mesh.run(seconds: 120)
        for _ in 0..<3 { #expect(mesh.lock("job") == .held) }
        mesh.request("job", on: 3)
        #expect(mesh.managers[3].isGranted("job", session: 1))
    }
}
