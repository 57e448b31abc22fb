import Bootstrap
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

private func voters(_ count: Int, servers: Int? = nil) -> BootstrapPolicy {
    BootstrapPolicy(voterLimit: count, servers: servers)
}

/// Runs until the simulation converges, or fails with the unmet conditions.
private func expectConverged(
    _ world: Simulation, within limit: Duration = .seconds(180),
    sourceLocation: SourceLocation = #_sourceLocation
) {
    let hasConverged = world.run(until: world.now + limit) { $0.outstandingProblems.isEmpty }
    #expect(
        hasConverged, "\(world.outstandingProblems)\n\(world.traceTail())",
        sourceLocation: sourceLocation)
    #expect(world.safetyViolations == [], sourceLocation: sourceLocation)
}

private func expectConvergedQuickly(
    _ world: Simulation, sourceLocation: SourceLocation = #_sourceLocation
) {
    expectConverged(world, within: .seconds(45), sourceLocation: sourceLocation)
}

// MARK: - Regressions found by the simulator

/// Sessions survive a short partition even though the peer was declared dead. Once it responds
/// again, the ledger and the bootstrap must use the old session instead of waiting for a new one.
@Test("A partition shorter than the session lifetime heals quickly", .needsReleaseBuild)
func shortPartitionHealsQuickly() {
    let world = Simulation(options: SimulationOptions(seed: 9, machines: 3))
    expectConvergedQuickly(world)
    world.split([1])
    world.run(until: world.now + .seconds(20))
    #expect(!world.isFullyConnected, "20 seconds of silence are death")
    world.write([1], key: "k", on: 1)
    world.rejoin()
    expectConvergedQuickly(world)
}

@Test(
    "A restart with a wrong clock does not end the probation of a new node's address",
    .needsReleaseBuild)
func addressProbationSurvivesRestart() {
    var options = SimulationOptions(seed: 1, machines: 2)
    options.faults.wallClockError = 10_000_000
    let world = Simulation(options: options)
    // Two entries of 40 bytes, and one more byte during the probation.
    var storedBytes: Int? { world.storedState(of: 1).firstContacts?.count }
    expectConvergedQuickly(world)
    world.crash(1, downTime: .seconds(1))
    world.run(until: world.now + .seconds(100))
    #expect(storedBytes == 81)
    world.run(until: world.now + .seconds(200))
    #expect(storedBytes == 80)
}

/// In a full address range, a new node with a lower hash must not take a running server's address,
/// either while the server restarts or while the new node is partitioned.
@Test(
    "A server keeps its address when a new node claims it", .needsReleaseBuild,
    arguments: [UInt64(57), 251, 412])
func serverKeepsItsAddress(seed: UInt64) {
    var deployment = Deployment.underBootFaults(seed: seed, machines: 8)
    deployment.options.insert(.smallAddressRange)
    expectPasses(deployment)
}

// MARK: - Restarts

/// The machine is wiped repeatedly, after clean shutdowns and after crashes. It is a new member
/// each time, and the records of its previous identities must not block its hostname.
@Test("A wiped machine keeps its hostname", .needsReleaseBuild)
func wipedMachineKeepsItsHostname() {
    let world = Simulation(options: SimulationOptions(seed: 25, machines: 3))
    expectConvergedQuickly(world)
    for round in 0..<8 {
        if round.isMultiple(of: 2) { world.shutDown(2) } else { world.crash(2) }
        world.run(until: world.now + .seconds(round.isMultiple(of: 2) ? 1 : 40))
        world.loseDisk(of: 2)
        world.heal()
        expectConvergedQuickly(world)
        let isNamed = world.run(until: world.now + .seconds(10)) { world in
            guard let own = world.status(of: 2), own.hostname == "n2" else { return false }
            return (0..<2).allSatisfy { index in
                world.status(of: index)?.peers.first { $0.id == own.id }?.hostname == "n2"
            }
        }
        #expect(isNamed, "round \(round)")
    }
}

@Test("The cluster converges when all machines start at the same instant", .needsReleaseBuild)
func convergesAfterSimultaneousStart() {
    var options = SimulationOptions(seed: 21, machines: 6, policy: voters(6))
    options.startSpread = .zero
    expectConvergedQuickly(Simulation(options: options))
}

@Test(
    "The mesh converges when a node restarts while peers hold its old sessions", .needsReleaseBuild)
func convergesAfterRestartWithStaleSessions() {
    let world = Simulation(options: SimulationOptions(seed: 22, machines: 4, policy: voters(4)))
    expectConvergedQuickly(world)
    world.crash(2, downTime: .milliseconds(200))
    world.write([1, 2, 3], key: "k", on: 0)
    expectConvergedQuickly(world)
}

