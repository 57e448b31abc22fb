import Bootstrap
import Cryptography
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

/// Complete nodes whose disks are copied or restored.
@Suite("Cloned and restored machines", .needsReleaseBuild)
struct CloneSimulationTests {
    private static let never = Duration.seconds(1_000_000)

    /// Returns a simulation whose token designates the first machine as the founder. The machines
    /// in `spare` do not start automatically.
    private func world(
        seed: UInt64, machines: Int, spare: [Int],
        change: (inout SimulationOptions) -> Void = { _ in }
    ) -> Simulation {
        var options = SimulationOptions(seed: seed, machines: machines)
        options.namesFounder = true
        options.startsWithStoredKeys = true
        options.startSpread = .zero
        for index in spare { options.startDelays[index] = Self.never }
        change(&options)
        return Simulation(options: options)
    }

    private func expectCluster(_ world: Simulation, servers: Int, agents: Int) throws {
        let hasConverged = world.run(until: world.now + .seconds(240)) {
            $0.clusterMembers == (servers, agents)
        }
        try #require(hasConverged, "\(world.traceTail())")
        #expect(world.safetyViolations == [])
    }

    private func count(_ text: String, in world: Simulation) -> Int {
        world.trace.count { $0.contains(text) }
    }

    @Test(
        "Three machines from an image of the founder bootstrap one cluster",
        arguments: [0, 300, 1_400, 2_500, 60_000], UInt64(1)...3)
    func imageOfTheFounder(delay: Int, seed: UInt64) throws {
        let world = world(seed: seed, machines: 3, spare: []) {
            $0.startDelays = [1: .milliseconds(delay), 2: .milliseconds(delay)]
        }
        for index in 1...2 { world.writeImage(world.takeImage(of: 0), to: index) }
        try expectCluster(world, servers: 3, agents: 0)
        #expect(
            count("this node is bootstrapping the cluster", in: world) == 1, "\(world.traceTail())")
        #expect(count("this machine is a copy", in: world) == 2)
        if delay >= 2_500 { #expect(count("n0 stops", in: world) == 0) }
    }

    @Test("The machine that made the token keeps its identity if a copy boots a little earlier")
    func originalHardwareWins() throws {
        let world = world(seed: 4, machines: 3, spare: []) { $0.startDelays = [0: .seconds(8)] }
        for index in 1...2 {
            world.writeImage(world.takeImage(of: 0), to: index, as: .storedOnOtherHardware)
        }
        try expectCluster(world, servers: 3, agents: 0)
        #expect(count("n0 stops", in: world) == 0, "\(world.traceTail())")
    }

    @Test("A founder's disk that was moved to other hardware keeps its identity and bootstraps")
    func movedDisk() throws {
        let world = world(seed: 5, machines: 3, spare: [])
        world.writeImage(world.takeImage(of: 0), to: 0, as: .storedOnOtherHardware)
        try expectCluster(world, servers: 3, agents: 0)
        #expect(count("this machine is a copy", in: world) == 0)
    }

    @Test(
        "A clone of a running server starts no datastore and takes over no session",
        arguments: [true, false], UInt64(6)...8)
    func cloneOfAServer(reachesOriginal: Bool, seed: UInt64) throws {
        let world = world(seed: seed, machines: 4, spare: [3])
        try expectCluster(world, servers: 3, agents: 0)
        let original = try #require(world.status(of: 2))
        let sessions = {
            (0...1).map { world.node(of: $0)?.members[original.id]?.sending?.localIndex }
        }
        let before = sessions()
        if !reachesOriginal { world.separate([2, 3]) }
        world.writeImage(world.takeImage(of: 2), to: 3)
        let traceStart = world.trace.count
        world.crash(3, downTime: .zero)
        world.run(until: world.now + .seconds(2))
        let trace = world.trace[traceStart...].prefix { !$0.contains("n3 stops") }
        #expect(trace.contains { $0.contains("this machine is a copy") }, "\(world.traceTail())")
        #expect(!trace.contains { $0.contains("n3 datastore runs") })
        #expect(sessions() == before)
        try expectCluster(world, servers: 3, agents: 1)
        #expect(world.nodeID(of: 2) == original.id)
        #expect(world.status(of: 2)?.ipv4 == original.ipv4)
        #expect(world.nodeID(of: 3) != original.id)
    }

    @Test(
        "A clone that started in isolation yields after the partition, even if it is older",
        arguments: [true, false], UInt64(9)...11)
    func isolatedClone(reachesOriginal: Bool, seed: UInt64) throws {
        let world = world(seed: seed, machines: 4, spare: [3])
        try expectCluster(world, servers: 3, agents: 0)
        let original = try #require(world.nodeID(of: 2))
        world.split([3])
        world.writeImage(world.takeImage(of: 2), to: 3)
        world.crash(3, downTime: .zero)
        world.run(until: world.now + .seconds(30))
        world.shutDown(2, downTime: .seconds(1))
        world.run(until: world.now + .seconds(90))
        world.rejoin()
        if !reachesOriginal { world.separate([2, 3]) }
        let hasConceded = world.run(until: world.now + .seconds(60)) {
            $0.nodeID(of: 3) != original
        }
        try #require(hasConceded, "\(world.traceTail())")
        #expect(world.nodeID(of: 2) == original)
        try expectCluster(world, servers: 3, agents: 1)
    }

