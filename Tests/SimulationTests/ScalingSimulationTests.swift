import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Scaling with whole nodes", .needsReleaseBuild) struct ScalingSimulationTests {
    /// One server, with agents on the other machines.
    private func oneServer(machines: Int, seed: UInt64 = 1) throws -> Simulation {
        let policy = BootstrapPolicy(voterLimit: 2, servers: 1)
        let world = Simulation(
            options: SimulationOptions(seed: seed, machines: machines, policy: policy))
        try world.require("the cluster forms", within: 120) {
            $0.clusterMembers == (1, machines - 1)
        }
        world.run(until: world.now + .seconds(15))
        world.extraServers = 4
        return world
    }

    @Test("The servers of a new cluster are lease voters within 6 s of joining", arguments: 1...3)
    func leaseVotersOfNewCluster(seed: Int) throws {
        let policy = BootstrapPolicy(voterLimit: 3, servers: 3)
        let world = Simulation(
            options: SimulationOptions(seed: UInt64(seed), machines: 3, policy: policy))
        try world.require("the cluster forms", within: 120) { $0.machinesOutOfService == 0 }
        try world.require("three lease voters", within: 6) { world in
            (0..<3).allSatisfy { world.status(of: $0)?.leaseVoters.count == 3 }
        }
    }

    @Test("The cluster follows the plan one machine at a time, and never loses its quorum")
    func growsAndShrinks() throws {
        let world = try oneServer(machines: 5)
        for count in [3, 5, 1] {
            let plan = try #require(world.health(on: 0)).roleChanges(toReach: count)
            var (servers, changed) = (world.serverIDs, [NodeID]())
            try world.administer { try $0.scale(to: count) }
            try world.require("\(count) servers", within: 240) { world in
                changed += world.serverIDs.symmetricDifference(servers)
                servers = world.serverIDs
                #expect(!world.hosts.lacksQuorum)
                #expect(world.machinesOutOfService <= 1)
                return world.hasScaled(to: count)
            }
            #expect(changed == plan.map(\.node))
        }
        #expect(world.safetyViolations.isEmpty)
    }

    @Test("Scaling continues after every node has restarted", arguments: [7, 12, 30])
    func continuesAfterRestart(seconds: Int) throws {
        let world = try oneServer(machines: 4, seed: UInt64(seconds))
        for count in [3, 1] {
            try world.administer { try $0.scale(to: count) }
            world.run(until: world.now + .seconds(seconds))
            for index in 0..<4 { world.crash(index, downTime: .seconds(3)) }
            try world.require("\(count) servers", within: 400) { $0.hasScaled(to: count) }
        }
        #expect(world.safetyViolations.isEmpty)
    }

    @Test("After scaling, the extra server of an interrupted move is not demoted")
    func moveAfterScaling() throws {
        let world = try oneServer(machines: 4)
        try world.administer { try $0.scale(to: 3) }
        try world.require("three servers", within: 120) { $0.hasScaled(to: 3) }
        let roles = (0..<4).map { world.status(of: $0)?.cluster.role }
        let server = try #require(roles.firstIndex(of: .server))
        let agent = try #require(roles.firstIndex(of: .agent))
        try world.perform(on: server) {
            try $0.cluster.moveServers([("n\(server)", "n\(agent)")], $0.machines, &$0.context)
        }
        try world.require("four servers", within: 60) {
            $0.node(of: agent)?.cluster.coordinator.isReadyServer == true
        }
        for index in 0..<4 { world.crash(index, downTime: .seconds(3)) }
        world.run(until: world.now + .seconds(120))
        #expect(world.health(on: server)?.placement.moves.count == 1)
    }

    @Test(
        "A cluster scales with every kind of token",
        arguments: Deployment.Token.allCases.filter { $0 != .meshOnly })
    func everyToken(token: Deployment.Token) {
        let events = [1, 3].map { DeploymentEvent(.clusterScale, 0, $0) }
        expectPasses(
            Deployment(seed: 1, token: token, machines: (0..<3).map { .init($0) }, events: events),
            through: .events)
    }

    @Test("A rebuild on new machines takes the number from the backup")
    func numberSurvivesRebuild() throws {
        let old = try oneServer(machines: 3)
        try old.administer { try $0.scale(to: 3) }
        let backup = try #require(old.node(of: 0)).meshBackup
        let stored = try MeshBackup(owner: backup.owner, decoding: backup.encoded)
        // The same seed gives the same mesh, without the entry.
        let new = try oneServer(machines: 3)
        new.perform(on: 1) { _ = $0.restore(stored) }
        try new.require("three servers", within: 120) { $0.hasScaled(to: 3) }
    }
}

extension Simulation {
    fileprivate func health(on index: Int) -> Roster? {
        node(of: index)?.roster(at: clock(of: index).boot)
    }

    fileprivate var serverIDs: Set<NodeID> {
        Set(
            (0..<options.machines).filter { status(of: $0)?.cluster.role == .server }.compactMap(
                nodeID))
    }

    fileprivate var machinesOutOfService: Int {
        (0..<options.machines).count { status(of: $0)?.cluster.isServing != true }
    }

    fileprivate func hasScaled(to count: Int) -> Bool {
        let servers = serverIDs
        return servers.count == count && machinesOutOfService == 0
            && (0..<options.machines).allSatisfy { index in
                guard let node = node(of: index), !node.cluster.coordinator.isScaling else {
                    return false
                }
                return !node.cluster.coordinator.isReadyServer
                    || status(of: index)?.leaseVoters == servers.sorted()
            }
    }
}