@Test("A node rejoins after a graceful shutdown", .needsReleaseBuild)
func nodeRejoinsAfterGracefulShutdown() {
    let world = Simulation(options: SimulationOptions(seed: 23, machines: 4, policy: voters(4)))
    expectConvergedQuickly(world)
    for downTime in [Duration.milliseconds(50), .seconds(2), .seconds(100)] {
        world.shutDown(1, downTime: downTime)
        world.run(until: world.now + downTime + .seconds(1))
        expectConvergedQuickly(world)
    }
}

@Test("The cluster recovers after all machines lose power", .needsReleaseBuild)
func allMachinesLosePowerAtOnce() {
    let world = Simulation(options: SimulationOptions(seed: 24, machines: 5, policy: voters(5)))
    expectConvergedQuickly(world)
    for index in 0..<5 { world.crash(index, downTime: .seconds(30)) }
    world.run(until: world.now + .seconds(31))
    expectConvergedQuickly(world)
}

/// Each argument crashes the future founder before a different action.
@Test("The bootstrap completes wherever the founder crashes", .needsReleaseBuild, arguments: 0..<60)
func bootstrapSurvivesAnyFounderCrash(actions: Int) {
    let options = SimulationOptions(
        seed: UInt64(100 + actions), machines: 3, policy: voters(3))
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(30)) { world in
        (0..<3).contains { world.status(of: $0)?.bootstrapping.phase == .claiming }
    }
    let candidate = (0..<3).first { world.status(of: $0)?.bootstrapping.phase == .claiming }
    if let candidate { world.crash(candidate, afterActions: actions) }
    world.run(until: world.now + .seconds(40))
    world.heal()
    expectConverged(world)
}

// MARK: - Addresses

@Test("A member stays reachable after its underlay address changes", .needsReleaseBuild)
func memberMovesToAnotherAddress() {
    let world = Simulation(options: SimulationOptions(seed: 31, machines: 3))
    expectConvergedQuickly(world)
    for _ in 0..<3 {
        world.move(1)
        world.run(until: world.now + .seconds(40))
        expectConvergedQuickly(world)
        let pongs = world.pongs(of: 0)
        if let peer = world.node(of: 1)?.configuration.identity.node {
            world.inject(.command(.ping(id: 1, peer)), into: 0)
        }
        world.run(until: world.now + .seconds(2))
        #expect(world.pongs(of: 0) == pongs + 1, "\(world.traceTail())")
    }
}

@Test("The mesh converges after all underlay addresses change at once", .needsReleaseBuild)
func allMachinesMoveAtOnce() {
    let world = Simulation(options: SimulationOptions(seed: 32, machines: 4))
    expectConvergedQuickly(world)
    for index in 0..<4 { world.move(index) }
    world.run(until: world.now + .seconds(5))
    expectConverged(world)
}

@Test(
    "Machines get unique addresses in a small address range", .needsReleaseBuild,
    arguments: UInt64(1)...8)
func smallRangeYieldsUniqueAddresses(seed: UInt64) {
    var options = SimulationOptions(seed: seed, machines: 8, policy: voters(8))
    options.ipv4Range = IPPrefix(.v4(0x0A01_0000), length: 28)
    expectConvergedQuickly(Simulation(options: options))
}

@Test("Address conflicts from a partition are resolved after it heals", .needsReleaseBuild)
func addressConflictsResolveAfterPartition() {
    var options = SimulationOptions(seed: 33, machines: 8)
    options.ipv4Range = IPPrefix(.v4(0x0A01_0000), length: 28)
    let world = Simulation(options: options)
    world.split([0, 1, 2, 3])
    world.run(until: world.now + .seconds(60))
    world.rejoin()
    expectConverged(world)
}

// MARK: - Ledger

@Test(
    "Ledgers converge after writes on both sides of a partition", .needsReleaseBuild,
    arguments: UInt64(1)...5)
func bothSidesOfAPartitionWrite(seed: UInt64) {
    let world = Simulation(options: SimulationOptions(seed: seed, machines: 5))
    expectConvergedQuickly(world)
    world.split([0, 1])
    for round in 0..<40 {
        world.write([UInt8(round)], key: "k\(round % 7)", on: round % 5)
        world.run(until: world.now + .seconds(2))
        if round % 10 == 9 { world.write(nil, key: "k\(round % 7)", on: round % 5) }
        if round == 20 { world.crash(3, downTime: .seconds(5)) }
    }
    world.rejoin()
    expectConverged(world)
}

// MARK: - Roles and sizes

@Test(
    "A machine configured as an agent joins as an agent and does not bootstrap", .needsReleaseBuild)