    @Test(
        "An image that bootstrapped in isolation joins the other cluster without an alarm",
        arguments: UInt64(16)...19)
    func isolatedImage(seed: UInt64) throws {
        let world = world(seed: seed, machines: 3, spare: [])
        world.writeImage(world.takeImage(of: 0), to: 2)
        world.split([2])
        world.run(until: world.now + .seconds(60))
        try #require(count("this node is bootstrapping the cluster", in: world) == 2)
        world.rejoin()
        let isOne = world.run(until: world.now + .seconds(120)) { world in
            count("n2 stops", in: world) == 1 && world.clusterMembers == (3, 0)
        }
        #expect(isOne, "\(world.traceTail())")
        #expect(count("alarm", in: world) == 0, "\(world.traceTail())")
    }

    @Test("If both clusters from one image have members, the advised reset leaves one cluster")
    func twoClustersWithMembers() throws {
        let world = world(seed: 21, machines: 4, spare: []) {
            $0.startDelays = [2: .seconds(5), 3: .seconds(5)]
        }
        world.writeImage(world.takeImage(of: 0), to: 2)
        world.split([2, 3])
        world.run(until: world.now + .seconds(60))
        world.rejoin()
        world.move(2)
        world.run(until: world.now + .seconds(60))
        let advice = try #require(
            world.node(of: 1)?.roster(at: world.clock(of: 1).boot).findings.first {
                $0.code == "alarm"
            }, "\(world.traceTail())")
        #expect(advice.remedy.text.contains("cluster reset --even-if-ready"))

        try world.recover(.reset(founder: nil, evenIfReady: true), on: 1)
        world.run(until: world.now + .seconds(30))
        let isOne = world.run(until: world.now + .seconds(1_300)) { $0.clusterMembers == (3, 1) }
        #expect(isOne, "\(world.traceTail())")
    }

    @Test("Two clones are detected when their sessions with a member alternate")
    func detectsClonesByAlternatingSessions() throws {
        let world = world(seed: 20, machines: 4, spare: [3])
        try expectCluster(world, servers: 3, agents: 0)
        let original = try #require(world.nodeID(of: 2))
        world.run(until: world.now + .seconds(10))
        // The clone connects to the members while the original is unreachable.
        world.split([2])
        world.separate([2, 3])
        world.writeImage(world.takeImage(of: 2), to: 3)
        world.crash(3, downTime: .zero)
        world.run(until: world.now + .seconds(10))
        try #require(world.nodeID(of: 3) == original)
        world.split([])
        let hasConceded = world.run(until: world.now + .seconds(60)) {
            $0.nodeID(of: 3) != original
        }
        try #require(hasConceded, "\(world.traceTail())")
        #expect(world.nodeID(of: 2) == original)
        world.run(until: world.now + .seconds(6))
        for index in 0...1 {
            let before = world.pongs(of: index)
            world.inject(.command(.ping(id: 1, original)), into: index)
            world.run(until: world.now + .seconds(1))
            #expect(world.pongs(of: index) == before + 1, "\(world.traceTail())")
        }
        let hasItsRecordBack = world.run(until: world.now + .seconds(30)) {
            $0.node(of: 0)?.members[original]?.record?.hostname == "n2"
        }
        #expect(hasItsRecordBack)
    }

    @Test("A clone behind another NAT is detected through a member", arguments: UInt64(12)...14)
    func cloneBehindANAT(seed: UInt64) throws {
        let world = world(seed: seed, machines: 3, spare: [2]) {
            $0.usesLocalDiscovery = false
            $0.nats = [nil, .symmetric, .symmetric]
            $0.faults.delay = .milliseconds(10)...(.milliseconds(60))
        }
        try expectCluster(world, servers: 2, agents: 0)
        let original = world.nodeID(of: 1)
        world.writeImage(world.takeImage(of: 1), to: 2)
        world.crash(2, downTime: .zero)
        world.run(until: world.now + .seconds(1))
        #expect(count("n2 stops", in: world) == 1, "\(world.traceTail())")
        try expectCluster(world, servers: 3, agents: 0)
        #expect(world.nodeID(of: 1) == original)
    }

    @Test("A machine restored from a backup keeps its identity and catches up without a warning")
    func restoredBackup() throws {
        let world = world(seed: 15, machines: 3, spare: [])
        try expectCluster(world, servers: 3, agents: 0)
        let original = world.nodeID(of: 2)
        let backup = world.takeImage(of: 2)
        let keys = ["a", "b", "c", "d"]
        for value in UInt8(1)...3 {
            for key in keys + ["kept"] { world.write([value], key: key, on: 2) }
        }
        world.run(until: world.now + .seconds(20))
        world.crash(2)
        world.writeImage(backup, to: 2)
        world.split([2])
        world.crash(2, downTime: .zero)
        world.run(until: world.now + .seconds(1))
        // The mesh holds later versions of each of these entries.
        for key in keys { world.write([9], key: key, on: 2) }
        world.rejoin()
        let hasConverged = world.run(until: world.now + .seconds(120)) {
            $0.outstandingProblems.isEmpty
        }
        #expect(hasConverged, "\(world.outstandingProblems)")
        #expect(world.nodeID(of: 2) == original)
        #expect(world.status(of: 2)?.warnings == [])
        #expect(count("copy", in: world) == 0)
    }

    @Test(
        "Crashes, moves, duplicates and delays never make a node give up its identity",
        arguments: UInt64(1)...6)
    func faultsNeverResetIdentity(seed: UInt64) {
        let run = DeploymentRun(.underBootFaults(seed: seed)) { $0.startsWithStoredKeys = true }
        #expect(run.failure == nil, "\(run.report)")
        #expect(count("copy", in: run.simulation) == 0)
    }
}
