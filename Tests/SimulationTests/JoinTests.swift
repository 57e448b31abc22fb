import MeshBase
import Prerequisites
import Simulator
import Testing

/// A mesh of 22 is not a full mesh. A new node connects to a few members, which must gossip it at
/// once instead of waiting for the next ledger sync.
@Test(
    "Every member learns of a new node within two seconds", .needsReleaseBuild,
    arguments: UInt64(1)...4)
func joinPropagatesWithinTwoSeconds(seed: UInt64) {
    let world = Simulation(options: SimulationOptions(seed: seed, machines: 22))
    let newcomer = 21
    #expect(world.run(until: world.now + .seconds(120)) { $0.outstandingProblems.isEmpty })
    world.shutDown(newcomer)
    world.run(until: world.now + .seconds(3))
    world.loseDisk(of: newcomer)
    world.heal()
    let isKnown = world.run(until: world.now + .seconds(2)) { world in
        guard let own = world.status(of: newcomer) else { return false }
        return (0..<newcomer).allSatisfy { index in
            let peer = world.status(of: index)?.peers.first { $0.id == own.id }
            return peer?.hostname == own.hostname
        }
    }
    #expect(isKnown, "\(world.outstandingProblems)\n\(world.traceTail())")
}
