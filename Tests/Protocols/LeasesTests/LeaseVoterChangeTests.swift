import MeshBase
import Testing

@Suite("The waits between changes of lease voters")
struct LeaseVoterChangeTests {
    @Test("Three new servers are voters within 3 s, and then grant leases without the founder")
    func newCluster() {
        var mesh = LeaseMesh(3)
        mesh.run(seconds: 3)
        #expect(mesh.voterCounts == [3, 3, 3])
        mesh.offline = [0]
        #expect(mesh.lock("job", on: 1) == .held)
        #expect(mesh.lock("job", on: 2) == .held)
    }

    @Test("An agent learns of new voters within 5 s")
    func agentLearnsOfVoters() {
        var mesh = LeaseMesh(4, servers: 1)
        mesh.run(seconds: 1)
        mesh.serverCount = 3
        mesh.run(seconds: 5)
        #expect(mesh.voterCounts == [3, 3, 3, 3])
    }

    @Test("A hold that the founder granted alone delays the third voter until it has expired")
    func earlierHold() throws {
        var mesh = LeaseMesh(3, servers: 1)
        mesh.request("job", on: 0)
        mesh.run(seconds: 1)
        try #require(mesh.request("job", on: 0) == .held)
        mesh.serverCount = 3
        mesh.run(seconds: 18)
        #expect(mesh.voterCounts[0] == 2)
        mesh.run(seconds: 8)
        #expect(mesh.voterCounts == [3, 3, 3])
    }

    @Test("A restarted voter accepts no change for 20 s", arguments: [0, 1])
    func restartedVoter(machine: Int) {
        var mesh = LeaseMesh(3, servers: 2)
        mesh.run(seconds: 1)
        mesh.restart(machine)
        mesh.serverCount = 3
        mesh.run(seconds: 19)
        #expect(mesh.voterCounts[0] == 2)
        mesh.run(seconds: 4)
        #expect(mesh.voterCounts == [3, 3, 3])
    }

    @Test("A voter is removed no sooner than 20 s after the previous change")
    func removal() {
        var mesh = LeaseMesh(2)
        mesh.run(seconds: 1)
        mesh.serverCount = 1
        mesh.run(seconds: 19)
        #expect(mesh.voterCounts == [2, 2])
        mesh.run(seconds: 2)
        #expect(mesh.voterCounts == [1, 1])
    }

    @Test("The grant of a removed voter does not count toward a majority of the remaining voters")
    func grantOfRemovedVoter() throws {
        var mesh = LeaseMesh(5, servers: 4)
        mesh.run(seconds: 100)
        mesh.dropsHolds = [0, 1, 2]
        mesh.request("job", on: 4)
        mesh.serverCount = 3
        mesh.dropsHolds = [1, 2]
        mesh.run(seconds: 2)
        try #require(mesh.voterCounts[4] == 3)
        #expect(mesh.request("job", on: 4) != .held)
        mesh.dropsHolds = []
        mesh.run(seconds: 2)
        #expect(mesh.request("job", on: 4) == .held)
    }
}
