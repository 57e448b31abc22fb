import Bootstrap
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

private func run(_ options: SimulationOptions, seconds: Int64) -> Simulation {
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(seconds))
    return world
}

@Test("Three machines connect, agree on the ledger and get unique addresses", .needsReleaseBuild)
func threeMachinesConverge() {
    let world = Simulation(options: SimulationOptions(seed: 1, machines: 3))
    let met = world.run(until: world.now + .seconds(20)) { $0.isFullyConnected && $0.ledgersAgree }
    #expect(met, "\(world.traceTail())")
    let addresses = (0..<3).compactMap { world.status(of: $0)?.ipv4 }
    #expect(Set(addresses).count == 3, "\(addresses)")
    for index in 0..<3 {
        #expect(world.status(of: index)?.peers.count == 2)
    }
}

@Test("The same seed produces the same trace", .needsReleaseBuild)
func seedReplaysToTheSameTrace() {
    var options = SimulationOptions(seed: 7, machines: 4, policy: BootstrapPolicy(voterLimit: 4))
    options.faults.loss = 0.1
    options.faults.duplication = 0.05
    options.faults.crashInterval = .seconds(30)
    options.hashesDatagrams = true
    let first = run(options, seconds: 40)
    let second = run(options, seconds: 40)
    #expect(first.steps == second.steps)
    #expect(first.traceHash == second.traceHash)
    options.seed = 8
    #expect(run(options, seconds: 40).traceHash != first.traceHash)
}

@Test(
    "The same seed produces the same trace through faults and recovery",
    .needsReleaseBuild, arguments: [UInt64(5), 14, 477]) func hostileSeedReplaysToTheSameTrace(
        seed: UInt64
    )
{
    let first = DeploymentRun(.underBootFaults(seed: seed)) { $0.hashesDatagrams = true }
    let second = DeploymentRun(.underBootFaults(seed: seed)) { $0.hashesDatagrams = true }
    #expect(first.simulation.steps == second.simulation.steps)
    #expect(first.simulation.traceHash == second.simulation.traceHash)
    #expect(first.simulation.trace == second.simulation.trace)
}

@Test("Five machines bootstrap one cluster of three servers and two agents", .needsReleaseBuild)
func fiveMachinesBootstrapOneCluster() {
    let options = SimulationOptions(
        seed: 3, machines: 5, policy: BootstrapPolicy(voterLimit: 5, servers: 3))
    let world = Simulation(options: options)
    let formed = world.run(until: world.now + .seconds(120)) { $0.clusterMembers == (3, 2) }
    #expect(formed, "\(world.traceTail(200))")
    #expect(world.safetyViolations.isEmpty)
}

@Test("A mesh without a bootstrap policy creates no cluster", .needsReleaseBuild)
func meshWithoutPolicyCreatesNoCluster() {
    let world = run(SimulationOptions(seed: 4, machines: 3), seconds: 30)
    for index in 0..<3 {
        #expect(world.status(of: index)?.bootstrapping.phase != .ready)
    }
    #expect(world.clusterMembers == (0, 0))
}

@Test("Machines without a quorum do not bootstrap until the partition heals", .needsReleaseBuild)
func minorityDoesNotBootstrap() {
    let options = SimulationOptions(
        seed: 5, machines: 4, policy: BootstrapPolicy(voterLimit: 4, servers: 3))
    let world = Simulation(options: options)
    world.split([0, 1])
    world.run(until: world.now + .seconds(120))
    #expect(world.safetyViolations.isEmpty)
    #expect(world.clusterMembers == (0, 0), "two of four are not three\n\(world.traceTail())")
    world.heal()
    let formed = world.run(until: world.now + .seconds(180)) { $0.clusterMembers == (3, 1) }
    #expect(formed, "\(world.traceTail(200))")
    #expect(world.safetyViolations.isEmpty)
}
