import Bootstrap
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Complete nodes, with real certificates and signatures, in excess of the policy's count.
@Suite("Cluster growth", .needsReleaseBuild)
struct GrowthSimulationTests {
    /// Without a quorum of voters no cluster is bootstrapped. With a quorum, these machines only
    /// join.
    @Test("Machines with a growth token never bootstrap a cluster", arguments: UInt64(70)...77)
    func growthTokensNeverBootstrap(seed: UInt64) {
        var options = SimulationOptions(
            seed: seed, machines: 7, policy: BootstrapPolicy(voterLimit: 3))
        options.growth = 4
        options.startSpread = .seconds(1)
        let world = Simulation(options: options)
        world.split([0])
        world.run(until: world.now + .seconds(90))
        for index in 1..<7 {
            let bootstrapping = world.status(of: index)?.bootstrapping
            #expect(bootstrapping?.owner == nil && bootstrapping?.phase != .ready)
        }
        #expect(world.clusterMembers == (0, 0), "\(world.traceTail())")
        world.rejoin()
        let hasConverged = world.run(until: world.now + .seconds(240)) {
            $0.clusterMembers == (3, 4)
        }
        #expect(hasConverged, "\(world.traceTail())")
        let founder = world.status(of: 6)?.bootstrapping.owner
        #expect((0..<3).contains { world.nodeID(of: $0) == founder })
        #expect(world.safetyViolations == [])
    }

    /// Only as many machines vote as are needed.
    @Test("Six machines with a token for three bootstrap one cluster", arguments: UInt64(80)...87)
    func sixMachinesBootstrapOneCluster(seed: UInt64) {
        var options = SimulationOptions(
            seed: seed, machines: 6, policy: BootstrapPolicy(voterLimit: 3))
        options.startSpread = .zero
        let world = Simulation(options: options)
        let hasConverged = world.run(until: world.now + .seconds(240)) {
            $0.clusterMembers == (3, 3)
        }
        #expect(hasConverged, "\(world.traceTail())")
        let owners = Set((0..<6).compactMap { world.status(of: $0)?.bootstrapping.owner })
        #expect(owners.count == 1)
        #expect((0..<6).allSatisfy { world.status(of: $0)?.bootstrapping.alarm == nil })
        #expect(world.safetyViolations == [])
    }
}
