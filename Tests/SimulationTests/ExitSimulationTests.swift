import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

@Suite("Exit nodes", .needsReleaseBuild)
struct ExitSimulationTests {
    /// Machine 1 is an exit node. Machine 0 selects it, machine 2 selects none, and machine 3
    /// selects a machine that is not an exit node.
    private func world(_ fallback: ExitFallback) -> Simulation {
        var options = SimulationOptions(seed: 7, machines: 4)
        options.exits = [1]
        options.exitNodes = [0: "n1", 3: "n2"]
        options.exitFallback = fallback
        return Simulation(options: options)
    }

    private func carries(_ world: Simulation, for index: Int) -> Bool {
        guard case .mesh(let families, let exit) = world.node(of: index)?.internetPath else {
            return false
        }
        return families == [.ipv4, .ipv6] && exit.first == world.status(of: 1)?.ipv6
    }

    /// Returns the number of peers that the machine routes Internet traffic to.
    private func exitPeerCount(_ world: Simulation, of index: Int) -> Int {
        let internet = IPPrefix("128.0.0.0/1")
        return world.node(of: index)?.forwarding.count { peer in
            peer.exitPrefixes.contains { $0 == internet }
        } ?? 0
    }

    @Test(
        "Traffic uses the selected exit node, and the configured fallback while it is down",
        arguments: [(ExitFallback.block, InternetPath.nowhere), (.direct, .direct)])
    func exitNodeSelectionAndFallback(fallback: ExitFallback, without: InternetPath) {
        let world = world(fallback)
        #expect(world.node(of: 0).map { $0.internetPath == without } ?? true)
        #expect(world.run(until: world.now + .seconds(60)) { carries($0, for: 0) })
        #expect(exitPeerCount(world, of: 0) == 1)

        world.crash(1, downTime: .seconds(60))
        let isKnown = world.run(until: world.now + .seconds(20)) {
            $0.node(of: 0)?.internetPath == without
        }
        #expect(isKnown, "\(world.traceTail())")
        #expect(exitPeerCount(world, of: 0) == 0)
        #expect(world.run(until: world.now + .seconds(120)) { carries($0, for: 0) })
    }

    @Test("Pod networks are excluded from the exit routes")
    func pods() throws {
        let world = world(.block)
        #expect(world.run(until: world.now + .seconds(60)) { carries($0, for: 0) })
        let pods = try #require(IPPrefix("10.42.5.0/24"))
        let other = try #require(world.status(of: 2)?.ipv4)
        world.setPods(LocalPods(routes: [.init(pods, by: other)]), of: 0)
        let blocks = world.node(of: 0)?.forwarding.flatMap(\.exitPrefixes) ?? []
        #expect(!blocks.isEmpty)
        #expect(!blocks.contains { $0.overlaps(pods) })
    }

    @Test("A local IPv6 network is excluded from the exit routes")
    func ownNetwork() throws {
        let world = world(.block)
        #expect(world.run(until: world.now + .seconds(60)) { carries($0, for: 0) })
        let own = try #require(IPPrefix("2001:db8:60::/64"))
        let isCarried = {
            world.node(of: 0)?.forwarding.flatMap(\.exitPrefixes).contains(where: own.overlaps)
        }
        #expect(isCarried() == true)
        world.setOutsideNetworks([OutsideNetwork(own, interface: "eth0")], of: 0)
        #expect(isCarried() == false)
    }

    @Test("An exit node is used only if it is both selected and advertised")
    func exitNodeMustBeSelectedAndAdvertised() {
        let world = world(.block)
        #expect(world.run(until: world.now + .seconds(60)) { carries($0, for: 0) })
        world.run(until: world.now + .seconds(20))
        #expect(world.node(of: 2)?.internetPath == .direct)
        #expect(world.node(of: 3)?.internetPath == .nowhere)
        #expect(world.status(of: 3)?.exit?.state == .notOffered)
        for index in 1...3 { #expect(exitPeerCount(world, of: index) == 0) }
    }
}
