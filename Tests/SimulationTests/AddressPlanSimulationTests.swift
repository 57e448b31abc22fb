import Bootstrap
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

/// Meshes in which a machine's local network overlaps the mesh's address range.
@Suite("Address range conflicts", .needsReleaseBuild)
struct AddressPlanSimulationTests {
    /// A local network that equals the default address range.
    private static let plan = OutsideNetwork(
        SimulationOptions(seed: 0, machines: 0).ipv4Range ?? IPPrefix(host: .v4(0)),
        interface: "eth1")

    private func world(
        _ machines: Int, bootstrapping: Bool = true, seed: UInt64 = 1,
        _ change: (inout SimulationOptions) -> Void
    ) -> Simulation {
        var options = SimulationOptions(
            seed: seed, machines: machines,
            policy: bootstrapping ? BootstrapPolicy(voterLimit: machines) : nil)
        change(&options)
        return Simulation(options: options)
    }

    private func expectConverged(
        _ world: Simulation, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let hasConverged = world.run(until: world.now + .seconds(90)) {
            $0.outstandingProblems.isEmpty
        }
        #expect(
            hasConverged, "\(world.outstandingProblems)\n\(world.traceTail())",
            sourceLocation: sourceLocation)
        #expect(world.safetyViolations == [], sourceLocation: sourceLocation)
    }

    @Test("A new machine does not keep the address of a member that is offline")
    func offlineMemberKeepsAddress() throws {
        var options = SimulationOptions(seed: 4, machines: 3)
        let preview = Simulation(options: options)
        preview.run(until: preview.now + .seconds(10))
        let guess = try #require(preview.node(of: 2)?.ipv4)

        options.fixedAddresses[1] = guess
        options.startDelays[2] = .seconds(120)
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(60))
        world.shutDown(1)
        world.run(until: world.now + .seconds(90))
        let chosen = try #require(world.node(of: 2)?.ipv4)
        #expect(chosen != guess)
        #expect(world.node(of: 0)?.members[try world.id(of: 2)]?.ipv4 == chosen)
    }

    @Test(
        "The cluster bootstraps in another range if one machine has a conflict",
        arguments: 0..<3, UInt64(1)...4)
    func conflictSelectsAnotherRange(concerned: Int, seed: UInt64) throws {
        let world = world(3, seed: seed) { $0.outsideNetworks = [concerned: [Self.plan]] }
        expectConverged(world)
        let plans = Set((0..<3).compactMap { world.node(of: $0)?.ipv4Range })
        #expect(plans.count == 1)
        #expect(plans.first != Self.plan.block)
        // The range persists after the conflict is gone and every machine restarts.
        world.setOutsideNetworks([], of: concerned)
        for index in 0..<3 { world.crash(index, downTime: .seconds(5)) }
        world.run(until: world.now + .seconds(10))
        expectConverged(world)
        #expect(Set((0..<3).compactMap { world.node(of: $0)?.ipv4Range }) == plans)
    }

    @Test("A broader route to 10.0.0.0/8 is not a conflict")
    func wideRoute() throws {
        let company = OutsideNetwork(try #require(IPPrefix("10.0.0.0/8")), interface: "eth0")
        let world = world(3) { $0.outsideNetworks = [0: [company], 1: [company], 2: [company]] }
        expectConverged(world)
        #expect(world.node(of: 0)?.ipv4Range == Self.plan.block)
    }

    @Test("A bootstrapped mesh keeps its range, and a conflicting late machine warns")
    func latecomer() throws {
        let world = world(4) {
            $0.policy = BootstrapPolicy(voterLimit: 3)
            $0.growth = 1
            $0.startDelays = [3: .seconds(60)]
            $0.outsideNetworks = [3: [Self.plan]]
        }
        world.run(until: world.now + .seconds(120))
        let node = try #require(world.node(of: 3))
        #expect(node.ipv4 == nil)
        #expect(node.ipv4Range == Self.plan.block)
        let warning = try #require(node.findings.warnings.first)
        #expect(warning.contains("\(Self.plan.block) on eth1"), "\(warning)")
        #expect(warning.contains("remove that route"), "\(warning)")
        world.setOutsideNetworks([], of: 3)
        expectConverged(world)
        #expect(world.node(of: 3)?.findings.warnings == [])
    }

    @Test("An address in use survives an announced conflict and a restart")
    func keepsAddressInUse() throws {
        let world = world(2, bootstrapping: false) { _ in }
        expectConverged(world)
        let address = try #require(world.node(of: 1)?.ipv4)
        world.setOutsideNetworks([Self.plan], of: 1)
        world.run(until: world.now + .seconds(90))
        #expect(world.node(of: 1)?.ipv4 == address)
        world.crash(1, downTime: .seconds(5))
        world.run(until: world.now + .seconds(10))
        #expect(world.node(of: 1)?.ipv4 == address)
        #expect(world.node(of: 1)?.findings.warnings.count == 1)
        let overlap = world.node(of: 1)?.rangeOverlap(trusted: [Self.plan.block])
        #expect(overlap?.addressesInUse == [0, 1].compactMap { world.node(of: $0)?.ipv4 }.sorted())
    }

    @Test("A machine releases its address while another mesh has the range, and regains it")
    func releasesAddressDuringConflict() throws {
        let world = world(2, bootstrapping: false) { _ in }
        expectConverged(world)
        let address = try #require(world.node(of: 1)?.ipv4)
        var other = Self.plan
        other.source = .anotherMesh
        world.setOutsideNetworks([other], of: 1)
        world.run(until: world.now + .seconds(5))
        #expect(world.node(of: 1)?.ipv4 == nil)
        #expect(world.node(of: 1)?.findings.warnings.count == 1)
        world.setOutsideNetworks([], of: 1)
        expectConverged(world)
        #expect(world.node(of: 1)?.ipv4 == address)
    }

    @Test("Servers keep their addresses when a conflicting network appears later")
    func serversKeepAddressesDuringConflict() throws {
        let world = world(3) { _ in }
        expectConverged(world)
        for index in 0..<3 { world.setOutsideNetworks([Self.plan], of: index) }
        expectConverged(world)
        world.crash(1, downTime: .seconds(5))
        world.run(until: world.now + .seconds(10))
        expectConverged(world)
    }
}
