import MeshBase
import Prerequisites
import Simulator
import Testing

/// WireGuard retries an initiation after five seconds. That is too slow for a member that has just
/// responded.
@Test(
    "A lost first handshake delays a connection by only about a second", .needsReleaseBuild,
    arguments: UInt64(1)...5)
func lostFirstHandshakeCostsASecond(seed: UInt64) {
    var options = SimulationOptions(seed: seed, machines: 3)
    options.usesLocalDiscovery = false
    options.startSpread = .milliseconds(10)
    options.faults.losesFirstInitiations = true
    let world = Simulation(options: options)
    let begin = world.now
    let met = world.run(until: begin + .seconds(30)) { $0.isFullyConnected }
    #expect(met, "\(world.traceTail())")
    // There are two rounds, because the other machines are discovered through the first one.
    #expect(world.now - begin < .seconds(4), "\(world.now - begin)\n\(world.traceTail())")
}
