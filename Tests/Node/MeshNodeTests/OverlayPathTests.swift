import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import Simulator
import Testing
import WireGuard

/// Three members on a LAN. One node learns that another's address is routed through the mesh.
private struct Stage {
    var node: Node
    let now: Now
    /// Another member's LAN address. `route` is its forwarding entry.
    let address: SocketAddress
    let route: ForwardingPeer

    init() throws {
        let world = Simulation(options: SimulationOptions(seed: 5, machines: 3))
        try #require(world.run(until: world.now + .seconds(60)) { $0.isFullyConnected })
        node = try #require(world.node(of: 0))
        now = world.clock(of: 0)
        route = try #require(node.forwarding.first)
        address = try #require(route.endpoint)
    }

    mutating func feed(_ input: NodeInput) -> [NodeAction] {
        var actions: [NodeAction] = []
        node.receive(input, at: now, into: &actions)
        return actions
    }

    /// Returns the same LAN, but with `block` routed through the mesh interface.
    func networks(overlay block: IPPrefix) -> LocalNetworks {
        let lan = LocalInterface(
            index: 1, name: "eth0", addresses: [.v4(0xC0A8_0001)],
            prefixes: [IPPrefix(.v4(0xC0A8_0000), length: 16)].compactMap { $0 },
            isMulticast: true)
        let routes = [NetworkRoute(destination: block, hops: [.init(interface: 9)])]
        let topology = LinkTopology(
            links: [NetworkLink(index: 1), NetworkLink(index: 9, kind: .tun)], routes: routes,
            own: 9, egress: { _ in 9 })
        return LocalNetworks(
            interfaces: [lan],
            overlay: OverlayDestinations(routes: routes, topology: topology, egress: { _ in 9 }))
    }
}

private func targets(_ actions: [NodeAction]) -> [SocketAddress] {
    actions.compactMap { if case .send(_, let target) = $0 { target } else { nil } }
}

@Test("A path is dropped when its address becomes routed through the mesh")
func dropsPathReroutedThroughMesh() throws {
    var stage = try Stage()
    let actions = stage.feed(.interfaces(stage.networks(overlay: IPPrefix(host: stage.address.ip))))
    #expect(!targets(actions).contains(stage.address))
    let route = stage.node.forwarding.first { $0.key == stage.route.key }
    #expect(route?.endpoint != stage.address)
}

@Test("An address routed through the mesh is not used as a path and gets no response")
func ignoresAddressRoutedThroughMesh() throws {
    var stage = try Stage()
    let pods = SocketAddress(ip: .v4(0x0A2A_0200), port: 41_641)
    let block = try #require(IPPrefix(pods.ip, length: 24))
    _ = stage.feed(.interfaces(stage.networks(overlay: block)))
    _ = stage.feed(.endpointMoved(stage.route.key, to: pods))
    #expect(stage.node.forwarding.first { $0.key == stage.route.key }?.endpoint == stage.address)
    #expect(targets(stage.feed(.candidates([pods]))).isEmpty)
    #expect(targets(stage.feed(.datagram([1, 0, 0, 0], from: pods))).isEmpty)
    #expect(stage.node.drops["through the mesh itself"] == 1)
}

/// The control case for the previous test.
@Test("A candidate address outside the mesh is probed immediately")
func probesCandidateOutsideMesh() throws {
    var stage = try Stage()
    let other = SocketAddress(ip: .v4(0x0A2A_0200), port: 41_641)
    #expect(targets(stage.feed(.candidates([other]))).contains(other))
}

@Test("A mesh address counts as unused only if no machine has it")
func unusedMeshAddresses() throws {
    let world = Simulation(options: SimulationOptions(seed: 5, machines: 2))
    try #require(world.run(until: world.now + .seconds(60)) { $0.isFullyConnected })
    let nodes = try [0, 1].map { try #require(world.node(of: $0)) }
    let used: [IPAddress] = try nodes.flatMap { [try #require($0.ipv4), $0.ipv6] }
    let unused = Set(nodes[0].machines.meshPrefixes.map(\.address))
    let outside = IPAddress.v4(0xC000_0235)
    #expect(nodes[0].unusedMeshAddresses(among: unused.union(used + [outside])) == unused)
}
