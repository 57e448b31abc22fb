import Bootstrap
import Foundation
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Set `IDLE_MACHINES=200` to also test a larger mesh.
private let idleMeshes: [Int] = {
    let wish = ProcessInfo.processInfo.environment["IDLE_MACHINES"].flatMap { Int($0) }
    return [3, 10, 25] + [wish].compactMap { $0 }
}()

/// Measured after the paths from initial discovery have expired. The limits are 200 bytes per
/// second and node on average, and 300 for any node, including headers.
@Test(
    "An idle mesh sends less than 200 bytes per second and node", .needsReleaseBuild,
    arguments: idleMeshes)
func idleMeshIsQuiet(machines: Int) {
    let world = Simulation(options: SimulationOptions(seed: 1, machines: machines))
    world.run(until: world.now + .seconds(250))
    let cost = IdleCost(of: world, machines: machines, seconds: 150)
    #expect(cost.mean < 200, "bytes per second: \(cost)")
    #expect(cost.rates.allSatisfy { $0 < 300 }, "bytes per second: \(cost.rates)")
    print("measured: an idle mesh of \(machines), per node and second: \(cost)")
}

/// The timers of different peers should share wakeups, because each wakeup costs a few hundred
/// microseconds to check all deadlines.
@Test(
    "An idle node wakes fewer than three times per second", .needsReleaseBuild, arguments: [3, 11])
func idleNodeWakeupsAreBounded(machines: Int) {
    let world = Simulation(options: SimulationOptions(seed: 1, machines: machines))
    world.run(until: world.now + .seconds(120))
    let before = world.wakes
    world.run(until: world.now + .seconds(60))
    let rates = zip(before, world.wakes).map { Double($1 - $0) / 60 }
    #expect(rates.allSatisfy { $0 < 3 }, "wake-ups per second: \(rates)")
    print("measured: \(machines) idle members, wake-ups per second: \(rates)")
}

@Test(
    "A mesh whose token could bootstrap a cluster is quiet while no node runs a datastore",
    .needsReleaseBuild)
func unusedBootstrapIsQuiet() {
    let options = SimulationOptions(seed: 1, machines: 4, policy: BootstrapPolicy(voterLimit: 3))
    let world = Simulation(options: options)
    for index in 0..<4 { world.changeSettings(of: index) { $0.clusterKind = .none } }
    world.run(until: world.now + .seconds(250))
    let cost = IdleCost(of: world, machines: 4, seconds: 150)
    #expect(cost.mean < 200, "bytes per second: \(cost)")

    for index in 0..<3 {
        world.changeSettings(of: index) { $0.clusterKind = .etcd }
        world.shutDown(index, downTime: .seconds(1))
    }
    let isKnown = world.run(until: world.now + .seconds(120)) {
        $0.clusterMembers == (3, 0) && $0.status(of: 3)?.bootstrapping.phase == .ready
    }
    #expect(isKnown, "\(world.traceTail())")
}

@Test(
    "Neighbors stay connected while their idle sessions expire, and still replicate at once",
    .needsReleaseBuild)
func idleNeighborsStayConnected() throws {
    let world = Simulation(options: SimulationOptions(seed: 3, machines: 5))
    world.run(until: world.now + .seconds(1_500))
    let peers = try #require(world.status(of: 0)).peers
    #expect(peers.contains { $0.suite == nil })
    #expect(world.isFullyConnected)
    world.write([1], key: "greeting", on: 0)
    #expect(world.run(until: world.now + .seconds(1)) { $0.ledgersAgree })
}

@Test(
    "A configured peer that responds gets no hello when the list is resolved again",
    .needsReleaseBuild)
func configuredPeer() throws {
    var options = SimulationOptions(seed: 1, machines: 2)
    options.usesLocalDiscovery = false
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(100))
    let status = try #require(world.status(of: 1))
    world.inject(.candidates([try #require(status.peers.first?.endpoint)]), into: 1)
    world.run(until: world.now + .seconds(5))
    #expect(world.status(of: 1)?.sentBytes["hello"] == status.sentBytes["hello"])
}

/// Responses take 0.3 to 2 s. Late responses must not trigger more requests, which would keep the
/// machines slow.
@Test(
    "High latency does not inflate the traffic of an idle mesh", .needsReleaseBuild,
    arguments: [1, 2] as [UInt64])
func latencyDoesNotInflateIdleTraffic(seed: UInt64) {
    var options = SimulationOptions(seed: seed, machines: 12)
    options.faults.delay = .milliseconds(150)...(.seconds(1))
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(100))
    let slow = IdleCost(of: world, machines: 12, seconds: 60)
    #expect(slow.mean < 1_000, "slow, bytes per second: \(slow)")
    world.heal()
    world.run(until: world.now + .seconds(20))
    let quick = IdleCost(of: world, machines: 12, seconds: 60)
    #expect(quick.mean < 1_000, "quick again, bytes per second: \(quick)")
    print("measured: an idle mesh of twelve slow machines, per node and second: \(slow)")
}

/// The machines start together and process datagrams so slowly that discovery overloads them.
/// Retries must not sustain the overload.
@Test("A mesh that is overloaded at startup recovers by itself", .needsReleaseBuild)
func overloadedMeshRecovers() {
    var options = SimulationOptions(seed: 1, machines: 25)
    options.serviceTime = .milliseconds(20)
    let world = Simulation(options: options)
    let begin = world.now
    let met = world.run(until: begin + .seconds(120)) { $0.isFullyConnected }
    #expect(met, "\(world.traceTail(20))")
    print("measured: 25 busy machines have met after \((world.now - begin).inSeconds) s")
    world.run(until: world.now + .seconds(60))
    let cost = IdleCost(of: world, machines: 25, seconds: 30)
    #expect(cost.mean < 1_000, "bytes per second: \(cost)")
    print("measured: a mesh of 25 busy machines, per node and second: \(cost)")
}
