import Cryptography
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

/// Whether `n0` uses GSO toward `n1`.
private func joins(_ world: Simulation) -> Bool? {
    guard let node = world.node(of: 0), let other = world.node(of: 1) else { return nil }
    let key = other.configuration.identity.staticKey.publicKey
    return node.forwarding.first { $0.key == key }?.usesSegmentation
}

private func sendBulk(_ world: Simulation, for duration: Duration) {
    let end = world.now + duration
    while world.now < end {
        world.sendBulk(from: 0, to: 1)
        world.run(until: min(end, world.now + .seconds(1)))
    }
}

@Test(
    "A guest gets GSO only after a member has confirmed it", .needsReleaseBuild,
    arguments: [true, false])
func guestFollowsMembersCheck(isBroken: Bool) throws {
    let world = Simulation(options: SimulationOptions(seed: 31, machines: 2))
    try #require(world.run(until: world.now + .seconds(60)) { $0.outstandingProblems.isEmpty })
    let guest = StaticPublicKey(Bytes32(word0: 9, word1: 1, word2: 2, word3: 3))
    world.machinesWithBrokenGSO = isBroken ? [0] : []
    let usesGSO = { world.node(of: 0)?.members.provesSegmentation }
    world.run(until: world.now + .seconds(5))
    #expect(usesGSO() == false)
    for _ in 0..<8 {
        world.sendBulk(from: 0, toGuest: guest)
        world.run(until: world.now + .seconds(1))
    }
    #expect(usesGSO() == !isBroken)
}

/// A node detects faulty GSO from its peer's responses within seconds of bulk traffic. A later
/// retry detects that the kernel has been fixed.
@Test(
    "A node disables GSO that loses datagrams, and enables it again once it works",
    .needsReleaseBuild)
func disablesAndReenablesLossyGSO() {
    let world = Simulation(options: SimulationOptions(seed: 31, machines: 2))
    let hasConverged = world.run(until: world.now + .seconds(60)) { $0.outstandingProblems.isEmpty }
    #expect(hasConverged, "\(world.outstandingProblems)")
    world.machinesWithBrokenGSO = [0]
    world.run(until: world.now + .seconds(60))
    #expect(joins(world) == true, "nobody has sent anything")
    sendBulk(world, for: .seconds(8))
    #expect(joins(world) == false, "\(world.traceTail())")
    #expect(world.traceTail().contains("disabled UDP GSO"))
    #expect(world.status(of: 0)?.peers.first?.refusesJoined == true)
    #expect(world.status(of: 1)?.peers.first?.refusesJoined == false)

    world.machinesWithBrokenGSO = []
    sendBulk(world, for: .seconds(300))
    #expect(joins(world) == false, "it is tried after ten minutes")
    sendBulk(world, for: .seconds(310))
    #expect(joins(world) == true, "\(world.traceTail())")
}
