import Bootstrap
import ClusterControl
import ClusterModel
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Server placement with whole nodes", .needsReleaseBuild) struct PlacementSimulationTests {
    /// Forms a cluster whose first three machines start a minute early, unless `isGrown` is off.
    private func cluster(
        sites: [String?], isGrown: Bool = true, seed: UInt64 = 1,
        _ configure: (inout SimulationOptions) -> Void = { _ in }
    ) throws -> Simulation {
        let policy = BootstrapPolicy(voterLimit: isGrown ? 3 : sites.count, servers: 3)
        var options = SimulationOptions(seed: seed, machines: sites.count, policy: policy)
        for index in 3..<sites.count where isGrown { options.startDelays[index] = .seconds(60) }
        configure(&options)
        let world = Simulation(options: options)
        for (index, site) in sites.enumerated() {
            world.changeSettings(of: index) { $0.site = site }
        }
        try world.require("the cluster forms", within: 240) {
            $0.clusterMembers == (3, sites.count - 3)
        }
        world.run(until: world.now + .seconds(45))
        return world
    }

    @Test(
        "Machines that start together get one server at each site",
        arguments: 1...3 as ClosedRange<UInt64>)
    func serversSpreadAtBootstrap(seed: UInt64) throws {
        let sites = ["a", "a", "a", "a", "b", "b", "c"]
        let world = try cluster(sites: sites, isGrown: false, seed: seed)
        #expect(world.serverIndexes.map { sites[$0] } == ["a", "b", "c"])
        #expect(world.placement(on: 0).findings.isEmpty)
    }

    @Test("One LAN is one site, has no finding, and publishes nothing more")
    func oneLANIsOneSite() throws {
        let world = try cluster(sites: [nil, nil, nil, nil], isGrown: false)
        #expect(Array(world.placement(on: 3).sites.values) == Array(repeating: "site-n0", count: 4))
        #expect(world.placement(on: 3).findings.isEmpty)
        let digest = world.node(of: 0)?.records.ledger.digest
        world.run(until: world.now + .seconds(60))
        #expect(world.node(of: 0)?.records.ledger.digest == digest)
    }

    @Test(
        "The suggested moves spread the servers and lease voters, from any server", arguments: 0..<3
    )
    func suggestedMovesSpreadServers(commander: Int) throws {
        let world = try cluster(sites: ["a", "a", "a", "b", "c"], seed: UInt64(commander)) {
            $0.faults.loss = 0.03
            $0.faults.duplication = 0.1
        }
        world.run(until: world.now + .seconds(150))
        #expect(world.serverIndexes == [0, 1, 2], "no server moves without the command")
        let report = world.placement(on: 4)
        #expect(report.issues == [.criticalSite("a")])
        try world.beginMove(report.moves.map { ("\($0.from)", "\($0.to)") }, on: commander)
        try world.finishMove(on: commander)
        #expect(world.serverIndexes == [0, 3, 4])
        #expect(world.placement(on: 0).findings.isEmpty)
        #expect(world.status(of: commander)?.leaseVoters == (try [0, 3, 4].map(world.id).sorted()))
    }

    @Test("An interrupted move leaves an extra server until the command is repeated")
    func interruptedMove() throws {
        let world = try cluster(sites: ["a", "a", "b", "c"])
        try world.beginMove([("n1", "n3")], on: 0)
        try world.require("the agent is a server", within: 60) { $0.serverIndexes.count == 4 }
        world.crash(0, downTime: .seconds(5))
        world.run(until: world.now + .seconds(90))
        #expect(world.placement(on: 2).issues == [.extraServer])
        #expect(world.placement(on: 2).moves.map(\.from) == [try world.id(of: 1)])
        for commander in [2, 0] {
            try world.beginMove([("n1", "n3")], on: commander)
            try world.finishMove(on: commander)
            #expect(world.serverIndexes == [0, 2, 3])
        }
    }

    @Test("A move whose agent dies fails and removes no server")
    func moveToDeadAgent() throws {
        let world = try cluster(sites: ["a", "a", "b", "c"])
        try world.beginMove([("n1", "n3")], on: 0)
        world.crash(3, downTime: .seconds(620))
        #expect(throws: ServerMoveError.inProgress) { try world.beginMove([("n2", "n3")], on: 0) }
        world.run(until: world.now + .seconds(660))
        #expect(world.moveState(on: 0) == .failed("timed out waiting for n3 to become a server"))
        #expect(world.serverIndexes == [0, 1, 2])
    }

    @Test("Invalid moves, and role changes that no move justifies, change nothing")
    func invalidMoves() throws {
        let world = try cluster(sites: [nil, nil, nil, nil, nil]) { $0.agents = 1 }
        let cases: [(String, String, Int, ServerMoveError)] = [
            ("n0", "n3", 3, .blocked(.notServing)), ("n0", "n9", 0, .unknown("n9")),
            ("n0", "n0", 0, .repeated("n0")), ("n4", "n3", 0, .notServer("n4")),
            ("n0", "n1", 0, .notAgent("n1")), ("n0", "n4", 0, .fixedRole("n4")),
        ]
        for (from, to, index, error) in cases {
            #expect(throws: error) { try world.beginMove([(from, to)], on: index) }
        }
        let requests: [(DatastoreRole, Int, Int)] = [
            (.server, 4, 3), (.server, 0, 4), (.agent, 4, 0), (.agent, 1, 0),
        ]
        for (role, sender, target) in requests {
            let frame = ControlFrame(kind: .cluster, body: JoinMessage.changeRole(role).encoded)
            world.say(frame, as: sender, to: target)
        }
        #expect(!world.run(until: world.now + .seconds(10)) { $0.clusterMembers != (3, 2) })
        world.crash(2)
        world.run(until: world.now + .seconds(40))
        let refusal = #expect(throws: ServerMoveError.self) {
            try world.beginMove([("n1", "n3")], on: 0)
        }
        #expect(refusal?.text == "the cluster is not healthy: n2 is not ready")
    }

    @Test("Servers behind symmetric NATs depend on their relay until there is a second one")
    func onlyRelayIsCritical() throws {
        var options = SimulationOptions(
            seed: 1, machines: 5, policy: BootstrapPolicy(voterLimit: 3, servers: 3))
        options.nats = [nil, .symmetric, .symmetric, .symmetric, nil]
        options.usesLocalDiscovery = false
        options.startDelays[4] = .seconds(150)
        let world = Simulation(options: options)
        world.changeSettings(of: 0) { $0.clusterRole = .agent }
        world.run(until: world.now + .seconds(140))
        #expect(Set(world.placement(on: 1).sites.values).count == 4)
        #expect(
            world.placement(on: 1).issues == [.criticalRelay(try world.id(of: 0))])
        try world.require("the second relay counts", within: 120) {
            $0.placement(on: 1).findings.isEmpty
        }
    }
}

extension Simulation {
    fileprivate var serverIndexes: [Int] {
        (0..<options.machines).filter { status(of: $0)?.cluster.role == .server }
    }

    fileprivate func placement(on index: Int) -> PlacementReport {
        node(of: index)?.roster(at: clock(of: index).boot).placement ?? PlacementReport()
    }

    fileprivate func moveState(on index: Int) -> ServerMoveRun.State? {
        node(of: index)?.cluster.serverMove(at: clock(of: index).boot)?.state
    }

    fileprivate func beginMove(_ names: [(from: String, to: String)], on index: Int) throws {
        try perform(on: index) { try $0.cluster.moveServers(names, $0.machines, &$0.context) }
        extraServers = 1
    }

    /// Runs until the move is done, and expects three working servers at all times.
    fileprivate func finishMove(on index: Int) throws {
        var fewest = Int.max
        try require("the move finishes", within: 240) { world in
            fewest = min(
                fewest, world.serverIndexes.count { status(of: $0)?.cluster.isServing == true })
            return if case .done = world.moveState(on: index) { true } else { false }
        }
        #expect(fewest == 3)
        #expect(safetyViolations.isEmpty)
    }
}