func configuredAgentDoesNotBootstrap() {
    var options = SimulationOptions(seed: 41, machines: 5, policy: voters(5, servers: 3))
    options.agents = 1
    let world = Simulation(options: options)
    expectConvergedQuickly(world)
    #expect(world.status(of: 4)?.cluster.role == .agent)
    #expect(world.status(of: 4)?.bootstrapping.isOwner == false)
}

/// Without local discovery, each machine knows only one address.
@Test("One configured peer address is enough to form the cluster", .needsReleaseBuild)
func oneKnownAddressIsEnough() {
    var options = SimulationOptions(seed: 42, machines: 6, policy: voters(6))
    options.usesLocalDiscovery = false
    expectConvergedQuickly(Simulation(options: options))
}

/// There are more voters than the eight neighbors that a node normally keeps sessions with. All
/// nodes know each other from disk, so discovery opens no sessions.
@Test("Twenty voters reach a quorum after a power cut", .needsReleaseBuild)
func manyVotersFindAQuorumAfterAPowerCut() {
    let count = 20
    var options = SimulationOptions(seed: 43, machines: count, policy: voters(count))
    options.startSpread = .zero
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(2))
    let known = (0..<count).compactMap { world.node(of: $0)?.members.count }
    #expect(known.allSatisfy { $0 == count - 1 })
    for index in 0..<count { world.crash(index, downTime: .seconds(1)) }
    let isReady = world.run(until: world.now + .seconds(120)) { world in
        (0..<count).allSatisfy { world.status(of: $0)?.bootstrapping.phase == .ready }
    }
    let view = world.status(of: 0)?.bootstrapping
    #expect(isReady, "\(view?.answering ?? 0) of \(view?.quorum ?? 0): \(view?.reason ?? "")")
    #expect(world.safetyViolations == [])
}

// MARK: - Permanent faults

/// The disk is lost before, during or after the bootstrap, which f = 1 tolerates.
@Test(
    "The cluster converges when one voter loses its disk",
    .needsReleaseBuild, arguments: [Duration.milliseconds(300), .milliseconds(1_500), .seconds(20)])
func voterLosesItsDisk(after time: Duration) {
    for seed in UInt64(50)..<56 {
        var options = SimulationOptions(seed: seed, machines: 5, policy: voters(5))
        options.startSpread = .zero
        let world = Simulation(options: options)
        world.run(until: world.now + time)
        let victim = (0..<5).last { world.status(of: $0)?.bootstrapping.isOwner == false } ?? 4
        world.crash(victim)
        world.loseDisk(of: victim)
        world.run(until: world.now + .seconds(5))
        world.heal()
        expectConverged(world)
    }
}

/// The claim's owner is partitioned before READY and stops itself at its deadline. Only then do the
/// others abandon it and bootstrap without it.
@Test("A partitioned founder is replaced, and later joins the new cluster", .needsReleaseBuild)
func partitionedFounderIsReplacedAndRejoins() {
    var policy = voters(5)
    policy.takeover = .minutes(1)
    var options = SimulationOptions(seed: 61, machines: 5, policy: policy)
    options.startSpread = .zero
    let world = Simulation(options: options)
    func owner() -> Int? {
        (0..<5).first { world.status(of: $0)?.bootstrapping.startDeadline != nil }
    }
    world.run(until: world.now + .seconds(60)) { _ in owner() != nil }
    guard let first = owner() else {
        Issue.record("nobody starts a datastore\n\(world.traceTail())")
        return
    }
    world.split([first])
    world.run(until: world.now + .seconds(500))
    #expect(world.clusterMembers == (0, 0), "the owner's time is not over")
    let others = world.run(until: world.now + .seconds(1_500)) { $0.clusterMembers == (3, 1) }
    #expect(others, "\(world.traceTail())")
    #expect(world.status(of: first)?.bootstrapping.phase != .ready)
    world.rejoin()
    expectConverged(world)
    #expect(world.status(of: first)?.bootstrapping.generation == 2)
}

/// The halves never saw each other, and their discovery queries have backed off when the partition
/// ends.
@Test("Two halves bootstrap within a minute after a long initial partition", .needsReleaseBuild)
func bootstrapsAfterLongInitialPartition() {
    var options = SimulationOptions(
        seed: 3, machines: 4, policy: BootstrapPolicy(voterLimit: 4, servers: 3))
    options.startSpread = .seconds(1)
    let world = Simulation(options: options)
    world.split([2, 3])
    world.run(until: world.now + .seconds(700))
    #expect(world.status(of: 0)?.peers.count == 1)
    world.heal()
    let founded = world.run(until: world.now + .seconds(60)) { world in
        (0..<4).allSatisfy { world.status(of: $0)?.bootstrapping.phase == .ready }
    }
    #expect(founded, "\(world.traceTail())")
}
