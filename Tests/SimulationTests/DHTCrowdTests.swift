import Glibc
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Complete nodes that each know only one DHT address. For a larger run:
///
///     DHT_JOINERS=1000 .scripts/test --filter manyMachinesJoinWithin30Seconds
@Test("Many machines connect through the DHT within 30 seconds", .needsReleaseBuild)
func manyMachinesJoinWithin30Seconds() {
    let count = getenv("DHT_JOINERS").flatMap { Int(String(cString: $0)) } ?? 12
    var options = SimulationOptions(seed: 12, machines: count)
    options.usesLocalDiscovery = false
    options.usesDHT = true
    let world = Simulation(options: options)
    let begin = world.now
    let met = world.run(until: begin + .seconds(30)) { $0.isFullyConnected }
    #expect(met, "\(world.traceTail(20))")
    print("measured: \(count) machines joined by DHT after \((world.now - begin).inSeconds) s")
}
