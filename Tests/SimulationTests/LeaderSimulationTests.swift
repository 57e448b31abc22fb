import ClusterModel
import Ledger
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("The datastore's leader with whole nodes", .needsReleaseBuild) struct LeaderSimulationTests {
    /// The servers n0 and n1 share a LAN behind a NAT. The distant server n2 has won an election.
    private func twoSites(keepsLogs: Bool = false) throws -> Simulation {
        let deployment = Deployment(
            seed: 1, token: .counted,
            sites: [.init(nat: .portRestricted), .init(nat: nil, latency: 40)],
            machines: [.init(0), .init(1), .init(2, site: 1, [.hub])])
        let run = DeploymentRun(deployment, through: .boot, configure: { $0.keepsLogs = keepsLogs })
        try #require(run.failure == nil, "\(run.report)")
        run.simulation.hosts.electDatastoreLeader(2)
        return run.simulation
    }

    @Test("The leadership moves to the inferred site with two servers, stays there, and replays")
    func leadershipMoves() throws {
        let world = try twoSites(keepsLogs: true)
        #expect(!world.run(until: world.now + .seconds(20)) { $0.hosts.datastoreLeader != 2 })
        try world.require("the leadership moves", within: 40) { $0.hosts.datastoreLeader != 2 }
        let leader = try #require(world.hosts.datastoreLeader)
        #expect(!world.run(until: world.now + .seconds(150)) { $0.hosts.datastoreLeader != leader })
        let logs = (0..<3).flatMap(world.bootstrapLogs)
        #expect(logs.flatMap { $0.ranges(of: " move-leader ") }.count == 1)
        for log in logs { #expect(try NodeLogReplay(log).difference == nil) }
    }

    @Test("Every server reports a leader that does not move, until a retry succeeds")
    func failingMoveIsReported() throws {
        let world = try twoSites()
        func reports(_ world: Simulation) -> Int {
            (0..<3).count { index in
                let health = world.node(of: index)?.roster(at: world.clock(of: index).boot)
                return health?.placement.findings.contains { $0.code == "remote-leader" } == true
            }
        }
        world.hosts.rejectsLeaderMoves = true
        #expect(!world.run(until: world.now + .seconds(240)) { reports($0) > 0 })
        try world.require("the servers report it", within: 100) { reports($0) == 3 }
        world.hosts.rejectsLeaderMoves = false
        try world.require("the reports end", within: 240) { reports($0) == 0 }
        #expect(world.hosts.datastoreLeader != 2)
    }

    @Test("The leadership stays while one of the two servers is down")
    func tieCausesNoMove() throws {
        let world = try twoSites()
        world.crash(1, downTime: .seconds(150))
        #expect(!world.run(until: world.now + .seconds(150)) { $0.hosts.datastoreLeader != 2 })
        try world.require("the leadership moves", within: 120) { $0.hosts.datastoreLeader != 2 }
    }

    @Test("The leadership stays until an upgrade is over, however slow it is")
    func upgradePostponesMove() throws {
        let world = try twoSites()
        func publish(_ phase: ClusterUpgradeRequest.Phase) throws {
            let request = ClusterUpgradeRequest(number: 1, phase: phase, hash: .zero, path: "/k3s")
            try world.perform(on: 0) {
                try $0.records.put(
                    bucket: LedgerBucket.cluster, key: ClusterUpgradeRequest.key,
                    value: request.encoded, &$0.context)
            }
        }
        try publish(.replace)
        #expect(!world.run(until: world.now + .seconds(300)) { $0.hosts.datastoreLeader != 2 })
        try publish(.over)
        try world.require("the leadership moves", within: 260) { $0.hosts.datastoreLeader != 2 }
    }
}
