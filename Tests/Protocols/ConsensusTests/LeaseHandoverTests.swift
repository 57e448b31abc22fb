import Consensus
import Testing

/// The clock stands still in these tests, so no waiter can poll or retry.
@Suite("Acquiring a lease without a pause")
struct LeaseHandoverTests {
    @Test("An agent whose ballots are outdated gets a free lease without a pause")
    func outdatedBallot() {
        var mesh = LeaseMesh(4, servers: 3)
        mesh.run(seconds: 120)
        for _ in 0..<3 { #expect(mesh.lock("job") == .held) }
        mesh.request("job", on: 3)
        #expect(mesh.managers[3].isGranted("job", session: 1))
    }
}
