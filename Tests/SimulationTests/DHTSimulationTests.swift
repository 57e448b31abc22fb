import MeshBase
import Prerequisites
import Simulator
import Testing

/// There is no local discovery and no configured peer, only one DHT address.
@Test(
    "Machines discover each other through the DHT alone", .needsReleaseBuild, arguments: [0, 0.2])
func discoveryThroughDHTOnly(loss: Double) {
    var options = SimulationOptions(seed: 11, machines: 8)
    options.usesLocalDiscovery = false
    options.usesDHT = true
    options.faults.loss = loss
    let world = Simulation(options: options)
    let met = world.run(until: world.now + .seconds(90)) { $0.isFullyConnected && $0.ledgersAgree }
    #expect(met, "\(world.traceTail())")
    print("measured: eight machines met by DHT after \(world.now), loss \(loss)")
}
