import MeshBase
import Testing

@Suite("The limits of a generation of lease voters")
struct LeaseCapacityTests {
    private func settledServers(_ count: Int) -> LeaseMesh {
        var servers = LeaseMesh(count)
        servers.run(seconds: 200)
        return servers
    }

    @Test("A server that is off every night uses no change of voters", arguments: [3, 5])
    func nightlyOutage(count: Int) throws {
        var servers = settledServers(count)
        try #require(servers.managers[0].voters.count == count)
        let epoch = servers.managers[0].voterEpoch
        for _ in 0..<2 {
            servers.offline = [1]
            servers.run(seconds: 400)
            #expect(servers.lock("job") == .held)
            servers.offline = []
            servers.run(seconds: 60)
        }
        #expect(servers.managers[0].voterEpoch == epoch)
    }

    @Test(
        "Offline voters are removed if the others then tolerate another failure",
        arguments: [(4, [1]), (5, [1, 2])])
    func usefulRemoval(count: Int, offline: [Int]) {
        var servers = settledServers(count)
        servers.offline = Set(offline)
        servers.run(seconds: 400)
        #expect(servers.managers[0].voters.count == 3)
    }

    @Test("A request beyond the last lease name reports the limit, and new voters free all names")
    func namesAreFreed() {
        var servers = settledServers(1)
        for number in 0..<256 { #expect(servers.lock("job-\(number)") == .held) }
        #expect(servers.managers[0].namePercent == 100)
        #expect(servers.lock("other") == .tooManyNames)
        servers.appoint(generation: 2)
        #expect(servers.lock("other") == .held && servers.managers[0].namePercent == 0)
    }
}
