import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

/// Kubernetes machines whose pod traffic is routed natively through the tunnel.
@Suite("Pod routing", .needsReleaseBuild)
struct PodSimulationTests {
    private static func prefix(_ text: String) throws -> IPPrefix {
        try #require(IPPrefix(text))
    }

    /// Three machines that know each other's addresses.
    private func world() throws -> (Simulation, [IPAddress]) {
        let world = Simulation(options: SimulationOptions(seed: 1, machines: 3))
        let haveMet = world.run(until: world.now + .seconds(60)) { world in
            (0..<3).allSatisfy { index in
                let peers = world.status(of: index)?.peers ?? []
                return peers.count == 2 && peers.allSatisfy { $0.ipv4 != nil && $0.state == .alive }
            }
        }
        #expect(haveMet, "\(world.traceTail())")
        return (world, try (0..<3).map { try #require(world.status(of: $0)?.ipv4) })
    }

    /// Returns the prefixes that machine 0 routes to `other`, except for that member's own
    /// addresses.
    private func pods(_ world: Simulation, of other: Int) throws -> [IPPrefix] {
        let key = world.node(of: other)?.configuration.identity.staticKey.publicKey
        let peer = try #require(world.node(of: 0)?.forwarding.first { $0.key == key })
        return peer.prefixes.filter { $0.length < $0.address.bitWidth }.sorted()
    }

    @Test("A pod network is routed once it is advertised and Kubernetes has a route to it")
    func routesAdvertisedPodNetwork() throws {
        let (world, addresses) = try world()
        let theirs = try Self.prefix("10.42.1.0/24")
        let here = LocalPods(
            networks: [try Self.prefix("10.42.0.0/24")], routes: [.init(theirs, by: addresses[1])])
        world.setPods(here, of: 0)
        world.run(until: world.now + .seconds(5))
        #expect(try pods(world, of: 1) == [])
        #expect(world.status(of: 0)?.pods.map(\.state) == [.own, .unclaimed])
        let pod = try #require(IPAddress("10.42.1.7"))
        #expect(world.node(of: 0)?.warning(about: pod) == .notOffered)

        world.setPods(LocalPods(networks: [theirs]), of: 1)
        world.run(until: world.now + .seconds(5))
        #expect(try pods(world, of: 1) == [theirs])
        #expect(world.status(of: 0)?.pods.map(\.state) == [.own, .direct])
        #expect(world.node(of: 0)?.warning(about: pod) == nil)
        // Machine 1 has no return route yet.
        #expect(world.status(of: 1)?.pods.map(\.state) == [.missing, .own])
        // A machine outside the cluster ignores pod networks.
        #expect(world.status(of: 2)?.pods == [])

        var afterRestore = here
        afterRestore.routes.append(.init(try Self.prefix("10.42.9.0/24"), by: addresses[1]))
        world.setPods(afterRestore, of: 0)
        #expect(try pods(world, of: 1) == [theirs])
        #expect(world.status(of: 0)?.pods.map(\.state) == [.own, .direct])

        world.setPods(LocalPods(networks: here.networks), of: 0)
        #expect(try pods(world, of: 1) == [])
        #expect(world.status(of: 0)?.pods.map(\.state) == [.own, .missing])
    }

    @Test("A member cannot hijack a LAN, the mesh's range or other pods by advertising them")
    func podAdvertisementCannotHijackRoutes() throws {
        let (world, addresses) = try world()
        let theirs = try Self.prefix("10.42.1.0/24")
        let lan = try Self.prefix("192.168.7.0/24")
        let mesh = try #require(IPPrefix(addresses[1], length: 24))
        let everything = try Self.prefix("0.0.0.0/0")
        // Machine 0 has routes to machine 2 that Kubernetes would never add.
        world.setPods(
            LocalPods(
                networks: [try Self.prefix("10.42.0.0/24")],
                routes: [.init(theirs, by: addresses[1])]
                    + [mesh, everything].map { .init($0, by: addresses[2]) }), of: 0)
        world.setPods(LocalPods(networks: [theirs]), of: 1)
        world.setPods(LocalPods(networks: [theirs, lan, mesh, everything]), of: 2)
        world.run(until: world.now + .seconds(5))
        #expect(try pods(world, of: 1) == [theirs])
        #expect(try pods(world, of: 2) == [])
        let status = try #require(world.status(of: 0))
        let claims = status.pods.filter { $0.machine == world.nodeID(of: 2) }
        #expect(claims.count == 4)
        #expect(
            claims.first { $0.network == theirs }?.state == .elsewhere(addresses[1]), "\(claims)")
        #expect(claims.first { $0.network == lan }?.state == .missing, "\(claims)")
        #expect(claims.count { $0.state == .reserved } == 2, "\(claims)")
    }
}
