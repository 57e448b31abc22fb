import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

@Suite("Subnet routes", .needsReleaseBuild)
struct RouteSimulationTests {
    private static let network = "192.168.7.0/24"

    /// Machines 1 and 2 advertise the subnet. Machine 0 accepts it, and machine 3 accepts no
    /// routes.
    private func world(
        seed: UInt64, _ change: (inout SimulationOptions) -> Void = { _ in }
    ) throws -> Simulation {
        let network = try #require(IPPrefix(Self.network))
        var options = SimulationOptions(seed: seed, machines: 4)
        options.offeredNetworks = [1: [network], 2: [network]]
        options.acceptedNetworks = [0: [try #require(IPPrefix("192.168.0.0/16"))]]
        change(&options)
        return Simulation(options: options)
    }

    /// Returns the machine through which machine 0's data plane routes the subnet.
    private func carrier(_ world: Simulation) -> Int? {
        guard let node = world.node(of: 0), let network = IPPrefix(Self.network) else { return nil }
        let peers = node.forwarding.filter { $0.prefixes.contains(network) }
        return peers.count == 1
            ? (1...2).first { index in
                world.node(of: index)?.configuration.identity.staticKey.publicKey == peers[0].key
            } : nil
    }

    @Test("A subnet route fails over within 5 s of a crash", arguments: UInt64(1)...8)
    func failover(seed: UInt64) throws {
        let world = try world(seed: seed)
        let isCarried = world.run(until: world.now + .seconds(60)) { carrier($0) != nil }
        #expect(isCarried, "\(world.traceTail())")
        world.run(until: world.now + .seconds(60))
        let first = try #require(carrier(world))
        #expect(world.node(of: 3)?.routedSubnets == [])
        let accepting = world.status(of: first)?.routes.first?.acceptedBy
        #expect(accepting == [world.nodeID(of: 0)].compactMap { $0 })

        world.crash(first, downTime: .seconds(60))
        let other = 3 - first
        #expect(
            world.run(until: world.now + .seconds(5)) { carrier($0) == other },
            "\(world.traceTail())")
        // The route does not move back when the first router returns.
        world.run(until: world.now + .seconds(150))
        #expect(world.node(of: first) != nil)
        #expect(carrier(world) == other)
    }

    @Test("A router that reports that it does not forward is replaced, and is no standby")
    func failingRouter() throws {
        let network = try #require(IPPrefix(Self.network))
        let world = try world(seed: 1)
        world.run(until: world.now + .seconds(60))
        let first = try #require(carrier(world))
        _ = world.perform(on: first) { $0.setFailingSubnets([network]) }
        #expect(world.run(until: world.now + .seconds(5)) { carrier($0) == 3 - first })
        #expect(world.status(of: first)?.routes.map(\.state) == [.notForwarded])
        #expect(world.status(of: 0)?.routes.first?.offeredBy.count == 1)
        _ = world.perform(on: 3 - first) { $0.setFailingSubnets([network]) }
        world.run(until: world.now + .seconds(5))
        #expect(world.status(of: 0)?.routes.map(\.state) == [.notForwarded])
    }

    @Test("A subnet stays protected while its routers are off, until they withdraw it")
    func protection() throws {
        let network = try #require(IPPrefix(Self.network))
        let world = try world(seed: 1)
        world.run(until: world.now + .seconds(60))
        for router in 1...2 { world.crash(router, downTime: .seconds(120)) }
        world.run(until: world.now + .seconds(60))
        #expect(world.node(of: 0)?.routedSubnets == [])
        #expect(world.node(of: 0)?.protectedNetworks().subnets == [network])
        #expect(world.node(of: 3)?.protectedNetworks().subnets == [])
        world.run(until: world.now + .seconds(120))
        for router in 1...2 {
            var settings = try #require(world.node(of: router)).configuration.settings
            settings.offeredNetworks = []
            world.inject(.settings(settings), into: router)
        }
        world.run(until: world.now + .seconds(10))
        #expect(world.node(of: 0)?.protectedNetworks().subnets == [])
    }

    @Test("A standby router may send from its subnet only while it is online")
    func standby() throws {
        let world = try world(seed: 1)
        let standbys = { (machine: Int) in
            world.node(of: machine)?.forwarding.filter { !$0.standbyPrefixes.isEmpty }.map(\.key)
        }
        world.run(until: world.now + .seconds(60))
        let other = 3 - (try #require(carrier(world)))
        let key = try #require(world.node(of: other)).configuration.identity.staticKey.publicKey
        #expect(standbys(0) == [key])
        #expect(standbys(3) == [])
        world.crash(other, downTime: .seconds(600))
        world.run(until: world.now + .seconds(60))
        #expect(standbys(0) == [])
    }

    @Test("A subnet route fails over when the router loses its link to the subnet")
    func lostLink() throws {
        let network = try #require(IPPrefix(Self.network))
        let own = OutsideNetwork(network, interface: "eth1")
        let world = try world(seed: 1) { $0.outsideNetworks = [1: [own], 2: [own]] }
        #expect(world.run(until: world.now + .seconds(60)) { carrier($0) != nil })
        let first = try #require(carrier(world))
        let dark = OutsideNetwork(network, interface: "eth1", isLinked: false)
        world.setOutsideNetworks([dark], of: first)
        #expect(world.run(until: world.now + .seconds(5)) { carrier($0) == 3 - first })
        #expect(world.status(of: first)?.routes.map(\.state) == [.detached])
        world.setOutsideNetworks([own], of: first)
        world.run(until: world.now + .seconds(5))
        #expect(world.status(of: first)?.routes.map(\.state) == [.offeredHere])
    }

    @Test("A machine stops using a subnet route while it is attached to that subnet")
    func ownNetwork() throws {
        let world = try world(seed: 1)
        #expect(world.run(until: world.now + .seconds(60)) { carrier($0) != nil })
        let own = OutsideNetwork(try #require(IPPrefix(Self.network)), interface: "wlan0")
        world.setOutsideNetworks([own], of: 0)
        world.run(until: world.now + .seconds(2))
        #expect(world.node(of: 0)?.routedSubnets == [])
        let route = try #require(world.status(of: 0)?.routes.first)
        #expect(route.offeredBy.count == 2)
        guard case .refused(let reason) = route.state else {
            Issue.record("\(route.state)")
            return
        }
        #expect(reason.contains("wlan0"))
        world.setOutsideNetworks([], of: 0)
        world.run(until: world.now + .seconds(2))
        #expect(carrier(world) != nil)
    }
}
