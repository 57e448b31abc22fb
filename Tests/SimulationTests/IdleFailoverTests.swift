import MeshBase
import MeshNode
import PathDiscovery
import Prerequisites
import Simulator
import Testing

/// Indirect probes keep both members alive, so no suspicion starts a search.
@Test(
    "Idle members that a switch isolates from each other select a relay within 25 s",
    .needsReleaseBuild, arguments: UInt64(1)...3, [10, 100])
func idleMembersFailOverToRelay(seed: UInt64, uptime: Int) throws {
    let world = Simulation(options: SimulationOptions(seed: seed, machines: 3))
    world.run(until: world.now + .seconds(uptime))
    try #require(world.isFullyConnected)
    let peer = try #require(world.node(of: 1)).configuration.certificate.nodeID
    world.separate([0, 1])
    let isRelayed = world.run(until: world.now + .seconds(25)) {
        $0.node(of: 0)?.members[peer]?.endpoint?.isRelayed == true
    }
    #expect(isRelayed, "\(world.traceTail())")
}
